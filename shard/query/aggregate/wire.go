package aggregate

import (
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// The kinds of frames. See FORMAT.md.
const (
	frameRows byte = iota + 1
	frameColumn
	frameOutcome
)

// frameBytes is the size at which a frame of rows ends.
const frameBytes = 32 << 10

// outcome is the last frame of a shard's response.
type outcome struct {
	Refusal  string   `json:",omitempty"`
	Omitted  []string `json:",omitempty"` // one reason per device
	Missing  string   `json:",omitempty"` // one of the warnings about omitted periods
	Warnings []string `json:",omitempty"`
	Devices  int      // selected for groups
	Fields   uint64   // bit i: one of them has a value for By[i]
	More     bool     // the shard may have further rows
	Next     string   `json:",omitempty"` // the device with which they begin, if known and not that of the last row

	Assumptions []string `json:",omitempty"`
}

// omitPeriod warns that a part of the time range is missing from the result.
func (o *outcome) omitPeriod(text string) {
	o.Missing = text
	o.warn(text)
}

// warn keeps one warning more than a page shows.
func (o *outcome) warn(text string) {
	if len(o.Warnings) <= warningsMax && !slices.Contains(o.Warnings, text) {
		o.Warnings = append(o.Warnings, text)
	}
}

// rowEncoder collects frames of rows.
type rowEncoder struct {
	frames   [][]byte
	previous Position
	rows     int
}

func (e *rowEncoder) add(row *Row) {
	if n := len(e.frames); n == 0 || len(e.frames[n-1]) >= frameBytes {
		e.frames = append(e.frames, append(make([]byte, 0, min(n, 1)*frameBytes+1024), frameRows))
		e.previous = Position{}
	}
	b, owner := e.frames[len(e.frames)-1], row.Owner
	if owner == e.previous.Owner {
		owner = ""
	}
	b = wire.AppendString(wire.AppendString(b, owner), row.Sensor)
	b = wire.AppendInt(wire.AppendInt(b, row.Start-e.previous.Start), row.Time-row.Start)
	for _, v := range row.Values {
		b = wire.AppendFloat(b, v)
	}
	e.frames[len(e.frames)-1], e.previous = b, row.Position
	e.rows++
}

// rowDecoder reads frames of rows, one row at a time.
type rowDecoder struct {
	frames  [][]byte // without their kind
	in      wire.Reader
	row     Row
	sensors map[string]string
}

func newRowDecoder(q *Query, frames ...[]byte) *rowDecoder {
	return &rowDecoder{frames: frames, row: Row{Values: make([]float64, len(q.Funcs))}, sensors: map[string]string{}}
}

// next replaces d.row. It reports false at the end, or if d.in has an error.
func (d *rowDecoder) next() bool {
	in, row := &d.in, &d.row
	if in.Len() == 0 {
		if len(d.frames) == 0 || in.Err() != nil {
			return false
		}
		d.in, d.frames = *wire.NewReader(d.frames[0]), d.frames[1:]
		row.Start = 0
	}
	if owner := in.Blob(); len(owner) > 0 {
		row.Owner = string(owner)
	}
	sensor := in.Blob()
	if row.Sensor = d.sensors[string(sensor)]; row.Sensor == "" {
		row.Sensor = string(sensor)
		d.sensors[row.Sensor] = row.Sensor
	}
	row.Start += in.Int()
	row.Time = row.Start + in.Int()
	for i := range row.Values {
		row.Values[i] = in.Float()
	}
	return in.Err() == nil
}

func (c *cell) fields() ([4]*int64, [9]*float64) {
	return [...]*int64{&c.start, &c.earliest, &c.firstTime, &c.lastTime},
		[...]*float64{&c.min, &c.max, &c.sum, &c.first, &c.last, &c.increase, &c.area, &c.numberTime, &c.stateTime}
}

func encodeColumn(c *groupColumn) []byte {
	b := wire.AppendString(wire.AppendString([]byte{frameColumn}, c.group), c.sensor)
	b = wire.AppendBool(b, c.present)
	for _, cells := range [...][]cell{c.before, c.cells, c.after} {
		b = wire.AppendUint(b, uint64(len(cells)))
		for i := range cells {
			b = cells[i].append(b)
		}
	}
	return b
}

func (c *cell) append(b []byte) []byte {
	times, numbers := c.fields()
	for _, t := range times {
		b = wire.AppendInt(b, *t)
	}
	for _, v := range numbers {
		b = wire.AppendFloat(b, *v)
	}
	b = wire.AppendBool(wire.AppendUint(b, c.count), c.interpolated)
	if c.lists == nil {
		return append(b, 0, 0)
	}
	for _, list := range [...][]float64{c.lists.matched, c.lists.values} {
		b = slices.Grow(wire.AppendUint(b, uint64(len(list))), 8*len(list))
		for _, v := range list {
			b = wire.AppendFloat(b, v)
		}
	}
	return b
}

func decodeColumn(frame []byte) (*groupColumn, error) {
	const cellBytesMin = 80
	in := wire.NewReader(frame)
	c := &groupColumn{group: in.String(), column: column{sensor: in.String()}, present: in.Bool()}
	for _, cells := range [...]*[]cell{&c.before, &c.cells, &c.after} {
		*cells = make([]cell, in.Count(cellBytesMin))
		for i := range *cells {
			(*cells)[i].read(in)
		}
	}
	return c, in.Err()
}

func (c *cell) read(in *wire.Reader) {
	times, numbers := c.fields()
	for _, t := range times {
		*t = in.Int()
	}
	for _, v := range numbers {
		*v = in.Float()
	}
	c.count, c.interpolated = in.Uint(), in.Bool()
	if matched, values := readFloats(in), readFloats(in); len(matched)+len(values) > 0 {
		c.lists = &cellLists{matched, values}
	}
}

func readFloats(in *wire.Reader) []float64 {
	list := make([]float64, in.Count(8))
	for i := range list {
		list[i] = in.Float()
	}
	return list
}
