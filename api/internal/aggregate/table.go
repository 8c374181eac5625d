package aggregate

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/store"
)

// cell accumulates one bucket of one sensor. Times are in microseconds, summed over devices.
type cell struct {
	store.Bucket
	earliest   int64 // a time on the UTC day of the first reading
	increase   float64
	area       float64   // integral of the value over numberTime
	numberTime float64   // time with a known number
	stateTime  float64   // time with a known number or text
	matched    []float64 // by index of the Func: time in its state
	values     []float64 // only for percentiles
}

func (c *cell) merge(other *cell) {
	c.Merge(&other.Bucket)
	c.earliest = min(c.earliest, other.earliest)
	c.increase += other.increase
	c.area += other.area
	c.numberTime += other.numberTime
	c.stateTime += other.stateTime
	for i, t := range other.matched {
		c.matched[i] += t
	}
	c.values = append(c.values, other.values...)
}

// results evaluates the aggregates. NaN stands for a missing value.
func (c *cell) results(funcs []Func) []float64 {
	slices.Sort(c.values)
	out := make([]float64, len(funcs))
	for i := range funcs {
		switch f := &funcs[i]; {
		case f.kind <= kindFirst:
			out[i] = f.Of(&c.Bucket)
		case f.kind == kindTWA:
			out[i] = c.area / c.numberTime
		case f.kind == kindShare && c.stateTime > 0:
			out[i] = c.matched[i] / c.stateTime
		case f.kind == kindDuration && c.earliest != math.MaxInt64:
			out[i] = c.matched[i] / 1e6
		case f.kind == kindIncrease && c.Count > 0:
			out[i] = c.increase
		case f.kind == kindPercentile && c.Count > 0:
			out[i] = percentile(c.values, f.percent)
		default:
			out[i] = math.NaN()
		}
	}
	return out
}

// percentile interpolates between the two nearest ranks, like percentile_cont in SQL.
func percentile(sorted []float64, percent float64) float64 {
	rank, fraction := math.Modf(percent * float64(len(sorted)-1) / 100)
	lo := sorted[int(rank)]
	if fraction == 0 || sorted[int(rank)+1] == lo {
		return lo
	}
	return lo*(1-fraction) + sorted[int(rank)+1]*fraction
}

type cellKey struct {
	start  int64
	sensor string
}

func (k cellKey) compare(other cellKey) int {
	return cmp.Or(cmp.Compare(k.start, other.start), cmp.Compare(k.sensor, other.sensor))
}

// table holds the buckets of a device or a group.
type table struct {
	memory   account
	cells    map[cellKey]*cell
	before   map[string]int64 // by sensor: time of the last reading before the range
	states   int              // length of cell.matched
	readings int              // streamed into it
}

func (e *Evaluator) newTable() *table {
	t := &table{memory: e.memory, cells: map[cellKey]*cell{}, before: map[string]int64{}}
	if e.needs(kindDuration, kindShare) {
		t.states = len(e.Funcs)
	}
	return t
}

func (t *table) size() int { return len(t.cells) + t.readings/readingsPerBucket }

func (t *table) bytesPerCell() int64 { return int64(cellBytes + valueBytes*t.states) }

// cell finds or adds a bucket.
func (t *table) cell(ctx context.Context, key cellKey) (*cell, error) {
	c := t.cells[key]
	if c == nil {
		if len(t.cells) == BucketsMax {
			return nil, errBuckets()
		}
		if err := t.memory.add(ctx, t.bytesPerCell()); err != nil {
			return nil, err
		}
		c = &cell{earliest: math.MaxInt64, matched: make([]float64, t.states)}
		t.cells[key] = c
	}
	return c, nil
}

// merge consumes another table.
func (t *table) merge(other *table) error {
	for sensor, at := range other.before {
		if known, ok := t.before[sensor]; !ok || at > known {
			t.before[sensor] = at
		}
	}
	for key, from := range other.cells {
		if c := t.cells[key]; c != nil {
			c.merge(from)
			t.memory.free(t.bytesPerCell())
		} else {
			t.cells[key] = from
		}
	}
	if len(t.cells) > BucketsMax {
		return errBuckets()
	}
	return nil
}
