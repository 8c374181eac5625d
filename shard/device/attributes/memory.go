package attributes

import (
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// attributeBytes is an attribute without its value, including the spare capacity of its list.
const attributeBytes = 56

// growth is the charge for setting an attribute to a value. old is nil for a new attribute.
func growth(old *attribute, value string) int {
	switch {
	case old == nil:
		return attributeBytes + len(value)
	case device.Outgrows(len(old.value), len(value)):
		return len(value) - len(old.value)
	}
	return 0
}

// Grows reports whether a reported attribute would add to the state of a device.
func (s *State) Grows(dev uint32, key, value string) bool {
	if old, ok := s.Value(dev, key); ok {
		return growth(&attribute{value: old}, value) > 0
	}
	return s.Len(dev) < most
}

// admits reports whether the budget allows a put. Groups can always change, because they select devices for deletion.
func (s *State) admits(p *Put) bool {
	if s.devices.Budget.AllowsFor(p.Device) {
		return true
	}
	dev, known := s.devices.Find(p.Device)
	grows := func(a telemetry.Attribute) bool { return s.Grows(dev, a.Key, a.Value) }
	return known && (p.groupsWere != nil || !slices.ContainsFunc(p.Attributes, grows))
}

// Bytes estimates the memory of a device's attributes.
func (s *State) Bytes(dev uint32) (bytes int) {
	for _, a := range s.lists.Peek(dev).of {
		bytes += attributeBytes + len(a.value)
	}
	return bytes + s.lists.Peek(dev).past.bytes()
}

var _ device.NameHolder = (*State)(nil)

// MarkNames implements device.NameHolder.
func (s *State) MarkNames(used []bool) {
	for dev := range s.lists.Len() {
		for _, a := range s.lists.Peek(dev).of {
			used[a.key] = true
		}
	}
}

// RenumberNames implements device.NameHolder.
func (s *State) RenumberNames(numbers []uint32) {
	moves := func(a attribute) bool { return numbers[a.key] != a.key }
	for dev := range s.lists.Len() {
		if !slices.ContainsFunc(s.lists.Peek(dev).of, moves) {
			continue
		}
		l := s.lists.At(dev)
		if s.lists.Shared() {
			l.of = slices.Clone(l.of)
		}
		for i := range l.of {
			l.of[i].key = numbers[l.of[i].key]
		}
	}
}
