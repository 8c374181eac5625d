package attributes

import (
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
)

// Take implements device.Taker.
func (s *State) Take(from device.Component, m *device.Move) {
	other := from.(*State)
	for _, dev := range m.Devices {
		was := other.lists.Peek(dev.From)
		l := list{of: slices.Clone(was.of), revision: was.revision, past: slices.Clone(was.past)}
		for i := range l.of {
			l.of[i].key = s.devices.Number(other.devices.Name(l.of[i].key))
		}
		*s.lists.At(dev.To) = l
	}
}
