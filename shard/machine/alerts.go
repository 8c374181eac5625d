package machine

import (
	"github.com/sluice-iot/sluice/internal/features/alerts/history"
	"github.com/sluice-iot/sluice/telemetry"
)

// AlertList returns the shard's side of alert queries, without its store.
func (m *Machine) AlertList() *history.Shard {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &history.Shard{Lock: &m.mu, List: m.anomalies, Owns: func(id string) bool {
		return m.handover.count == 0 || telemetry.ShardOf(id, m.handover.count) == m.cfg.Shard
	}}
}
