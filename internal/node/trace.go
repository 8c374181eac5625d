package node

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/broker/tap"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/shard/trace/otlp"
	"github.com/sluice-iot/sluice/telemetry"
)

// TraceConfig is how the way of messages is kept and told.
type TraceConfig struct {
	// Buffer size for [`sluice trace`](../guides/tracing.md). A message takes 20 to 50 bytes per replica.
	MemoryMiB int `yaml:"memory_mib" range:"1 to 4096" zero:"off"`
	// OTLP/HTTP endpoint, such as `http://collector:4318`.
	Endpoint string `yaml:"endpoint" zero:"off"`
	// Request headers for the collector, as `NAME=VALUE`.
	Headers []string `yaml:"headers" zero:"none"`
	// Fraction of publishes exported as spans. A `traceparent` overrides it.
	Sample float64 `yaml:"sample" range:"0 to 1" with:"trace.endpoint"`
}

func (c *TraceConfig) validate(problem problems) {
	if c.Endpoint == "" {
		return
	}
	cfg := otlp.Config{Endpoint: c.Endpoint, Headers: c.Headers}
	if err := cfg.Validate(); err != nil {
		problem("trace", "%v", err)
	}
}

// askFlushes asks a node for the latest flushes of its replicas.
var askFlushes = noderpc.Method[[]telemetry.ShardID, map[telemetry.ShardID][]trace.Flush]{Name: "trace.flushes", Bulk: true}

func (n *node) openTrace(ctx context.Context) (func() error, error) {
	n.tap = tap.New(session.Matches)
	c := &n.cfg.Trace
	cfg := trace.Config{BytesMax: c.MemoryMiB << 20, Sample: c.Sample}
	var spans *otlp.Exporter
	if c.Endpoint != "" {
		spans = otlp.New(n.logger, n.registry, otlp.Config{
			Endpoint: c.Endpoint, Headers: c.Headers, Node: string(n.cfg.Node.ID), Zone: string(n.cfg.Node.Zone), Version: n.version,
		})
		cfg.Exporter = spans
	}
	n.trace = trace.New(n.registry, cfg)
	askFlushes.Handle(n.nodes, func(_ context.Context, shards []telemetry.ShardID) (map[telemetry.ShardID][]trace.Flush, error) {
		return n.trace.Flushes(shards), nil
	})
	if spans == nil {
		return nil, nil
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // publishes go on while the node drains
	var running sync.WaitGroup
	running.Go(func() { spans.Run(ctx, n.flushes) })
	return func() error {
		cancel()
		running.Wait()
		return nil
	}, nil
}

// flushes implements otlp.Flushes. It asks other nodes only for shards without a replica here.
func (n *node) flushes(ctx context.Context, shards []telemetry.ShardID) map[telemetry.ShardID][]trace.Flush {
	out := n.trace.Flushes(shards)
	ask := map[string][]telemetry.ShardID{}
	for _, id := range shards {
		if _, here := out[id]; here {
			continue
		}
		peers := slices.DeleteFunc(n.meta.Replicas(id), func(peer string) bool { return !n.mux.Connected(peer) })
		if len(peers) > 0 {
			peer := peers[rand.N(len(peers))] // one that cannot tell is not asked for ever
			ask[peer] = append(ask[peer], id)
		}
	}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for peer, ids := range ask {
		asking.Go(func() {
			told, _ := askFlushes.Ask(ctx, n.nodes, peer, ids) // it is asked again in a second
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(out, told)
		})
	}
	asking.Wait()
	return out
}
