package membership

import (
	"maps"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

type view map[string][]stay

// View implements device.Component.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) { return view(maps.Clone(s.stays)), 1 }

// Write implements device.View.
func (v view) Write(w device.Writer) error {
	ids := slices.Sorted(maps.Keys(v))
	if err := w.Section(wire.AppendUint(nil, uint64(len(ids)))); err != nil {
		return err
	}
	return w.Records(uint32(len(ids)), func(b []byte, i uint32) []byte {
		list := v[ids[i]]
		b = wire.AppendUint(wire.AppendString(b, ids[i]), uint64(len(list)))
		for _, x := range list {
			b = wire.AppendInt(wire.AppendInt(wire.AppendString(b, x.group), x.From), x.To)
		}
		return b
	}, func(uint32) {})
}

// Release implements device.View.
func (view) Release() {}

// Restore implements device.Component.
func (s *State) Restore(_ uint64, r device.Reader) error {
	var count uint32
	err := r.Section("number of memberships", func(in *wire.Reader) error {
		count = uint32(in.Uint())
		return in.Err()
	})
	if err != nil {
		return err
	}
	return r.Records("memberships", count, func(in *wire.Reader, _ uint32) error {
		id := in.String()
		list := make([]stay, in.Count(3))
		for i := range list {
			list[i] = stay{in.String(), Period{in.Int(), in.Int()}}
		}
		s.stays[id] = list
		return in.Err()
	})
}
