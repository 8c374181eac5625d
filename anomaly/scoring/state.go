package scoring

import (
	"math"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// The edge agent has no store to resume from, so it saves its streams.

// Append encodes the stream.
func (s *Stream) Append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendInt(wire.AppendInt(b, s.time), s.received), uint64(s.reported))
	b = wire.AppendBool(wire.AppendBool(b, s.open), s.imported)
	for _, h := range s.sensors {
		b = appendFloats(appendFloats(wire.AppendInt(b, h.time), h.first), h.latest)
	}
	b = wire.AppendUint(b, uint64(len(s.rows)))
	for _, row := range s.rows {
		b = appendFloats(b, row)
	}
	return b
}

// ReadStream decodes a stream of the same features. Errors latch in the reader.
func (f *Features) ReadStream(in *wire.Reader) *Stream {
	s := &Stream{features: f, time: in.Int(), received: in.Int(), reported: int(in.Uint()), open: in.Bool(), imported: in.Bool()}
	for range f.Sensors {
		s.sensors = append(s.sensors, history{in.Int(), readFloats(in), readFloats(in)})
	}
	for range in.Count(1) {
		row := readFloats(in)
		if s.rows = append(s.rows, row); len(row) != len(f.list) {
			in.Fail()
		}
	}
	return s
}

func appendFloats(b []byte, values []float64) []byte {
	b = wire.AppendUint(b, uint64(len(values)))
	for _, x := range values {
		b = wire.AppendFloat(b, x)
	}
	return b
}

func readFloats(in *wire.Reader) []float64 {
	values := make([]float64, in.Count(8))
	for i := range values {
		values[i] = in.Float()
	}
	return values
}

// Rewind accepts readings of any time again, after a clock was put back. The windows stay. Call Flush first.
func (s *Stream) Rewind() {
	s.time = math.MinInt64
	for i := range s.sensors {
		s.sensors[i].time = math.MinInt64
	}
}

// Continue takes the readings of another stream of the same device, as far as both have the same sensors.
func (s *Stream) Continue(old *Stream) {
	s.time = old.time
	for i, sensor := range s.features.Sensors {
		if k, ok := old.features.index[sensor]; ok {
			s.sensors[i] = old.sensors[k]
		}
	}
	if slices.Equal(s.features.Names, old.features.Names) {
		s.rows, s.received, s.reported, s.open, s.imported = old.rows, old.received, old.reported, old.open, old.imported
	}
}

// UsesFirst reports whether a feature compares with the earliest readings of a sensor.
func (f *Features) UsesFirst() bool {
	return slices.ContainsFunc(f.needs, func(n need) bool { return n.first > 0 })
}

// First returns those readings by sensor.
func (s *Stream) First() map[string][]float64 {
	first := map[string][]float64{}
	for i := range s.sensors {
		if len(s.sensors[i].first) > 0 {
			first[s.features.Sensors[i]] = s.sensors[i].first
		}
	}
	return first
}

// SetFirst takes the result of First of another stream, for the sensors of which that has more readings.
func (s *Stream) SetFirst(first map[string][]float64) {
	for sensor, values := range first {
		if i, ok := s.features.index[sensor]; ok && len(values) > len(s.sensors[i].first) {
			s.sensors[i].first = slices.Clip(values)
		}
	}
}
