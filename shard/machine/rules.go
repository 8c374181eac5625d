package machine

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	shadowstate "github.com/sluice-iot/sluice/internal/features/shadows/state"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

// newRules makes the component that evaluates rules on readings.
func (s *state) newRules(commands *commandstate.State) {
	x := &subject{s: s}
	s.rules = rules.New(rules.Deps{
		Devices: s.devices, Attributes: s.attributes, Texts: s.readings.States, Anomalies: s.anomalies, Commands: commands, Shadows: s.shadows,
		Health: s.health, Level: func() uint32 { return s.level }, Shadow: s.shadowValue, RecentTimes: s.readings.RecentTimes,
		Sensors: s.sensors, Registered: s.eachRegistered, Meanings: &s.meanings,
		Device: func(dev uint32) filter.Device {
			x.id, x.dev = s.devices.Devices.Peek(dev).ID, dev
			return x
		},
	})
	s.readings.Observer = s.rules
	s.anomalies.Muting = s.rules
	s.sensors.OnChange = s.rules.Redeclared
	s.attributes.OnChange = s.rules.AttributeChanged
	s.shadows.Changed = func(id string) {
		if s.rules.ShadowChanged(id) {
			s.siteRevision = s.index
		}
	}
	s.anomalies.Edge.Rules, s.anomalies.Edge.Barred = s.rules, s.credentials.Deleted
}

func (s *state) shadowValue(id, key string) (string, bool) {
	name, path := filter.SplitShadowKey(key)
	return s.shadows.Value(shadowstate.ID{Thing: id, Name: name}, path)
}

// Rules returns the rules on readings that the shard has.
func (m *Machine) Rules() rules.Set {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rules.Installed()
}

// WithheldActions is rules.State.WithheldActions.
func (m *Machine) WithheldActions() map[string]rules.Counters {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rules.WithheldActions()
}

// FailedActions is rules.State.FailedActions.
func (m *Machine) FailedActions(after int64) map[string]rules.Counters {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rules.FailedActions(after)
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
