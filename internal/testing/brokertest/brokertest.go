// Package brokertest runs one broker without a cluster, for the tests of what publishes.
package brokertest

import (
	"context"
	"log/slog"
	"testing"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/broker/pubsub"
)

// Start runs a broker until the test ends, on a free port of this machine unless cfg
// names one.
func Start(t testing.TB, in broker.Ingest, cfg broker.Config) *broker.Broker {
	t.Helper()
	if cfg.Listen == "" {
		cfg.Listen = "127.0.0.1:0"
	}
	quiet := slog.New(slog.DiscardHandler)
	hub, err := pubsub.Alone(quiet)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = hub.Close() })
	b, err := broker.New(quiet, nil, cfg, in, hub)
	if err != nil {
		t.Fatal(err)
	}
	hub.Start(b)
	if err := b.Start(context.Background()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	return b
}
