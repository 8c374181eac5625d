package readings

import (
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Take implements device.Taker. The counts stay in their shard.
func (s *State) Take(from device.Component, m *device.Move) {
	other := from.(*State)
	if m.Own {
		s.Counts, s.origins, s.dups = other.Counts, other.origins, other.dups // a view has copies
		s.resends = other.resends
	} else {
		s.resends.Take(other.resends, m.Latest(other.resends.Len(), dupKeysMax))
		keys := &other.dups
		for i := len(keys.ring) - m.Latest(len(keys.ring), dupKeysMax); i < len(keys.ring); i++ {
			s.dups.add(keys.ring[(keys.next+i)%len(keys.ring)])
		}
	}
	if len(s.codec.shapes) == 0 { // with the same shapes, windows can stay packed
		s.codec = codec{coarse: s.codec.coarse, shapes: slices.Clone(other.codec.shapes), known: maps.Clone(other.codec.known), taken: other.codec.taken}
		for _, habit := range other.codec.habits {
			s.codec.habits = append(s.codec.habits, slices.Clone(habit))
		}
		for _, dev := range m.Devices {
			w := *other.windows.Peek(dev.From)
			w.bytes, w.index = append(make([]byte, 0, cap(w.bytes)), w.bytes...), nil
			*s.windows.At(dev.To) = w
		}
		return
	}
	var at scan
	var b []byte
	for _, dev := range m.Devices {
		was, w := other.windows.Peek(dev.From), s.windows.At(dev.To)
		b = was.append(b[:0], &at, other.codec.shapes)
		w.decode(&s.codec, wire.NewReader(b), s.sensorsOf(dev.To))
		w.passed = was.passed
	}
}
