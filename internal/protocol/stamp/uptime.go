package stamp

import (
	"strings"
	"sync"
	"sync/atomic"

	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// uptimesMax devices take about 10 MiB. Beyond that, further ones are not followed.
	uptimesMax = 100_000
	// uptimeSlack is the delay of a message, in microseconds, that a counter of milliseconds can have in addition to its drift.
	uptimeSlack = 10 * 60 * 1_000_000
)

// uptimes follows the devices whose timestamps count from their boot. Milliseconds are read as seconds, so they pass
// telemetry.UptimeMax after 26 hours. Such a device stays without a clock for as long as its timestamps keep that pace.
type uptimes struct {
	used     atomic.Bool
	mu       sync.Mutex
	byDevice map[string]uptime
}

type uptime struct{ timestamp, received int64 }

// follow turns the timestamp of a message into an uptime if it continues one.
func (u *uptimes) follow(m *telemetry.Message) {
	isUptime := m.HasUptime() && m.Time < telemetry.UptimeMax
	if !isUptime && (!u.used.Load() || m.NoTime || m.Backfill != telemetry.Live || max(m.Time-m.Received, m.Received-m.Time) < uptimeSlack) {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	last, known := u.byDevice[m.Device]
	elapsed := m.Received - last.received
	drift := (m.Time-last.timestamp)/1000 - elapsed
	switch {
	case isUptime && !known && len(u.byDevice) == uptimesMax:
	case isUptime, known && max(drift, -drift) <= uptimeSlack+elapsed/10:
		if u.byDevice == nil {
			u.byDevice = map[string]uptime{}
			u.used.Store(true)
		}
		u.byDevice[strings.Clone(m.Device)] = uptime{m.Time, m.Received}
		if !isUptime {
			m.Time /= 1000
		}
	default:
		delete(u.byDevice, m.Device)
	}
}
