package node

import (
	"context"
	"log/slog"
	"os"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/sentry"
)

// ErrorsConfig is a server that collects errors.
type ErrorsConfig struct {
	// Sentry-compatible DSN for [panics and errors](../guides/tracing.md#error-reporting-with-sentry), `https://KEY@HOST/PROJECT`.
	DSN string `yaml:"dsn" zero:"none"`
	// Sentry environment, such as `staging`.
	Environment string `yaml:"environment" zero:"the server's default"`
}

func (c *ErrorsConfig) validate(problem problems) {
	if c.DSN == "" {
		return
	}
	if err := sentry.CheckDSN(c.DSN); err != nil {
		problem("errors.dsn", "%v", err)
	}
}

// reportErrors sends the errors of the log and the crash of the process before, until stop is called. Without a DSN the reporter is nil.
func reportErrors(ctx context.Context, logger *slog.Logger, log *obs.Log, version string, cfg Config) (r *sentry.Reporter, stop func()) {
	if cfg.Errors.DSN == "" {
		return nil, func() {}
	}
	r, err := sentry.New(logger, sentry.Config{
		DSN: cfg.Errors.DSN, Environment: cfg.Errors.Environment, Version: version, Node: string(cfg.Node.ID), Zone: string(cfg.Node.Zone), Secrets: cfg.secrets(),
	})
	if err != nil {
		logger.Warn("error reporting is unavailable", "err", err)
		return nil, func() {}
	}
	log.OnError(r.Report)
	if err = os.MkdirAll(cfg.Node.Data, 0o750); err == nil {
		err = r.WatchCrashes(ctx, cfg.Node.Data)
	}
	if err != nil {
		logger.Warn("crash reporting is unavailable", "err", err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // what goes wrong while the node stops is reported, too
	var running sync.WaitGroup
	running.Go(func() { r.Run(ctx) })
	return r, func() {
		cancel()
		running.Wait()
	}
}
