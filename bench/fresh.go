package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/sluice-iot/sluice/bench/devcluster"
)

// Setup is what every scenario needs for its nodes. It and the scenarios are flags of sluice bench.
type Setup struct {
	Shards   uint32    `default:"${shards=24}" help:"${shards_help=Shards.}"`
	Dir      string    `name:"data" default:"" help:"Data directory for the cluster; default: a temporary directory."`
	Seed     uint64    `kong:"-"` // of the readings and of all that is left to chance
	Binary   string    `kong:"-"` // the sluice executable
	Progress io.Writer `kong:"-"` // what is being done
}

// AfterApply is called when the flags are read.
func (s *Setup) AfterApply() (err error) {
	if s.Binary, err = os.Executable(); err != nil {
		return fmt.Errorf("find this executable: %w", err)
	}
	s.Progress = os.Stderr
	return nil
}

// SetSeed takes the flag that all scenarios share, with a cluster or without.
func (s *Setup) SetSeed(seed uint64) { s.Seed = seed }

// Cluster starts a fresh cluster of failoverNodes nodes that serve profiles;
// environ is added to their environment.
func (s *Setup) Cluster(ctx context.Context, environ ...string) (*devcluster.Cluster, func() error, error) {
	return s.ClusterWith(ctx, devcluster.Options{Environ: environ})
}

// ClusterWith is Cluster with further options.
func (s *Setup) ClusterWith(ctx context.Context, opts devcluster.Options) (*devcluster.Cluster, func() error, error) {
	opts.Binary = s.Binary
	opts.Nodes, opts.Shards = failoverNodes, s.Shards
	opts.Debug = true
	return freshCluster(ctx, s.Dir, opts)
}

// freshCluster starts a cluster in dir, or in a temporary directory, and waits until
// its leaders have settled; directory, zones, ports and the level of its logs are chosen here.
// The function it returns stops the cluster and removes what is temporary.
func freshCluster(ctx context.Context, dir string, opts devcluster.Options) (*devcluster.Cluster, func() error, error) {
	remove := func() error { return nil }
	opts.LogLevel = "info" // the logs stay with the directory
	if dir == "" {
		opts.LogLevel = "warn"
		var err error
		if dir, err = os.MkdirTemp("", "sluice-bench-"); err != nil {
			return nil, nil, fmt.Errorf("create cluster directory: %w", err)
		}
		remove = func() error { return os.RemoveAll(dir) }
	}
	port, err := devcluster.FreePorts(2 * opts.Nodes)
	if err != nil {
		return nil, nil, errors.Join(err, remove())
	}
	opts.Dir, opts.MQTTPort, opts.HTTPPort = dir, port, port+opts.Nodes
	opts.Zones = []string{"a", "b", "c"}
	c, err := devcluster.Start(ctx, slog.New(slog.DiscardHandler), opts)
	if err != nil {
		return nil, nil, errors.Join(err, remove())
	}
	stop := func() error { return errors.Join(c.Stop(context.WithoutCancel(ctx)), remove()) }
	if err = c.WaitReady(ctx); err == nil {
		_, err = settled(ctx, c)
	}
	if err != nil {
		return nil, nil, errors.Join(err, stop())
	}
	return c, stop, nil
}
