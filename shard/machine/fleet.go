package machine

import (
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/lifecycle"
	"github.com/sluice-iot/sluice/shard/device/targets"
	"github.com/sluice-iot/sluice/telemetry"
)

// newFleet makes the components that look at devices as a whole, and says what the states of their lives mean to the others.
func (s *state) newFleet() {
	source := &fleet{s, subject{s: s}}
	s.lifecycle, s.health, s.fleet = lifecycle.New(source), health.New(s.devices, s.attributes, s.anomalies), targets.NewFleet(source)
	s.readings.Sample, s.attributes.Sample = s.health.Sample, s.health.SampleAttribute
	s.sessions.Barred, s.credentials.Barred = s.lifecycle.Barred, s.lifecycle.Barred
	s.anomalies.Muted = func(id string) bool {
		return s.lifecycle.Barred(id) || !replaysWithoutMutedWhenDisabled(s.level) && s.disabled(id)
	}
	s.credentials.Disabled = s.mute
}

func (s *state) disabled(id string) bool {
	account, _ := s.credentials.StateOf(id)
	return account == credentials.Disabled
}

// mute ends the anomalies of a device that goes out of service.
func (s *state) mute(at device.At, id string) {
	if dev, ok := s.devices.Find(id); ok && s.anomalies.Muted(id) {
		s.anomalies.Mute(at, dev)
		s.health.Mute(at, dev)
		s.features.Mute(at, dev)
	}
}

// fleet is all devices of a shard: those of the registry, and those that have nothing but credentials.
type fleet struct {
	s     *state
	found subject
}

// Device implements targets.Source.
func (f *fleet) Device(id string) (filter.Device, bool) { return &f.found, f.found.find(id) }

// Known implements lifecycle.Devices.
func (f *fleet) Known(id string) bool { return (&subject{s: f.s}).find(id) }

// Retired implements targets.Source.
func (f *fleet) Retired(id string) bool {
	r := f.s.lifecycle.Of(id)
	return r != nil && r.Stage == lifecycle.Retired
}

// Deleted implements targets.Source.
func (f *fleet) Deleted(id string) bool {
	account, ok := f.s.credentials.StateOf(id)
	return (account == credentials.Deleted || !ok && f.s.devices.Deleted.Of(id) != nil) && !f.Known(id)
}

// inRegistry marks a cursor that is behind the accounts. They come first, because devices move from there into the registry.
const inRegistry = 1 << 32

// Scan implements targets.Source.
func (f *fleet) Scan(from targets.Cursor, n uint32, visit func(filter.Device)) targets.Cursor {
	x, i := &subject{s: f.s}, uint32(from)
	if from < inRegistry {
		more := f.s.credentials.Scan(i, n, func(id string) {
			if x.find(id); x.dev == device.None {
				visit(x)
			}
		})
		if more {
			return from + targets.Cursor(n)
		}
		i = 0
	}
	all := &f.s.devices.Devices
	for end := i + n; i < all.Len(); i++ {
		if i == end {
			return inRegistry | targets.Cursor(i)
		}
		if x.id, x.dev = all.Peek(i).ID, i; x.id != "" {
			visit(x)
		}
	}
	return targets.Done
}

// first is the value of the first of some attributes that a device has.
func (x *subject) first(keys ...string) string {
	for _, key := range keys {
		if value, _ := x.Attribute(key); value != "" {
			return value
		}
	}
	return ""
}

// Vitals implements targets.Source.
func (f *fleet) Vitals(id string) targets.Vitals {
	x := &subject{s: f.s}
	v := targets.Vitals{ID: id, Known: x.find(id)}
	v.State = x.State()
	v.Model, v.Firmware = x.first("model", telemetry.FleetType), x.first("firmware_version", "firmware")
	if x.hasSent() {
		_, v.LastSeen = x.Seen()
		v.Gap, v.SilentSince = f.s.anomalies.Gap(x.dev), f.s.anomalies.SilentSince(x.dev)
		v.AnomalousSince, v.Anomalous = f.s.anomalies.AnomalousSince(x.dev)
	}
	return v
}

// Connection implements lifecycle.Devices.
func (f *fleet) Connection(id string) (node string, epoch uint64) {
	node, epoch, _ = f.s.sessions.Connection(id)
	return node, epoch
}

// Entered implements lifecycle.Devices.
func (f *fleet) Entered(at device.At, id string, stage lifecycle.Stage) (changed bool) {
	s := f.s
	if stage == lifecycle.Active {
		changed = s.disabled(id)
		s.credentials.Readmit(at, id)
		return changed
	}
	s.credentials.Expel(at, id)
	s.mute(at, id)
	if stage == lifecycle.Retired {
		s.sessions.Drop(id)
		for i := range s.components {
			if c, ok := s.components[i].State.(targets.Retirer); ok {
				c.Retire(at, id)
			}
		}
	}
	return true
}
