package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/buildinfo"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/root"
)

// version and revision are set by the linker.
var version, revision string

func main() {
	buildinfo.Init(version, revision)
	os.Exit(run(os.Args[1:]))
}

// run executes one command, which a signal interrupts.
func run(args []string) int {
	// First of all: until then a signal ends the process on the spot.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return root.Run(ctx, args)
}
