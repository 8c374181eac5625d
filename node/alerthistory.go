package node

import (
	"github.com/sluice-iot/sluice/internal/alerting/history"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

func (n *node) alertHistory() *history.Service {
	s := &history.Service{
		Cluster: n.router,
		Level:   func() uint32 { return n.meta.State().Feature },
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
