package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// Setup is what every scenario needs for its nodes. It and the scenarios are flags of sluice bench and sluice-bench.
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

// SetBinary selects the executable of the nodes, which is the running one by default.
func (s *Setup) SetBinary(path string) { s.Binary = path }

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
	opts.Nodes, opts.Shards = ClusterNodes, s.Shards
	opts.Debug = true
	return FreshCluster(ctx, s.Dir, opts)
}

// FreshCluster starts a cluster in dir, or in a temporary directory, and waits until
// its leaders have settled; directory, zones, ports and the level of its logs are chosen here.
// The function it returns stops the cluster and removes what is temporary.
func FreshCluster(ctx context.Context, dir string, opts devcluster.Options) (*devcluster.Cluster, func() error, error) {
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
		_, err = AwaitSettled(ctx, c)
	}
	if err != nil {
		return nil, nil, errors.Join(err, stop())
	}
	return c, stop, nil
}

// MQTTAddrs returns the MQTT address of each node.
func MQTTAddrs(c *devcluster.Cluster) []string {
	var out []string
	for _, n := range c.Nodes() {
		out = append(out, n.MQTT)
	}
	return out
}

// ClusterPatience bounds how long a cluster on a busy machine may refuse connections and
// questions before the run is given up.
const ClusterPatience = 5 * time.Minute
