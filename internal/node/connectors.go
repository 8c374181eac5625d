package node

import (
	"context"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/features/backup/host"
	"github.com/sluice-iot/sluice/internal/features/connectors"
	"github.com/sluice-iot/sluice/telemetry"
)

func (n *node) connectorService() *connectors.Service {
	n.connectors.Serve(n.nodes)
	return &connectors.Service{
		Settings: n.settings, Feed: n.feed, Nodes: n.nodes,
		Peers: n.reachablePeers, Isolated: n.isolated,
		Paused: func() bool { return n.hold().PausesOutside() },
	}
}

// reachablePeers includes this node.
func (n *node) reachablePeers() []string {
	return slices.DeleteFunc(slices.Clone(n.meta.Peers()), func(peer string) bool { return peer != n.identity.Peer() && !n.mux.Connected(peer) })
}

func (n *node) connectorCluster() connectors.Cluster {
	st := n.meta.State()
	return connectors.Cluster{ID: st.ClusterID, Restored: host.RestoredAt(st)}
}

// runConnectors runs each connector while this node leads the shard that its name hashes to.
func (n *node) runConnectors(ctx context.Context) (func() error, error) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	run := func(ctx context.Context) {
		n.connectors.Run(ctx, connectors.Deps{
			Node: n.identity.Node(), Publish: n.publishFromSource, Mapper: n.mapper, Feed: n.feed,
			Documents: n.settings, Cluster: n.connectorCluster,
			Unread: func(p *telemetry.Publish) { n.trace.Unread("", p) },
			Owns:   func(key string) bool { return n.host.Leads(telemetry.ShardOf(key, n.meta.State().Shards)) },
		})
	}
	running.Go(func() { n.actOutside(ctx, run) })
	return func() error {
		cancel()
		running.Wait()
		return nil
	}, nil
}
