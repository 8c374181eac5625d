package devcluster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

// Node is one process of the cluster.
type Node struct {
	NodeInfo
	cluster *Cluster

	process  Process
	done     chan struct{} // closed when the process has ended
	expected bool          // its end was asked for
	err      error         // how it ended
}

// Start starts the process, which must not be running.
func (n *Node) Start() error {
	c := n.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	process, pid, err := c.opt.launch(n.Cmd, filepath.Join(c.opt.Dir, n.ID+".log"))
	if err != nil {
		return fmt.Errorf("start %s: %w", n.ID, err)
	}
	n.process = process
	n.PID = pid
	n.done = make(chan struct{})
	n.expected = false
	go n.wait(process, n.done)
	return c.save()
}

// wait is the only one to reap the process.
func (n *Node) wait(process Process, done chan struct{}) {
	err := process.Wait()
	c := n.cluster
	c.mu.Lock()
	n.err = err
	expected := n.expected
	c.mu.Unlock()
	close(done)
	if !expected {
		c.exited <- n
	}
}

// Running reports whether the process we started still runs.
func (n *Node) Running() bool {
	n.cluster.mu.Lock()
	done := n.done
	n.cluster.mu.Unlock()
	if done == nil {
		return false
	}
	select {
	case <-done:
		return false
	default:
		return true
	}
}

// Signal sends a signal to the process we started.
func (n *Node) Signal(s syscall.Signal) error {
	n.cluster.mu.Lock()
	process := n.process
	n.cluster.mu.Unlock()
	if process == nil {
		return fmt.Errorf("signal %s: it was never started", n.ID)
	}
	if err := process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("signal %s: %w", n.ID, err)
	}
	return nil
}

// Kill ends the process with SIGKILL and waits until it is gone.
func (n *Node) Kill() error {
	n.expect()
	if err := n.Signal(syscall.SIGKILL); err != nil {
		return err
	}
	<-n.done
	return nil
}

// Quit ends a running process with SIGQUIT, which writes the stacks of its goroutines to its log. One that does not react is killed.
func (n *Node) Quit() error {
	if !n.Running() {
		return nil
	}
	return n.stop(syscall.SIGQUIT, stopMax)
}

// stop sends a signal and waits for the process to exit. After the timeout, it kills the process and returns an error.
func (n *Node) stop(signal syscall.Signal, timeout time.Duration) error {
	n.expect()
	if err := n.Signal(signal); err != nil {
		return err
	}
	select {
	case <-n.done:
		return nil
	case <-time.After(timeout):
		return errors.Join(fmt.Errorf("%s did not stop within %v and was killed", n.ID, timeout), n.Kill())
	}
}

// Terminate ends the process with SIGTERM and waits until it is gone; one that
// takes too long is killed, and one that ends badly is an error.
func (n *Node) Terminate() error { return n.terminate(stopMax) }

// expect says that the end of the process is wanted.
func (n *Node) expect() {
	n.cluster.mu.Lock()
	n.expected = true
	n.cluster.mu.Unlock()
}

// terminate sends SIGTERM, waits, and kills what has not ended by then.
func (n *Node) terminate(within time.Duration) error {
	if !n.Running() {
		return nil
	}
	if err := n.stop(syscall.SIGTERM, within); err != nil {
		return err
	}
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	if n.err != nil && !endedBy(n.err, syscall.SIGTERM) {
		return fmt.Errorf("%s stopped with an error, see %s.log: %w", n.ID, n.ID, n.err)
	}
	return nil
}

// endedBy reports whether the signal itself ended the process: it came in the first
// moments, before the process had opened anything and could handle signals.
func endedBy(err error, s syscall.Signal) bool {
	var exit *exec.ExitError
	if !errors.As(err, &exit) {
		return false
	}
	status, ok := exit.Sys().(syscall.WaitStatus)
	return ok && status.Signaled() && status.Signal() == s
}
