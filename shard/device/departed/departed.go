package departed

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
)

// Kind is the number of the component.
const Kind device.Kind = 66

const (
	// BytesMax holds about 8,000 devices with five attributes and five sensors.
	BytesMax = 4 << 20
	// Estimated memory, excluding strings. Replicas must agree on these.
	deviceBytes = 128
	itemBytes   = 32
)

// Device is a deleted device. It is immutable. Times are in microseconds.
type Device struct {
	Name                string
	Deleted             int64
	FirstSeen, LastSeen int64
	Newest              int64 // no reading has a later time
	Attributes          []telemetry.Attribute
	Sensors             []Sensor // ascending
}

// Sensor is a sensor of a deleted device.
type Sensor struct {
	Name    string
	Numeric bool
}

// ID implements filter.Device.
func (d *Device) ID() string { return d.Name }

// Seen implements filter.Device.
func (d *Device) Seen() (first, last int64) { return d.FirstSeen, d.LastSeen }

// Attribute implements filter.Device.
func (d *Device) Attribute(key string) (string, bool) {
	for _, a := range d.Attributes {
		if a.Key == key {
			return a.Value, true
		}
	}
	return "", false
}

// Worst implements filter.Device.
func (*Device) Worst() (float64, bool) { return 0, false }

// State implements filter.Device. No filter can name the state of a deleted device.
func (*Device) State() string { return "deleted" }

// Measure implements filter.Device.
func (*Device) Measure(filter.Measure, int64) (float64, bool) { return 0, false }

func (d *Device) bytes() int {
	bytes := deviceBytes + len(d.Name)
	for _, a := range d.Attributes {
		bytes += itemBytes + len(a.Key) + len(a.Value)
	}
	for _, s := range d.Sensors {
		bytes += itemBytes + len(s.Name)
	}
	return bytes
}

// State has the deleted devices of a shard.
type State struct {
	byID    map[string]*Device
	dropped int64
	bytes   int      // derived
	sensors []Sensor // of the latest new record
}

// New returns an empty component.
func New() *State { return &State{byID: map[string]*Device{}} }

// Of returns a device, or nil. The registry may have a new device with the same ID, which takes precedence.
func (s *State) Of(id string) *Device { return s.byID[id] }

// All returns the devices in no order.
func (s *State) All() []*Device { return slices.Collect(maps.Values(s.byID)) }

// Dropped returns the time before which deleted devices may have no record, or 0.
func (s *State) Dropped() int64 { return s.dropped }

// Add takes ownership of a record.
func (s *State) Add(d *Device) {
	s.shareSensors(d)
	s.put(d)
	if s.bytes <= BytesMax {
		return
	}
	all := s.All()
	slices.SortFunc(all, func(a, b *Device) int {
		return cmp.Or(cmp.Compare(a.Deleted, b.Deleted), strings.Compare(a.Name, b.Name))
	})
	for i := 0; s.bytes > BytesMax/2; i++ {
		s.dropped = max(s.dropped, all[i].Deleted)
		s.remove(all[i].Name)
	}
}

// shareSensors saves memory, because the devices that are deleted together are mostly of one kind.
func (s *State) shareSensors(d *Device) {
	if slices.Equal(s.sensors, d.Sensors) {
		d.Sensors = s.sensors
	}
	s.sensors = d.Sensors
}

func (s *State) put(d *Device) {
	s.remove(d.Name)
	s.byID[d.Name] = d
	s.bytes += d.bytes()
}

func (s *State) remove(id string) {
	if d := s.byID[id]; d != nil {
		s.bytes -= d.bytes()
		delete(s.byID, id)
	}
}

// Apply implements device.Component.
func (*State) Apply(device.At, []byte) ([]byte, error) {
	return nil, fmt.Errorf("deleted devices take no requests: %w", device.ErrInvalid)
}

// Query implements device.Component.
func (*State) Query(sync.Locker, []byte) ([]byte, error) {
	return nil, fmt.Errorf("deleted devices answer no queries: %w", device.ErrInvalid)
}

// Due implements device.Component.
func (*State) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (*State) Tick(device.At, int64) {}

// Empty implements device.Sparse.
func (s *State) Empty() bool { return len(s.byID) == 0 && s.dropped == 0 }

// Forget implements device.Forgetter.
func (s *State) Forget(_ device.At, id string, data bool) {
	if data {
		s.remove(id)
	}
}

// Take implements device.Taker.
func (s *State) Take(from device.Component, m *device.Move) {
	other := from.(*State)
	s.dropped = max(s.dropped, other.dropped)
	for id, d := range other.byID {
		if m.Has(id) {
			s.put(d)
		}
	}
}

type view struct {
	devices []*Device
	dropped int64
}

// View implements device.Component.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) { return view{s.All(), s.dropped}, 1 }

// Release implements device.View.
func (view) Release() {}

// Write implements device.View.
func (v view) Write(w device.Writer) error {
	slices.SortFunc(v.devices, func(a, b *Device) int { return strings.Compare(a.Name, b.Name) })
	if err := w.Section(wire.AppendUint(wire.AppendInt(nil, v.dropped), uint64(len(v.devices)))); err != nil {
		return err
	}
	return w.Records(uint32(len(v.devices)), func(b []byte, i uint32) []byte { return v.devices[i].append(b) }, func(uint32) {})
}

func (d *Device) append(b []byte) []byte {
	b = wire.AppendString(b, d.Name)
	for _, t := range [...]int64{d.Deleted, d.FirstSeen, d.LastSeen, d.Newest} {
		b = wire.AppendInt(b, t)
	}
	b = wire.AppendUint(b, uint64(len(d.Attributes)))
	for _, a := range d.Attributes {
		b = wire.AppendString(wire.AppendString(b, a.Key), a.Value)
	}
	b = wire.AppendUint(b, uint64(len(d.Sensors)))
	for _, s := range d.Sensors {
		b = wire.AppendBool(wire.AppendString(b, s.Name), s.Numeric)
	}
	return b
}

// Restore implements device.Component.
func (s *State) Restore(_ uint64, r device.Reader) error {
	var count uint32
	err := r.Section("deleted devices", func(in *wire.Reader) error {
		s.dropped = in.Int()
		count = uint32(in.Uint())
		return in.Err()
	})
	if err != nil {
		return err
	}
	return r.Records("records of deleted devices", count, func(in *wire.Reader, _ uint32) error {
		d := &Device{Name: in.String(), Deleted: in.Int(), FirstSeen: in.Int(), LastSeen: in.Int(), Newest: in.Int()}
		for range in.Count(2) {
			d.Attributes = append(d.Attributes, telemetry.Attribute{Key: in.String(), Value: in.String()})
		}
		for range in.Count(2) {
			d.Sensors = append(d.Sensors, Sensor{in.String(), in.Bool()})
		}
		s.shareSensors(d)
		s.put(d)
		return in.Err()
	})
}
