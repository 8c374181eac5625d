package machine

import (
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/extension"
	"github.com/sluice-iot/sluice/telemetry"
)

// snapshotOrder is the order of the components in a snapshot and in its digest. Components that refer to devices by their numbers
// follow the devices. A component that is not listed comes after all that are.
var snapshotOrder = []string{
	"devices", "attributes", "anomalies", "readings", "quarantine", "sessions", "credentials", "audit", "jobs", "job catalog",
	"commands", "shadows", "rollouts", "hawkbit", "lifecycle", "health", "rules", "inputs of rules", "alert log", "handover",
	"timelines", "states", "range deletions", "feed", "edge alerts", "memory budget", "full names", "tier", "former groups",
	"membership claims", "sensors", "bridged topics", "meanings", "deleted devices", "hold", "memberships",
}

func inSnapshotOrder(list []extension.Component) []extension.Component {
	position := func(c extension.Component) int {
		if i := slices.Index(snapshotOrder, c.Name); i >= 0 {
			return i
		}
		return len(snapshotOrder)
	}
	slices.SortStableFunc(list, func(a, b extension.Component) int { return position(a) - position(b) })
	return list
}

func (s *state) core(dir string) *extension.Core {
	x := &subject{s: s}
	return &extension.Core{
		Dir: dir, Devices: s.devices, Attributes: s.attributes, Anomalies: s.anomalies, Readings: s.readings, Sessions: s.sessions,
		Credentials: s.credentials, Fleet: s.fleet, Health: s.health, Sensors: s.sensors, Meanings: &s.meanings,
		Level:       func() uint32 { return s.level },
		Registered:  s.eachRegistered,
		SiteChanged: func() { s.siteRevision = s.index },
		Device: func(dev uint32) filter.Device {
			x.id = s.devices.Devices.Peek(dev).ID
			x.dev = dev
			return x
		},
	}
}

// Features returns the current state of the features, and the lock that its use requires. A restore replaces that state.
func (m *Machine) Features() (extension.Features, sync.Locker) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.features, &m.mu
}

// HasRules reports whether the rules of the shard equal the documents of the cluster.
func (m *Machine) HasRules(documents map[string]string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.features.HasRules(documents)
}

// eachRegistered visits the devices that have nothing but credentials.
func (s *state) eachRegistered(lock sync.Locker, visit func(filter.Device)) {
	x := &subject{s: s}
	for row, more := uint32(0), true; more; row += devicesAtOnce {
		lock.Lock()
		more = s.credentials.Scan(row, devicesAtOnce, func(id string) {
			if x.find(id) && x.dev == device.None {
				visit(x)
			}
		})
		lock.Unlock()
	}
}

// Shard returns the ID of the shard.
func (m *Machine) Shard() telemetry.ShardID { return m.cfg.Shard }
