package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/sluice-iot/sluice/internal/edge/agent"
	"github.com/sluice-iot/sluice/internal/lib/obs"
)

func runCommand(flags *flag.FlagSet) action {
	dir, file := dataFlag(flags), configFlag(flags)
	levelName := flags.String("log-level", "info", "Log `level`: debug, info, warn or error")
	format := flags.String("log-format", string(obs.Text), "Log `format`: text or json")
	return func(ctx context.Context) error {
		level, err := obs.ParseLevel(*levelName)
		if f := obs.Format(*format); f != obs.Text && f != obs.JSON {
			err = fmt.Errorf("invalid log format %q: use text or json", f)
		}
		if err != nil {
			return usageError{err}
		}
		if _, err := os.Stat(*file); *file == defaultConfig && errors.Is(err, os.ErrNotExist) {
			*file = ""
		}
		log := obs.NewLog(os.Stderr, obs.Format(*format), level)
		defer log.Close()
		reload := make(chan os.Signal, 1)
		signal.Notify(reload, syscall.SIGHUP)
		conserveMemory()
		return agent.Run(ctx, slog.New(log), agent.Options{Dir: *dir, File: *file, Version: buildVersion(), Reload: reload})
	}
}
