package node

import (
	"github.com/sluice-iot/sluice/internal/features/alerts/history"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

func (n *node) alertHistory() *history.Service {
	s := &history.Service{
		Cluster: n.router,
		Earlier: func(device string) []telemetry.ShardID {
			state := n.meta.State()
			return machine.EarlierShards(device, state.Shards, state.Earlier)
		},
	}
	if n.stores.database != nil {
		s.Database = n.stores.database.Alerts
	}
	return s
}
