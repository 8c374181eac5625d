// Command sluice-edge is the edge agent: it stores a site's telemetry on a gateway, and forwards it to a Sluice cluster
// exactly once. docs/guides/edge.md is its manual.
//
// Some OPC UA servers generate certificates with a negative serial number.
//
//go:debug x509negativeserial=1
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"github.com/sluice-iot/sluice/internal/lib/release"
	"io"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
)

// version is set by the linker.
var version string

const (
	defaultDir    = "/var/lib/sluice-edge"
	defaultConfig = "/etc/sluice-edge/edge.yaml"
)

// action runs a command after its flags are parsed.
type action func(ctx context.Context) error

type command struct {
	name, summary string
	define        func(*flag.FlagSet) action
}

// The commands use package flag, because kong's reflection would keep the linker from removing unused methods.
var commands = []command{
	{"enroll", "Obtain a certificate with the code from `sluice gateway create`", enrollCommand},
	{"run", "Run the agent; SIGHUP reloads the configuration", runCommand},
	{"status", "Show the connection, backlog and problems of the running agent", statusCommand},
	{"check", "Validate a configuration file", checkCommand},
	{"browse", "Print a configuration for the variables of an OPC UA server", browseCommand},
	{"registers", "Print a configuration for a Modbus register list in CSV", registersCommand},
	{"read", "Read a Modbus register once, in every type and byte order", readCommand},
	{"password", "Read a password from standard input, and print its hash for the configuration", passwordCommand},
	{"version", "Print the version", versionCommand},
}

// usageError has the exit status 2.
type usageError struct{ error }

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal terminates the process
	if err := execute(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "sluice-edge:", err)
		if errors.As(err, new(usageError)) {
			os.Exit(2)
		}
		os.Exit(1)
	}
}

func execute(ctx context.Context, args []string) error {
	if len(args) == 2 && args[0] == "help" {
		args = []string{args[1], "--help"}
	}
	if len(args) == 0 || slices.Contains([]string{"help", "--help", "-h"}, args[0]) {
		printCommands()
		return nil
	}
	i := slices.IndexFunc(commands, func(c command) bool {
		return c.name == strings.TrimPrefix(args[0], "--") || c.name == "enroll" && args[0] == "enrol"
	})
	if i < 0 {
		return usageError{fmt.Errorf("unknown command %q: see `sluice-edge --help`", args[0])}
	}
	flags := flag.NewFlagSet(commands[i].name, flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	run := commands[i].define(flags)
	err := flags.Parse(args[1:])
	if err == nil && flags.NArg() == 1 && flags.Name() == "check" {
		err = flags.Set("config", flags.Arg(0))
	} else if err == nil && flags.NArg() > 0 {
		err = fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	if errors.Is(err, flag.ErrHelp) {
		printFlags(commands[i], flags)
		return nil
	} else if err != nil {
		return usageError{fmt.Errorf("%w: see `sluice-edge %s --help`", err, flags.Name())}
	}
	return run(ctx)
}

func printCommands() {
	fmt.Print("Usage: sluice-edge COMMAND [FLAGS]\n\nStore telemetry on a gateway, and forward it to a Sluice cluster exactly once.\n\n")
	for _, c := range commands {
		fmt.Printf("  %-11s%s\n", c.name, c.summary)
	}
}

func printFlags(c command, flags *flag.FlagSet) {
	fmt.Printf("Usage: sluice-edge %s [FLAGS]\n\n%s.\n\n", c.name, c.summary)
	flags.VisitAll(func(f *flag.Flag) {
		value, usage := flag.UnquoteUsage(f)
		if value != "" && f.DefValue != "" {
			usage += " (default: " + f.DefValue + ")"
		}
		fmt.Printf("  --%-27s%s\n", f.Name+" "+strings.ToUpper(value), usage)
	})
}

func dataFlag(flags *flag.FlagSet) *string {
	return flags.String("data", defaultDir, "Data `directory`")
}

func buildVersion() string {
	if info, ok := debug.ReadBuildInfo(); ok && strings.HasPrefix(info.Main.Version, "v") {
		return cmp.Or(version, info.Main.Version[1:])
	}
	return cmp.Or(version, release.Version+"-dev")
}

func versionCommand(*flag.FlagSet) action {
	return func(context.Context) error {
		fmt.Println("sluice-edge", buildVersion())
		return nil
	}
}
