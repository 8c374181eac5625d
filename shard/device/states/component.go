package states

import (
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// Kind is the number of the component. It takes no requests.
const Kind device.Kind = 26

// Apply implements device.Component.
func (s *State) Apply(device.At, []byte) ([]byte, error) {
	return nil, format.Unknown("states request")
}

// Query implements device.Component.
func (s *State) Query(sync.Locker, []byte) ([]byte, error) {
	return nil, format.Unknown("states query")
}

// Due implements device.Component.
func (s *State) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (s *State) Tick(device.At, int64) {}

// Empty implements device.Sparse.
func (s *State) Empty() bool { return s.used == 0 }

// Forget implements device.Forgetter.
func (s *State) Forget(_ device.At, id string, _ bool) {
	if dev, ok := s.devices.Find(id); ok {
		s.set(dev, nil)
	}
}

// Take implements device.Taker.
func (s *State) Take(from device.Component, m *device.Move) {
	for _, dev := range m.Devices {
		list := slices.Clone(from.(*State).Of(dev.From))
		for i := range list {
			list[i].hashes = slices.Clip(list[i].hashes)
		}
		s.set(dev.To, list)
	}
}

// View implements device.Component.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) {
	s.generation++
	return &view{s, s.devices.Devices.Len(), s.byDevice.View()}, 1
}

type view struct {
	s        *State
	devices  uint32
	byDevice device.ColumnView[*sensors]
}

// Release implements device.View.
func (v *view) Release() { v.s.byDevice.Release() }

// Write implements device.View.
func (v *view) Write(w device.Writer) error {
	return w.Records(v.devices, func(b []byte, dev uint32) []byte {
		if dev >= v.byDevice.Len() || *v.byDevice.At(dev) == nil {
			return wire.AppendUint(b, 0)
		}
		d := *v.byDevice.At(dev)
		b = wire.AppendUint(b, uint64(len(d.list)))
		for i := range d.list {
			b = d.list[i].append(b)
		}
		return b
	}, func(dev uint32) { v.byDevice.Pass(min(dev, v.byDevice.Len())) })
}

// Restore implements device.Component.
func (s *State) Restore(_ uint64, r device.Reader) error {
	return r.Records("text sensors", s.devices.Devices.Len(), func(in *wire.Reader, dev uint32) error {
		list := make([]Sensor, in.Count(sensorBytesMin))
		for i := range list {
			list[i].read(in)
		}
		s.set(dev, list)
		return nil
	})
}

// sensorBytesMin is one byte for each encoded field.
const sensorBytesMin = 9

func (x *Sensor) append(b []byte) []byte {
	b = wire.AppendInt(wire.AppendString(wire.AppendString(b, x.Name), x.Text), x.Time)
	b = wire.AppendBool(wire.AppendBool(append(b, byte(x.Quality)), x.Known), x.Overflow)
	b = wire.AppendUint(wire.AppendInt(wire.AppendInt(b, x.first), x.last), uint64(len(x.hashes)))
	for _, hash := range x.hashes {
		b = wire.AppendUint(b, uint64(hash))
	}
	return b
}

func (x *Sensor) read(in *wire.Reader) {
	x.Name, x.Text, x.Time = in.String(), in.String(), in.Int()
	x.Quality, x.Known, x.Overflow = telemetry.Quality(in.Byte()), in.Bool(), in.Bool()
	x.first, x.last = in.Int(), in.Int()
	for range in.Count(1) {
		x.hashes = append(x.hashes, uint32(in.Uint()))
	}
}
