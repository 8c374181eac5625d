package interpret

import (
	"math"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/sensor"
)

// increaseSteps is the resolution of an Increase: its window begins at most this fraction of its length too early.
const increaseSteps = 48

// Increase is the growth of a counter in a window that ends with its latest reading. Its memory does not depend on the number
// of readings. It is replicated state; FORMAT.md has the bytes.
type Increase struct {
	counter Counter
	totals  []Point // the settled growth up to some times, from the one before the window to the latest
	latest  Point
	count   uint64 // of readings
}

// Add takes the latest valid reading. It ignores a repeated or older one. The window starts over if the declared type changes.
func (w *Increase) Add(d *sensor.Declaration, length int64, reading Point) (added bool) {
	if w.count == 0 || w.counter.kind != kindOf(d) || w.counter.daily != (d.ResetAt != "") {
		*w = Increase{totals: []Point{{Time: math.MinInt64 / 2}}}
		w.counter.Reset(d)
	} else if reading.Time < w.latest.Time || reading == w.latest {
		return false
	}
	w.latest = reading
	w.count++
	w.counter.declared = d
	w.counter.Credit = func(_, to int64, growth float64) { w.settle(to, growth, length) }
	w.counter.Add(reading.Time, reading.Value)
	w.counter.Credit = nil
	for len(w.totals) > 1 && w.totals[1].Time <= reading.Time-length {
		w.totals = w.totals[1:]
	}
	return true
}

func (w *Increase) settle(time int64, growth float64, length int64) {
	if growth == 0 {
		return
	}
	n := len(w.totals)
	total := Point{time, w.totals[n-1].Value + growth}
	if n >= 2 && time-w.totals[n-2].Time <= length/increaseSteps {
		n--
	}
	w.totals = append(w.totals[:n], total)
}

// Latest returns the time of the latest reading.
func (w *Increase) Latest() int64 { return w.latest.Time }

// Includes reports whether the growth depends on a reading whose time is selected, as far as the window remembers times.
func (w *Increase) Includes(selects func(time int64) bool) bool {
	return selects(w.latest.Time) || slices.ContainsFunc(w.totals, func(p Point) bool { return selects(p.Time) }) ||
		slices.ContainsFunc(w.counter.doubtful, func(p plateau) bool { return selects(p.first) })
}

// Known reports whether there is a growth: a counter needs two readings.
func (w *Increase) Known() bool {
	return w.count > 1 || w.count == 1 && w.counter.kind == sensor.Amount
}

// Value returns the growth as a query would give it now, except that a single reading which more than doubles the counter waits
// for the next one.
func (w *Increase) Value(length int64) float64 {
	growth := w.totals[len(w.totals)-1].Value - w.totals[0].Value
	if !w.counter.Undecided() {
		return growth
	}
	var buffer [doubtfulMax + 1]plateau
	c := w.counter
	c.doubtful = append(buffer[:0], c.doubtful...)
	previous, n := c.level, len(c.doubtful)
	if n > 1 {
		previous = max(previous, c.doubtful[n-2].value)
	}
	if last := c.doubtful[n-1]; last.first == last.last && previous > 0 && last.value > spikeFactor*previous {
		c.doubtful = c.doubtful[:n-1]
	}
	c.Credit = func(_, to int64, step float64) {
		if to > w.latest.Time-length {
			growth += step
		}
	}
	c.Finish()
	return growth
}

// Clone returns a copy that shares no memory. The Increase may be nil.
func (w *Increase) Clone() *Increase {
	if w == nil {
		return nil
	}
	c := *w
	c.totals = slices.Clone(w.totals)
	c.counter.doubtful = slices.Clone(w.counter.doubtful)
	return &c
}

func (w *Increase) fields() ([]*int64, []*float64) {
	c := &w.counter
	return []*int64{&w.latest.Time, &c.time, &c.riseTime, &c.newest, &c.nextReset, &c.dueReset},
		[]*float64{&w.latest.Value, &c.level, &c.rise, &c.beforeReset, &c.paceBefore}
}

// Append encodes the Increase.
func (w *Increase) Append(b []byte) []byte {
	b = wire.AppendString(b, string(w.counter.kind))
	b = wire.AppendBool(b, w.counter.daily)
	b = wire.AppendBool(b, w.counter.known)
	b = wire.AppendUint(b, w.count)
	times, values := w.fields()
	for _, t := range times {
		b = wire.AppendInt(b, *t)
	}
	for _, v := range values {
		b = wire.AppendFloat(b, *v)
	}
	b = wire.AppendUint(b, uint64(len(w.counter.doubtful)))
	for _, p := range w.counter.doubtful {
		b = wire.AppendInt(wire.AppendInt(b, p.first), p.last)
		b = wire.AppendFloat(b, p.value)
	}
	b = wire.AppendUint(b, uint64(len(w.totals)))
	for _, p := range w.totals {
		b = wire.AppendFloat(wire.AppendInt(b, p.Time), p.Value)
	}
	return b
}

// ReadIncrease is the inverse of Append. Errors latch in the reader.
func ReadIncrease(in *wire.Reader) *Increase {
	w := &Increase{}
	w.counter.declared = &undeclared // until the next Add
	w.counter.kind = sensor.Type(in.String())
	w.counter.daily = in.Bool()
	w.counter.known = in.Bool()
	w.count = in.Uint()
	times, values := w.fields()
	for _, t := range times {
		*t = in.Int()
	}
	for _, v := range values {
		*v = in.Float()
	}
	for range in.Count(10) {
		w.counter.doubtful = append(w.counter.doubtful, plateau{in.Int(), in.Int(), in.Float()})
	}
	for range in.Count(9) {
		w.totals = append(w.totals, Point{in.Int(), in.Float()})
	}
	if w.count > 0 && len(w.totals) == 0 || len(w.counter.doubtful) > doubtfulMax {
		in.Fail()
	}
	return w
}
