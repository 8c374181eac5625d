package devcluster

import (
	"os"
	"os/exec"
	"slices"
	"syscall"

	"github.com/sluice-iot/sluice/broker/ingest/backlog"
)

// Process is a running node.
type Process interface {
	Signal(os.Signal) error
	// Wait returns when the node has ended. It is called once.
	Wait() error
}

// Launcher starts a node with a command line and additional environment variables, and appends its output to a file.
type Launcher func(args, environ []string, logFile string) (Process, error)

// child is a process of the operating system.
type child struct{ *exec.Cmd }

func (c child) Signal(s os.Signal) error { return c.Process.Signal(s) }

// launch starts a node, and returns its process ID if it has one.
func (o *Options) launch(args []string, logFile string) (p Process, pid int, err error) {
	if o.Launch != nil {
		p, err = o.Launch(args, o.Environ, logFile)
		return p, 0, err
	}
	log, err := os.OpenFile(logFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, 0, err
	}
	defer func() { _ = log.Close() }() // the child has its own descriptor
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.Env = slices.Concat(os.Environ(), []string{backlog.SharedDiskEnv + "=1"}, o.Environ)
	// In its own process group, the node does not receive Ctrl-C, so that Stop can end the nodes in the right order.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: !o.OwnSessions, Setsid: o.OwnSessions}
	if err := cmd.Start(); err != nil {
		return nil, 0, err
	}
	return child{cmd}, cmd.Process.Pid, nil
}
