// Package root has the list of commands, and runs the one that a command line names.
package root

import (
	"context"
	"fmt"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/buildinfo"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/cmdline"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// Run executes one command and returns its exit code. Every failure is one line on standard error.
func Run(ctx context.Context, args []string) int {
	switch {
	case len(args) == 0:
		Run(ctx, []string{"--help"})
		return 1
	case args[0] == cmdline.CompleteRequest && len(args) > 1:
		return complete(args[1:len(args)-1], args[len(args)-1])
	}
	parser, err := NewParser(args)
	if err != nil {
		return fail(err)
	}
	exit := -1
	parser.Exit = func(code int) { exit = code }
	k, err := cmdline.Parse(parser, args)
	if exit >= 0 {
		return exit
	}
	if err != nil {
		return fail(err)
	}
	k.BindTo(ctx, (*context.Context)(nil))
	if err := k.Run(); err != nil {
		return fail(err)
	}
	return 0
}

// NewParser returns a parser for a command line.
func NewParser(args []string) (*kong.Kong, error) {
	return cmdline.New(grammar(args), Examples, kong.Name("sluice"),
		kong.Vars{"version": buildinfo.Line(buildinfo.Version, buildinfo.Revision)},
		kong.Resolvers(kong.ResolverFunc(connect.ResolveNodes), kong.ResolverFunc(listing.ResolveLimit)),
		kong.Description("A distributed time-series ingestion cluster for devices."))
}

func complete(before []string, word string) int {
	parser, err := NewParser(before)
	if err != nil {
		return fail(err)
	}
	fmt.Fprint(output.Stdout, cmdline.Complete(parser.Model.Node, before, word))
	return 0
}

func fail(err error) int {
	fmt.Fprintln(output.Stderr, "sluice: "+strings.Join(strings.Split(strings.TrimSpace(err.Error()), "\n"), "; "))
	return 1
}
