package fullnames

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Apply implements device.Component.
func (s *State) Apply(device.At, []byte) ([]byte, error) {
	return nil, format.Unknown("full names request")
}

// Query implements device.Component.
func (s *State) Query(sync.Locker, []byte) ([]byte, error) {
	return nil, format.Unknown("full names query")
}

// Due implements device.Component.
func (s *State) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (s *State) Tick(device.At, int64) {}

// Empty implements device.Sparse.
func (s *State) Empty() bool { return s.bytes == 0 }

// Forget implements device.Forgetter.
func (s *State) Forget(_ device.At, id string, _ bool) {
	if dev, ok := s.devices.Find(id); ok {
		s.clear(dev)
	}
}

// Take implements device.Taker.
func (s *State) Take(from device.Component, m *device.Move) {
	for _, dev := range m.Devices {
		s.clear(dev.To)
		for _, name := range from.(*State).Of(dev.From) {
			s.add(dev.To, name)
		}
	}
}

// View implements device.Component.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) {
	return &view{s, s.devices.Devices.Len(), s.byDevice.View()}, 1
}

type view struct {
	s        *State
	devices  uint32
	byDevice device.ColumnView[list]
}

// Release implements device.View.
func (v *view) Release() { v.s.byDevice.Release() }

// Write implements device.View.
func (v *view) Write(w device.Writer) error {
	return w.Records(v.devices, func(b []byte, dev uint32) []byte {
		var names []string
		if dev < v.byDevice.Len() {
			names = v.byDevice.At(dev).names
		}
		b = wire.AppendUint(b, uint64(len(names)))
		for _, name := range names {
			b = wire.AppendString(b, name)
		}
		return b
	}, func(dev uint32) { v.byDevice.Pass(min(dev, v.byDevice.Len())) })
}

// Restore implements device.Component.
func (s *State) Restore(_ uint64, r device.Reader) error {
	return r.Records("full names", s.devices.Devices.Len(), func(in *wire.Reader, dev uint32) error {
		for range in.Count(1) {
			s.add(dev, in.String())
		}
		return nil
	})
}
