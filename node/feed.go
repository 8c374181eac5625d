package node

import (
	"github.com/sluice-iot/sluice/internal/control/consumers"
	"github.com/sluice-iot/sluice/telemetry"
)

// openFeed creates the service that reads the feed and watches its consumers.
func (n *node) openFeed() {
	n.feed = consumers.New(n.logger, n.registry, consumers.Config{
		Cluster: func() consumers.Cluster {
			st := n.meta.State()
			return consumers.Cluster{Shards: st.Shards, Groups: uint32(len(st.Table))}
		},
		Leads: func(id telemetry.ShardID) bool {
			leader, _ := n.host.Leader(id)
			return leader == n.identity.Peer()
		},
		Retention: n.retentionLimit,
	}, n.router)
}
