package machine

import (
	"sync"

	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// AlertList returns the current alerts, and the lock that their use requires. owns reports whether a device belongs to the
// shard, and also requires the lock.
func (m *Machine) AlertList() (list *anomalies.State, lock sync.Locker, owns func(device string) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.anomalies, &m.mu, func(id string) bool {
		return m.handover.count == 0 || telemetry.ShardOf(id, m.handover.count) == m.cfg.Shard
	}
}
