package testcluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/sluice-iot/sluice/cmd/sluice/testdata/inprocess"
	"github.com/sluice-iot/sluice/internal/lib/slowlock"
	"github.com/sluice-iot/sluice/internal/testing/testbin"
)

// Cmd is a command of sluice. Its fields and methods have the meaning of those of exec.Cmd.
type Cmd struct {
	Env            []string
	Stdin          io.Reader
	Stdout, Stderr io.Writer

	tb   testing.TB
	args []string
	code int
}

// Command prepares a command, which ends with the test. In a simulation, it runs in the process of the test.
func Command(tb testing.TB, args ...string) *Cmd { return &Cmd{tb: tb, args: args, code: -1} }

// ExitCode is -1 until the command has exited.
func (c *Cmd) ExitCode() int { return c.code }

// CombinedOutput runs the command, and returns its standard output and standard error.
func (c *Cmd) CombinedOutput() ([]byte, error) {
	var out bytes.Buffer
	c.Stdout = &out
	c.Stderr = &out
	err := c.Run()
	return out.Bytes(), err
}

// Output runs the command, and returns its standard output.
func (c *Cmd) Output() ([]byte, error) {
	var out bytes.Buffer
	c.Stdout = &out
	err := c.Run()
	return out.Bytes(), err
}

// Run returns an error unless the exit code is 0.
func (c *Cmd) Run() error {
	if Simulated() {
		return c.runHere(c.tb.Context())
	}
	cmd := exec.CommandContext(c.tb.Context(), testbin.Sluice(c.tb), c.args...)
	cmd.Env = c.Env
	cmd.Stdin = c.Stdin
	cmd.Stdout = c.Stdout
	cmd.Stderr = c.Stderr
	err := cmd.Run()
	c.code = cmd.ProcessState.ExitCode()
	return err
}

// turn is held by the running command.
var turn slowlock.Mutex

// runHere uses files as the standard streams, because simulated time also stops for a pipe.
func (c *Cmd) runHere(ctx context.Context) (err error) {
	turn.Lock()
	defer turn.Unlock()
	dir, err := os.MkdirTemp("", "command")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	var streams [3]*os.File
	for i := range streams {
		if streams[i], err = os.Create(filepath.Join(dir, fmt.Sprint(i))); err != nil {
			return err
		}
		defer func() { _ = streams[i].Close() }() // the command may have closed it
	}
	command := inprocess.Command{Args: c.args, Environ: c.Env, Stdin: streams[0], Stdout: streams[1], Stderr: streams[2]}
	if c.Env == nil {
		command.Environ = os.Environ()
	}
	if c.Stderr == c.Stdout {
		command.Stderr = command.Stdout
	}
	if err := fill(command.Stdin, c.Stdin); err != nil {
		return err
	}
	c.code = command.Run(ctx)
	err = errors.Join(deliver(streams[1], c.Stdout), deliver(streams[2], c.Stderr))
	if err == nil && c.code != 0 {
		err = fmt.Errorf("exit status %d", c.code)
	}
	return err
}

func fill(stream *os.File, from io.Reader) error {
	if from == nil {
		return nil
	}
	if _, err := io.Copy(stream, from); err != nil {
		return err
	}
	_, err := stream.Seek(0, io.SeekStart)
	return err
}

func deliver(stream *os.File, to io.Writer) error {
	if to == nil {
		return nil
	}
	text, err := os.ReadFile(stream.Name())
	if err != nil {
		return err
	}
	_, err = to.Write(text)
	return err
}
