package node

import (
	"context"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/backup/host"
	"github.com/sluice-iot/sluice/internal/services/connector"
	"github.com/sluice-iot/sluice/telemetry"
)

func (n *node) connectorService() *connector.Service {
	n.connectors.Serve(n.nodes)
	return &connector.Service{
		Settings: n.settings, Feed: n.feed, Nodes: n.nodes,
		Peers: n.reachablePeers, Isolated: n.isolated,
		Paused: func() bool { return n.hold().PausesOutside() },
	}
}

// reachablePeers includes this node.
func (n *node) reachablePeers() []string {
	return slices.DeleteFunc(slices.Clone(n.meta.Peers()), func(peer string) bool { return peer != n.identity.Peer() && !n.mux.Connected(peer) })
}

func (n *node) connectorCluster() connector.Cluster {
	st := n.meta.State()
	return connector.Cluster{ID: st.ClusterID, Restored: host.RestoredAt(st)}
}

// runConnectors runs each connector while this node leads the shard that its name hashes to.
func (n *node) runConnectors(ctx context.Context) (func() error, error) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	run := func(ctx context.Context) {
		n.connectors.Run(ctx, connector.Deps{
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
