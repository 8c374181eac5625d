package lifecycle

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

// Kind is the number of the component.
const Kind device.Kind = 19

// Stage is the state of a device's life. The numbers are part of the formats.
type Stage byte

// The stages.
const (
	Made      Stage = 0
	Active    Stage = 1
	Suspended Stage = 2
	Retired   Stage = 3
)

func (s Stage) String() string { return filter.States[s] }

// ParseStage reads one that an operator may set.
func ParseStage(name string) (Stage, error) {
	if i := slices.Index(filter.States, name); i > int(Made) {
		return Stage(i), nil
	}
	return 0, fmt.Errorf("%w: cannot set state %.40q: use %s; to create a device, give it credentials or attributes", device.ErrInvalid, name, strings.Join(filter.States[Active:], ", "))
}

// Record is what an operator has decided of a device.
type Record struct {
	Device string
	Stage  Stage // Suspended or Retired
	Since  int64 // microseconds
	Reason string
}

// Devices are those of the shard.
type Devices interface {
	Known(id string) bool
	// Entered is called when a device has been given a stage, and says whether that has changed anything beside the records.
	Entered(at device.At, id string, stage Stage) (changed bool)
	// Connection is where the client with the id of a device is connected, "" if it is away.
	Connection(id string) (node string, epoch uint64)
}

// State has the devices of a shard that are out of service.
type State struct {
	devices Devices
	records device.Column[Record] // the first len(places) are in use
	places  map[string]uint32
}

// New returns the component with all devices in service.
func New(devices Devices) *State { return &State{devices: devices, places: map[string]uint32{}} }

// Of is the record of a device that is out of service, nil of any other. It must not be changed.
func (s *State) Of(id string) *Record {
	if i, ok := s.places[id]; ok {
		return s.records.Peek(i)
	}
	return nil
}

// Barred reports whether a device is out of service.
func (s *State) Barred(id string) bool { return s.Of(id) != nil }

func (s *State) put(r Record) {
	i, ok := s.places[r.Device]
	if !ok {
		if i = uint32(len(s.places)); i == s.records.Len() {
			s.records.Add()
		}
		s.places[r.Device] = i
	}
	*s.records.At(i) = r
}

// Forget implements device.Forgetter.
func (s *State) Forget(_ device.At, id string, _ bool) {
	i, ok := s.places[id]
	if !ok {
		return
	}
	last := uint32(len(s.places) - 1)
	moved := *s.records.Peek(last)
	*s.records.At(i), s.places[moved.Device] = moved, i
	s.records.Clear(last)
	delete(s.places, id)
}

// Query implements device.Component. States are told with their devices.
func (s *State) Query(sync.Locker, []byte) ([]byte, error) {
	return nil, format.Unknown("lifecycle query")
}

// Empty implements device.Sparse.
func (s *State) Empty() bool { return len(s.places) == 0 }

// Due implements device.Component.
func (s *State) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (s *State) Tick(device.At, int64) {}

// View implements device.Component.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) {
	return &view{s, s.records.View(), uint32(len(s.places))}, 1
}

type view struct {
	s       *State
	records device.ColumnView[Record]
	n       uint32
}

// Release implements device.View.
func (v *view) Release() { v.s.records.Release() }

// Write implements device.View.
func (v *view) Write(w device.Writer) error {
	if err := w.Section(wire.AppendUint(nil, uint64(v.n))); err != nil {
		return err
	}
	return w.Records(v.n, func(b []byte, i uint32) []byte {
		r := v.records.At(i)
		b = append(wire.AppendString(b, r.Device), byte(r.Stage))
		return wire.AppendString(wire.AppendInt(b, r.Since), r.Reason)
	}, v.records.Pass)
}

// Restore implements device.Component.
func (s *State) Restore(_ uint64, r device.Reader) error {
	var n uint64
	if err := r.Section("number of states", func(in *wire.Reader) error { n = in.Uint(); return nil }); err != nil {
		return err
	}
	reason := ""
	return r.Records("states", uint32(min(n, uint64(device.None))), func(in *wire.Reader, _ uint32) error {
		x := Record{Device: in.String(), Stage: Stage(in.Byte()), Since: in.Int(), Reason: in.String()}
		if x.Stage != Suspended && x.Stage != Retired {
			return fmt.Errorf("device %q has stage %d: %w", x.Device, x.Stage, wire.ErrShort)
		}
		if x.Reason == reason { // devices of one change share it
			x.Reason = reason
		}
		reason = x.Reason
		s.put(x)
		return nil
	})
}

// Take implements device.Taker.
func (s *State) Take(from device.Component, m *device.Move) {
	other := from.(*State)
	for i := range uint32(len(other.places)) {
		if r := other.records.Peek(i); m.Has(r.Device) {
			s.put(*r)
		}
	}
}
