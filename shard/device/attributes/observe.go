package attributes

import (
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// Attributes follow the time of the device, as its latest readings do: a message that comes late
// does not replace what a newer one has said. So each attribute keeps the time of the newest
// message that had its value.

// clockUnset is 2001-01-01 in microseconds. A clock that has not been set counts from 1970, 1980 or
// 2000; a message with such a time is not old.
const clockUnset = 978_307_200 * 1_000_000

// describes returns the time for which a message says what the attributes are. A message without a
// usable time, or with one from the future, says it for now: it replaces every value, and any
// later message replaces its own, so that one wrong clock does not keep a value for ever.
func describes(e *block.Entry) (at int64, now bool) {
	if e.NoTime || e.Time > e.Received || e.Time < clockUnset {
		return e.Received, true
	}
	return e.Time, false
}

// dictionary resolves the names and values of a block, each when it is first needed: a repeat must not
// make a name.
type dictionary struct {
	keys   []uint32
	values []string
}

// Begin takes up a block of messages.
func (s *State) Begin(b *block.Block) {
	s.block.keys, s.block.values = s.block.keys[:0], s.block.values[:0]
	for range b.Keys {
		s.block.keys = append(s.block.keys, device.None)
	}
	for range b.Values {
		s.block.values = append(s.block.values, "")
	}
}

// Observe applies what a message of the block says of its device. changed is called with the number of
// each attribute, in the block, that has another value now.
func (s *State) Observe(at device.At, dev uint32, e *block.Entry, b *block.Block, changed func(uint32)) {
	s.ignored = false
	attributes := b.AttributesOf(e)
	if len(attributes) == 0 {
		return
	}
	time, now := int64(0), true
	if !replaysWithoutTimes(at.Level) {
		time, now = describes(e)
	}
	recording, reported := !replaysWithoutHistory(at.Level), reportTime(e)
	l, shared := s.lists.At(dev), s.lists.Viewed(dev)
	for i, a := range attributes {
		key, value := s.block.keys[a.Key], b.Values[a.Value]
		if key == device.None {
			if !replaysWithoutFullNames(at.Level) && telemetry.IsFullName(b.Keys[a.Key]) {
				continue
			}
			if !replaysWithoutNameLimit(at.Level) && !s.hasRoom(at.Level, l, b.Keys[a.Key], value) {
				if _, known := s.devices.Known(b.Keys[a.Key]); !known { // an ignored name must not be interned
					s.ignored = true
					continue
				}
			}
			key = s.devices.Number(b.Keys[a.Key])
			s.block.keys[a.Key] = key
		}
		old := l.find(i, key)
		same := old != nil && old.value == value
		stale := old != nil && (!now && old.time > time || same && old.time == time)
		late := recording && (stale && !same || same && reported < old.since)
		if stale && !late {
			continue
		}
		if shared { // a view keeps its list as it is
			l.of, shared = slices.Clone(l.of), false
			old = l.find(i, key)
		}
		if late {
			s.recordLate(l, old, reported, value)
		}
		if stale {
			continue
		}
		if old == nil || device.Period(time) > device.Period(old.time) {
			s.Sample(at, dev, key, time, value)
		}
		if same {
			old.time, old.churn = time, old.churn.repeated()
			continue
		}
		if s.block.values[a.Value] == "" {
			s.block.values[a.Value] = s.values.of(value)
		}
		if s.lists.Viewed(dev) {
			l.past = slices.Clone(l.past)
		}
		if s.change(&at, l, old, attribute{key: key, value: s.block.values[a.Value], time: time}, e) {
			changed(e.Attributes.From + uint32(i))
			s.announce(dev, key)
		}
	}
}

// change sets an attribute from a message. old is nil for a new one, which is ignored if the device has too many.
func (s *State) change(at *device.At, l *list, old *attribute, to attribute, e *block.Entry) bool {
	var before *attribute
	current := old
	if old != nil {
		before = new(*old)
		if !replaysWithoutChurn(at.Level) {
			old.churn = old.churn.changed()
		}
		old.value, old.time = to.value, to.time
		l.revision = at.Serial()
	} else if l.set(at.Serial(), to.key, s.devices.Names(), to.value, to.time, s.hasRoom(at.Level, l, s.devices.Name(to.key), to.value)) {
		current = l.find(0, to.key)
	} else {
		s.ignored = !replaysWithoutNameLimit(at.Level)
		return false
	}
	s.devices.Budget.Charge(growth(before, to.value))
	if !replaysWithoutHistory(at.Level) {
		s.recordChange(l, current, before, e)
	}
	return true
}

// Ignored reports whether the last call of Observe skipped attributes because the device has too many.
func (s *State) Ignored() bool { return s.ignored }

func (s *State) announce(dev uint32, keys ...uint32) {
	for i := 0; s.OnChange != nil && i < len(keys); i++ {
		s.OnChange(dev, keys[i])
	}
}
