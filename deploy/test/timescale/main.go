// Command timescale starts a temporary TimescaleDB from a directory of PostgreSQL programs, and runs a command whose tests use it.
//
//	timescale DIRECTORY COMMAND...
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"github.com/sluice-iot/sluice/internal/testing/pgtest"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: timescale DIRECTORY COMMAND...")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2:]); err != nil {
		fmt.Fprintln(os.Stderr, "timescale:", err)
		os.Exit(1)
	}
}

func run(programs string, command []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	server, err := pgtest.New(pgtest.Options{Programs: programs, Settings: []string{
		"shared_preload_libraries = timescaledb", "timescaledb.telemetry_level = off", "jit = off",
		"max_worker_processes = 64", "timescaledb.max_background_workers = 48", "max_connections = 300",
	}})
	if err != nil {
		return fmt.Errorf("start TimescaleDB from %s: %w", programs, err)
	}
	url := server.URL("postgres")
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.Env = append(os.Environ(), "PATH="+programs+":"+os.Getenv("PATH"), // for its pg_dump
		"TEST_DATABASE_URL="+url, "UPGRADE_DATABASE="+url, "JOBS_TIMESCALE="+programs, "MODEL_TIMESCALE="+programs)
	return errors.Join(cmd.Run(), server.Close())
}
