package scan

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// flagMainlyRollups follows the two bits of appendFlags.
const flagMainlyRollups = 4

// AppendOptions encodes a request without its Devices and Buckets.
func (r *Request) AppendOptions(b []byte) []byte {
	for _, list := range [][]string{r.Sensors.Names, r.Sensors.Prefixes} {
		b = wire.AppendUint(b, uint64(len(list)))
		for _, s := range list {
			b = wire.AppendString(b, s)
		}
	}
	b = wire.AppendInt(wire.AppendInt(b, r.From), r.To)
	b = appendFlags(wire.AppendBool(append(b, byte(r.Include)), r.Details), r.Rollups, r.Pieces)
	if r.MainlyRollups {
		b[len(b)-1] |= flagMainlyRollups
	}
	return wire.AppendUint(b, uint64(r.Memory))
}

// ReadOptions is the inverse of AppendOptions.
func (r *Request) ReadOptions(in *wire.Reader) {
	for _, list := range []*[]string{&r.Sensors.Names, &r.Sensors.Prefixes} {
		for range in.Count(1) {
			*list = append(*list, in.String())
		}
	}
	r.From, r.To = in.Int(), in.Int()
	r.Include = telemetry.Quality(in.Byte())
	r.Details = in.Bool()
	flags := in.Byte()
	r.Rollups = flags&1 != 0
	r.Pieces = flags&2 != 0
	r.MainlyRollups = flags&flagMainlyRollups != 0
	r.Memory = int(in.Uint())
}

// Append encodes a slice for another node. See FORMAT.md.
func (s *Slice) Append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(s.Device))
	b = wire.AppendUint(b, uint64(len(s.Series)))
	for i := range s.Series {
		series := &s.Series[i]
		b = series.append(wire.AppendString(b, series.Name))
		b = wire.AppendUint(b, uint64(len(series.Summaries)))
		for j := range series.Summaries {
			b = series.Summaries[j].append(b)
		}
	}
	return b
}

// Read decodes a slice of a request, and reuses the memory of s.
func (s *Slice) Read(in *wire.Reader, r *Request) {
	s.Device = int(in.Uint())
	s.Series = resize(s.Series, in.Count(3))
	for i := range s.Series {
		series := &s.Series[i]
		if name := in.Blob(); string(name) != series.Name {
			series.Name = string(name)
		}
		series.read(in, r)
		series.Summaries = resize(series.Summaries, in.Count(40))
		for j := range series.Summaries {
			series.Summaries[j].read(in)
		}
	}
}

func resize[T any](list []T, n int) []T { return slices.Grow(list[:0], n)[:n] }

func (c *Columns) append(b []byte) []byte {
	le := binary.LittleEndian
	b = wire.AppendUint(b, uint64(len(c.Times)))
	for i, t := range c.Times {
		b = le.AppendUint64(le.AppendUint64(b, uint64(t)), math.Float64bits(c.Values[i]))
	}
	for _, t := range c.Received {
		b = le.AppendUint64(b, uint64(t))
	}
	for i, score := range c.Scores {
		b = append(le.AppendUint32(b, math.Float32bits(score)), byte(c.Qualities[i]))
	}
	return b
}

func (c *Columns) read(in *wire.Reader, r *Request) {
	le, n := binary.LittleEndian, in.Count(16)
	c.reset()
	for b := in.Bytes(16 * n); len(b) >= 16; b = b[16:] {
		c.Times = append(c.Times, int64(le.Uint64(b)))
		c.Values = append(c.Values, math.Float64frombits(le.Uint64(b[8:])))
	}
	if r.NeedsReceived() {
		for b := in.Bytes(8 * n); len(b) >= 8; b = b[8:] {
			c.Received = append(c.Received, int64(le.Uint64(b)))
		}
	}
	if r.Details {
		for b := in.Bytes(5 * n); len(b) >= 5; b = b[5:] {
			c.Scores = append(c.Scores, math.Float32frombits(le.Uint32(b)))
			c.Qualities = append(c.Qualities, telemetry.Quality(b[4]))
		}
	}
}

func (s *Summary) append(b []byte) []byte {
	for _, v := range [...]float64{s.Min, s.Max, s.Sum, s.First, s.Last} {
		b = wire.AppendFloat(b, v)
	}
	b = wire.AppendUint(wire.AppendUint(b, s.Count), s.Coverage)
	b = wire.AppendInt(wire.AppendInt(b, s.FirstTime), s.LastTime)
	b = appendFlags(wire.AppendBool(b, s.Rollup), s.NoFirst, s.Detail != nil)
	if s.Detail != nil {
		b = s.Detail.append(b)
	}
	return b
}

func (s *Summary) read(in *wire.Reader) {
	*s = Summary{
		Min: in.Float(), Max: in.Float(), Sum: in.Float(), First: in.Float(), Last: in.Float(),
		Count: in.Uint(), Coverage: in.Uint(),
		FirstTime: in.Int(), LastTime: in.Int(),
		Rollup: in.Bool(),
	}
	var detailed bool
	s.NoFirst, detailed = readFlags(in)
	if detailed {
		s.Detail = readDetail(in)
	}
}

// AddSlice adds the readings and rollups of a slice as those of a device.
func (r *Rows) AddSlice(device int, s *Slice) {
	for i := range s.Series {
		series := &s.Series[i]
		name := r.Name(series.Name)
		if name == Unselected {
			continue
		}
		r.AddRange(device, name, &series.Columns, 0, len(series.Times))
		for j := range series.Summaries {
			r.AddSummary(device, name, &series.Summaries[j])
		}
	}
}

// Start returns the earliest time of a slice, counting a rollup from the start of its hour.
func (s *Slice) Start() int64 {
	start := int64(math.MaxInt64)
	for i := range s.Series {
		if times := s.Series[i].Times; len(times) > 0 {
			start = min(start, times[0])
		}
		if summaries := s.Series[i].Summaries; len(summaries) > 0 {
			start = min(start, summaries[0].start())
		}
	}
	return start
}
