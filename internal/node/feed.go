package node

import (
	"github.com/sluice-iot/sluice/internal/features/feed"
	"github.com/sluice-iot/sluice/telemetry"
)

// openFeed creates the service that reads the feed and watches its consumers.
func (n *node) openFeed() {
	n.feed = feed.New(n.logger, n.registry, feed.Config{
		Cluster: func() feed.Cluster {
			st := n.meta.State()
			return feed.Cluster{Shards: st.Shards, Groups: uint32(len(st.Table))}
		},
		Leads: func(id telemetry.ShardID) bool {
			leader, _ := n.host.Leader(id)
			return leader == n.identity.Peer()
		},
		Retention: n.retentionLimit,
	}, n.router)
}
