// Package inprocess runs a command of sluice in the process of a test, where it shares the test's simulated time and network.
// Only packages below cmd/sluice may import the commands, so this one cannot be internal. It is in testdata because it is no public API.
package inprocess

import (
	"context"
	"os"
	"strings"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/root"
)

// Command is a command line with its surroundings.
type Command struct {
	Args                  []string
	Environ               []string
	Stdin, Stdout, Stderr *os.File
}

// Run executes the command and returns its exit code. It replaces the environment and the standard streams of the process
// meanwhile, so calls must not overlap.
func (c Command) Run(ctx context.Context) int {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	previous := Command{Environ: os.Environ(), Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	defer previous.install()
	c.install()
	return root.Run(ctx, c.Args)
}

func (c Command) install() {
	os.Clearenv()
	for _, variable := range c.Environ {
		name, value, _ := strings.Cut(variable, "=")
		_ = os.Setenv(name, value) // a process would not see an invalid name either
	}
	os.Stdin = c.Stdin
	os.Stdout = c.Stdout
	os.Stderr = c.Stderr
	output.Reopen()
}
