package simcluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing/synctest"

	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/release"
	"github.com/sluice-iot/sluice/internal/node"
	"github.com/sluice-iot/sluice/internal/node/simhost"
)

// process is a node of a World. It has the configuration file and the data directory of a real one.
type process struct {
	world  *World
	data   string
	cancel context.CancelCauseFunc
	ended  chan struct{}
	err    error // set before ended is closed

	mu     sync.Mutex
	log    *os.File
	killed bool
	image  string // the copy of the data directory at the moment of the kill
	open   map[io.Closer]bool
}

// Launch runs "sluice node" in this world, also behind "env NAME=VALUE". It is a devcluster.Launcher.
func (w *World) Launch(args, environ []string, logFile string) (devcluster.Process, error) {
	if len(args) > 0 && args[0] == "env" {
		end := 1 + slices.IndexFunc(args[1:], func(arg string) bool { return !strings.Contains(arg, "=") })
		environ = slices.Concat(environ, args[1:max(1, end)])
		args = args[end:]
	}
	config, set, err := parseNodeCommand(args)
	if err != nil {
		return nil, err
	}
	for _, variable := range environ {
		if !strings.HasPrefix(variable, "SLUICE_") {
			return nil, fmt.Errorf("the variable %s needs a real process", variable)
		}
	}
	log, err := os.OpenFile(logFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	p := &process{world: w, cancel: cancel, ended: make(chan struct{}), log: log, open: map[io.Closer]bool{}}
	cfg, err := node.LoadConfig(config, environ, set)
	p.data = cfg.Node.Data
	go func() {
		if err == nil {
			err = p.run(ctx, cfg)
		}
		p.exit(err)
	}()
	return p, nil
}

// parseNodeCommand returns the values of --config and --set.
func parseNodeCommand(args []string) (config string, set []string, err error) {
	flags := flag.NewFlagSet("node", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&config, "config", "", "")
	flags.Func("set", "", func(setting string) error {
		set = append(set, setting)
		return nil
	})
	if len(args) < 2 || args[1] != "node" || flags.Parse(args[2:]) != nil || flags.NArg() > 0 {
		return "", nil, fmt.Errorf("the command %q needs a real process", args)
	}
	return config, set, nil
}

func (p *process) run(ctx context.Context, cfg node.Config) error {
	level, err := cfg.Log.SlogLevel()
	if err != nil {
		return err
	}
	log := obs.NewLog(p, cfg.Log.Format, level)
	defer log.Close()
	machine := simhost.Machine{Listen: p.listen, Dial: p.dial, Gossip: func() gossip.Transport { return p.gossip(cfg.Cluster.Gossip) }}
	return node.RunOnMachine(ctx, log, release.Version+"-dev", cfg, machine)
}

func (p *process) exit(err error) {
	if err != nil {
		fmt.Fprintln(p, "sluice:", strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	p.closeAll()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.image != "" { // discards the writes of its shutdown
		err = errors.Join(err, os.RemoveAll(p.data), os.Rename(p.image, p.data))
	}
	p.err = errors.Join(err, p.log.Close())
	close(p.ended)
}

// Write writes to the log, unless the process has been killed.
func (p *process) Write(text []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.killed {
		return len(text), nil
	}
	return p.log.Write(text)
}

// Wait implements devcluster.Process.
func (p *process) Wait() error {
	<-p.ended
	return p.err
}

// Signal implements devcluster.Process.
func (p *process) Signal(signal os.Signal) error {
	switch signal {
	case syscall.SIGTERM:
		p.cancel(nil)
		return nil
	case syscall.SIGKILL:
		return p.kill()
	}
	return fmt.Errorf("the signal %q needs a real process", signal)
}

// kill copies the data directory while no goroutine runs, and closes all sockets.
func (p *process) kill() error {
	p.world.frozen.Lock()
	defer p.world.frozen.Unlock()
	synctest.Wait()
	select {
	case <-p.ended:
		return os.ErrProcessDone
	default:
	}
	defer p.cancel(errCrash)
	defer p.closeAll()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.killed {
		return nil
	}
	p.killed = true
	if _, err := os.Stat(p.data); err != nil {
		return nil // it has no data yet
	}
	p.image = p.data + ".killed"
	return copyTree(p.data, p.image)
}

func (p *process) isKilled() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.killed
}

// own closes c at the end of the process.
func (p *process) own(c io.Closer) {
	p.mu.Lock()
	p.open[c] = true
	p.mu.Unlock()
	if p.isKilled() {
		_ = c.Close()
	}
}

func (p *process) disown(c io.Closer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.open, c)
}

func (p *process) closeAll() {
	p.mu.Lock()
	open := p.open
	p.open = map[io.Closer]bool{}
	p.mu.Unlock()
	for c := range open {
		_ = c.Close() // simulated sockets close without errors
	}
}

func (p *process) listen(addr string) (net.Listener, error) {
	l, err := p.world.Listen(addr)
	if err != nil {
		return nil, err
	}
	l.(*port).owner = p
	p.own(l)
	return l, nil
}

func (p *process) dial(ctx context.Context, addr string) (net.Conn, error) {
	if p.isKilled() {
		return nil, syscall.ENETDOWN
	}
	nc, err := p.world.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	nc.(*socket).owner = p
	p.own(nc)
	return nc, nil
}

func (p *process) gossip(addr string) gossip.Transport {
	send := func(to string, data []byte) {
		if !p.isKilled() {
			p.world.net.Send(addr, to, data)
		}
	}
	return p.world.net.Memberlist(addr, send, p.dial)
}
