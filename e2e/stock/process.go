package stock

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"

	"github.com/sluice-iot/sluice/internal/dev/child"
)

type process struct {
	cmd    *exec.Cmd
	killed atomic.Bool
	done   chan struct{}
	err    error // valid when done is closed
}

// kill ends a process, which then does not count as failed.
func (p *process) kill() {
	p.killed.Store(true)
	_ = p.cmd.Process.Kill() // fails if it has exited
	<-p.done
}

func (p *process) terminate() {
	_ = p.cmd.Process.Signal(syscall.SIGTERM) // fails if it has exited
}

// spawn starts a program that runs until Close at most. Its output goes to NAME.log.
func (c *Clients) spawn(name, program string, args ...string) (*process, error) {
	log, err := os.Create(c.path(name + ".log"))
	if err != nil {
		return nil, err
	}
	defer log.Close()
	p := &process{cmd: exec.Command(program, args...), done: make(chan struct{})}
	p.cmd.Dir = c.cfg.Dir
	p.cmd.Stdout = log
	p.cmd.Stderr = log
	p.cmd.SysProcAttr = child.Attributes()
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	go func() {
		defer close(p.done)
		if err := p.cmd.Wait(); err != nil && !p.killed.Load() {
			output, _ := os.ReadFile(log.Name()) // only adds detail
			p.err = fmt.Errorf("%s: %w: %s", name, err, output[max(0, len(output)-1000):])
			c.fail(p.err)
		}
	}()
	c.closers = append(c.closers, p.kill)
	return p, nil
}

// wait returns when a process has exited.
func (c *Clients) wait(ctx context.Context, p *process) error {
	return c.await(ctx, func() error {
		select {
		case <-p.done:
			return p.err
		default:
			return fmt.Errorf("%s is still running", p.cmd)
		}
	})
}

func (c *Clients) stop(ctx context.Context, p *process) error {
	p.terminate()
	return c.wait(ctx, p)
}
