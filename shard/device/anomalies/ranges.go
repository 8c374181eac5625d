package anomalies

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Range is what a sensor can measure, on every device: a value outside of it is
// an anomaly, however often it comes.
type Range struct {
	Sensor string
	Min    float64
	Max    float64
}

// rangesMax bounds what every reading is compared with and every snapshot holds.
const rangesMax = 1024

// ranges are those of a shard, by the number of the sensor's name: the list is
// as long as the largest number needs, so that a reading costs one comparison
// where there are none.
type ranges struct {
	list []bounds
	set  int
}

type bounds struct {
	min, max float64
	set      bool
}

// outside reports whether x is out of the range of a sensor, and that range.
func (r *ranges) outside(sensor uint32, x float64) (bounds, bool) {
	if int(sensor) >= len(r.list) {
		return bounds{}, false
	}
	b := r.list[sensor]
	return b, b.set && (x < b.min || x > b.max)
}

func (r *ranges) has(sensor uint32) bool { return int(sensor) < len(r.list) && r.list[sensor].set }

func (r *ranges) put(sensor uint32, b bounds) {
	if int(sensor) >= len(r.list) {
		r.list = append(r.list, make([]bounds, int(sensor)+1-len(r.list))...)
	}
	if r.list[sensor].set {
		r.set--
	}
	if b.set {
		r.set++
	}
	r.list[sensor] = b
}

// named lists the ranges by the names of the sensors, in their order.
func (r *ranges) named(names []string) []Range {
	out := make([]Range, 0, r.set)
	for i, b := range r.list {
		if b.set {
			out = append(out, Range{Sensor: names[i], Min: b.min, Max: b.max})
		}
	}
	slices.SortFunc(out, func(a, b Range) int { return cmp.Compare(a.Sensor, b.Sensor) })
	return out
}

func (r *ranges) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(r.set))
	for i, x := range r.list {
		if x.set {
			b = wire.AppendUint(b, uint64(i))
			b = wire.AppendFloat(wire.AppendFloat(b, x.min), x.max)
		}
	}
	return b
}

// rangeSensorMax refuses numbers of sensors that no snapshot of ours holds.
const rangeSensorMax = 1 << 24

func (r *ranges) decode(w *wire.Reader) error {
	*r = ranges{}
	for range w.Count(17) {
		sensor := w.Uint()
		b := bounds{min: w.Float(), max: w.Float(), set: true}
		if sensor >= rangeSensorMax || w.Err() != nil {
			return fmt.Errorf("ranges: %w", wire.ErrShort)
		}
		r.put(uint32(sensor), b)
	}
	return nil
}

// Validate names what is wrong with a range.
func (x *Range) Validate() error {
	switch {
	case x.Sensor == "" || len(x.Sensor) > 128:
		return fmt.Errorf("%w: a sensor name must be 1 to 128 bytes", device.ErrInvalid)
	case !(x.Min < x.Max) || x.Min-x.Min != 0 || x.Max-x.Max != 0:
		return fmt.Errorf("%w: the range %v to %v of %s is empty: min and max must be numbers, with min below max", device.ErrInvalid, x.Min, x.Max, x.Sensor)
	}
	return nil
}

func (s *State) setRange(x Range, set bool) error {
	n, known := s.devices.Known(x.Sensor)
	if set {
		if err := x.Validate(); err != nil {
			return err
		}
		if s.ranges.set >= rangesMax && !(known && s.ranges.has(n)) {
			return fmt.Errorf("%w: %d sensors already have a range, clear one first", device.ErrInvalid, rangesMax)
		}
	} else if !known {
		return nil
	}
	s.ranges.put(s.devices.Number(x.Sensor), bounds{min: x.Min, max: x.Max, set: set})
	return nil
}

// MarkNames implements device.NameHolder.
func (s *State) MarkNames(used []bool) {
	for n := range used {
		used[n] = used[n] || s.ranges.has(uint32(n))
	}
}

// RenumberNames implements device.NameHolder.
func (s *State) RenumberNames(numbers []uint32) {
	old := s.ranges
	s.ranges = ranges{}
	for n, number := range numbers {
		if old.has(uint32(n)) {
			s.ranges.put(number, old.list[n])
		}
	}
}
