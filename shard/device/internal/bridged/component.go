package bridged

import (
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/bridge"
	"github.com/sluice-iot/sluice/shard/device"
)

// Apply implements device.Component.
func (s *State) Apply(device.At, []byte) ([]byte, error) {
	return nil, format.Unknown("bridged topics request")
}

// Query implements device.Component.
func (s *State) Query(sync.Locker, []byte) ([]byte, error) {
	return nil, format.Unknown("bridged topics query")
}

// Due implements device.Component.
func (s *State) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (s *State) Tick(device.At, int64) {}

// Empty implements device.Sparse.
func (s *State) Empty() bool { return s.topics == 0 }

// Forget implements device.Forgetter.
func (s *State) Forget(_ device.At, id string, _ bool) {
	if dev, ok := s.devices.Find(id); ok {
		s.set(dev, nil)
	}
}

// Take implements device.Taker.
func (s *State) Take(from device.Component, m *device.Move) {
	for _, dev := range m.Devices {
		s.set(dev.To, slices.Clone(from.(*State).of(dev.From)))
	}
}

// View implements device.Component.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) {
	return &view{s, s.devices.Devices.Len(), s.byDevice.View()}, 1
}

type view struct {
	s        *State
	devices  uint32
	byDevice device.ColumnView[[]topic]
}

// Release implements device.View.
func (v *view) Release() { v.s.byDevice.Release() }

// Write implements device.View.
func (v *view) Write(w device.Writer) error {
	return w.Records(v.devices, func(b []byte, dev uint32) []byte {
		var list []topic
		if dev < v.byDevice.Len() {
			list = *v.byDevice.At(dev)
		}
		b = wire.AppendUint(b, uint64(len(list)))
		for _, t := range list {
			b = wire.AppendUint(b, t.hash)
			b = wire.AppendUint(b, t.Payload)
			b = wire.AppendInt(b, t.Received)
			b = wire.AppendInt(b, t.Repeated)
		}
		return b
	}, func(dev uint32) { v.byDevice.Pass(min(dev, v.byDevice.Len())) })
}

// Restore implements device.Component.
func (s *State) Restore(_ uint64, r device.Reader) error {
	return r.Records("bridged topics", s.devices.Devices.Len(), func(in *wire.Reader, dev uint32) error {
		list := make([]topic, in.Count(4))
		for i := range list {
			list[i].hash = in.Uint()
			list[i].History = bridge.History{Payload: in.Uint(), Received: in.Int(), Repeated: in.Int()}
		}
		s.set(dev, list)
		return in.Err()
	})
}
