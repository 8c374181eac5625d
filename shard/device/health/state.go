package health

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/attributes"
)

// Kind is the number of the component.
const Kind device.Kind = 20

// State has the trends of a shard's devices, and which rules hold for them.
type State struct {
	devices    *device.Registry
	attributes *attributes.State
	anomalies  *anomalies.State
	trends     [parts]trends
	raised     map[uint32][]raised // by device
	counts     map[string]int      // of raised, by rule
	meanings   []meaning           // of the names of the registry, as far as they were needed
}

// New returns the component before the first sample.
func New(devices *device.Registry, attributes *attributes.State, anomalies *anomalies.State) *State {
	return &State{devices: devices, attributes: attributes, anomalies: anomalies, raised: map[uint32][]raised{}, counts: map[string]int{}}
}

// Sample takes the first reading of a series in a period. The registry still has the one before.
func (s *State) Sample(at device.At, n uint32, time int64, x float64) {
	series := s.devices.Series.Peek(n)
	if m := s.meaningOf(series.Sensor); m.rank != 0 && !replaysWithoutHealth(at.Level) {
		s.sample(series.Device, Part(m.part), int(m.rank), series.Sensor, time, x)
	}
}

// SampleAttribute does the same for an attribute.
func (s *State) SampleAttribute(at device.At, dev, key uint32, time int64, value string) {
	if m := s.meaningOf(key); m.rank != 0 && !replaysWithoutHealth(at.Level) {
		if x, ok := number(value); ok {
			s.sample(dev, Part(m.part), ofAttribute+int(m.rank), key, time, x)
		}
	}
}

func (s *State) sample(dev uint32, p Part, rank int, name uint32, time int64, x float64) {
	was, t := s.sourceOf(dev, p), s.trends[p].of(dev)
	if rank > was.rank || rank == was.rank && name != was.name {
		return // something else measures this part
	}
	if rank < was.rank || !was.known || p == Battery && t.refilled(was.value, x) {
		t = trend{}
	}
	t.add(float64(device.Period(time)-device.Period(was.time)), min(max(x, -valueMost), valueMost))
	s.trends[p].set(dev, t)
}

// Gauge is how a part of a device is.
type Gauge struct {
	Sensor   string // or attribute
	Time     int64  // of the latest reading, microseconds
	Value    float64
	HasTrend bool
	Trend    float64 // change in a day; 0 if noise may explain it
}

// Days is how long it takes until the gauge reads 0; false if it does not fall.
func (g *Gauge) Days() (float64, bool) {
	if g.Trend >= 0 {
		return 0, false
	}
	return min(max(g.Value, 0)/-g.Trend, valueMost), true
}

// Gauge is that of a device; false if it has no such sensor.
func (s *State) Gauge(dev uint32, p Part) (g Gauge, ok bool) {
	from, t := s.sourceOf(dev, p), s.trends[p].of(dev)
	if !from.known {
		return g, false
	}
	g = Gauge{Sensor: s.devices.Name(from.name), Time: from.time, Value: from.value}
	g.Trend, g.HasTrend = t.perDay()
	return g, true
}

// Forget implements device.Forgetter.
func (s *State) Forget(at device.At, id string, _ bool) {
	dev, ok := s.devices.Find(id)
	if !ok {
		return
	}
	s.Mute(at, dev)
	for p := range s.trends {
		if s.trends[p].of(dev) != (trend{}) {
			s.trends[p].set(dev, trend{})
		}
	}
}

// Empty implements device.Sparse.
func (s *State) Empty() bool {
	return len(s.raised) == 0 && s.trends[Battery].chunks.Len()+s.trends[Signal].chunks.Len() == 0
}

// Due implements device.Component: a Watch looks, without holding up the shard.
func (s *State) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (s *State) Tick(device.At, int64) {}

// View implements device.Component.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) {
	v := &view{s: s, raised: maps.Clone(s.raised)}
	for p := range s.trends {
		v.trends[p] = s.trends[p].chunks.View()
	}
	return v, 1
}

type view struct {
	s      *State
	raised map[uint32][]raised // whose lists are replaced, never changed
	trends [parts]device.ColumnView[*[chunkTrends]trend]
}

// Release implements device.View.
func (v *view) Release() {
	for p := range v.s.trends {
		v.s.trends[p].chunks.Release()
	}
}

func (t *trend) fields() [6]*float32 {
	return [...]*float32{&t.weight, &t.age, &t.mean, &t.tt, &t.tv, &t.vv}
}

// Write implements device.View.
func (v *view) Write(w device.Writer) error {
	b := wire.AppendUint(wire.AppendUint(nil, uint64(v.trends[Battery].Len())), uint64(v.trends[Signal].Len()))
	for _, dev := range slices.Sorted(maps.Keys(v.raised)) {
		for _, x := range v.raised[dev] {
			b = wire.AppendUint(wire.AppendString(wire.AppendUint(b, uint64(dev)), x.rule), x.alert)
		}
	}
	err := w.Section(b)
	for p := 0; p < len(v.trends) && err == nil; p++ {
		err = w.Records(v.trends[p].Len(), func(b []byte, i uint32) []byte {
			chunk := *v.trends[p].At(i)
			b = wire.AppendBool(b, chunk != nil)
			for k := 0; chunk != nil && k < chunkTrends; k++ {
				for _, f := range chunk[k].fields() {
					b = binary.LittleEndian.AppendUint32(b, math.Float32bits(*f))
				}
			}
			return b
		}, v.trends[p].Pass)
	}
	return err
}

// Restore implements device.Component.
func (s *State) Restore(_ uint64, r device.Reader) error {
	var chunks [parts]uint64
	err := r.Section("matching rules", func(in *wire.Reader) error {
		chunks = [...]uint64{in.Uint(), in.Uint()}
		for in.Err() == nil && in.Len() > 0 {
			dev, x := in.Uint(), raised{in.String(), in.Uint()}
			if dev >= uint64(s.devices.Devices.Len()) {
				return fmt.Errorf("rule %q matches device number %d: %w", x.rule, dev, wire.ErrShort)
			}
			s.note(uint32(dev), x)
		}
		return nil
	})
	for p := 0; p < len(chunks) && err == nil; p++ {
		err = r.BorrowedRecords("trends", uint32(min(chunks[p], uint64(device.None))), s.trends[p].read)
	}
	return err
}

func (c *trends) read(in *wire.Reader, _ uint32) error {
	i := c.chunks.Add()
	if !in.Bool() {
		return nil
	}
	chunk := new([chunkTrends]trend)
	for k := range chunk {
		for _, f := range chunk[k].fields() {
			b := in.Bytes(4)
			if in.Err() != nil {
				return in.Err()
			}
			if *f = math.Float32frombits(binary.LittleEndian.Uint32(b)); *f-*f != 0 {
				return fmt.Errorf("a trend is not finite: %w", wire.ErrShort)
			}
		}
	}
	*c.chunks.At(i) = chunk
	return nil
}

// Take implements device.Taker.
func (s *State) Take(from device.Component, m *device.Move) {
	other := from.(*State)
	for _, dev := range m.Devices {
		for p := range s.trends {
			if t := other.trends[p].of(dev.From); t != (trend{}) {
				s.trends[p].set(dev.To, t)
			}
		}
		for _, x := range other.raised[dev.From] {
			s.note(dev.To, raised{x.rule, m.Anomaly(x.alert)})
		}
	}
}
