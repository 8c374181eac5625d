package scan

import (
	"cmp"
	"math"
	"slices"
)

func (c *Columns) reset() {
	*c = Columns{c.Times[:0], c.Values[:0], c.Received[:0], c.Scores[:0], c.Qualities[:0]}
}

func (c *Columns) grow(r *Request, n int) {
	c.Times = slices.Grow(c.Times, n)
	c.Values = slices.Grow(c.Values, n)
	if r.NeedsReceived() {
		c.Received = slices.Grow(c.Received, n)
	}
	if r.Details {
		c.Scores = slices.Grow(c.Scores, n)
		c.Qualities = slices.Grow(c.Qualities, n)
	}
}

func (c *Columns) appendRange(r *Request, from *Columns, lo, hi int) {
	c.Times = append(c.Times, from.Times[lo:hi]...)
	c.Values = append(c.Values, from.Values[lo:hi]...)
	if r.NeedsReceived() {
		c.Received = append(c.Received, from.Received[lo:hi]...)
	}
	if r.Details {
		c.Scores = append(c.Scores, from.Scores[lo:hi]...)
		c.Qualities = append(c.Qualities, from.Qualities[lo:hi]...)
	}
}

// Within narrows the readings [lo, hi), which ascend by time, to those in [from, to).
func (c *Columns) Within(lo, hi int, from, to int64) (int, int) {
	if lo < hi && c.Times[lo] < from {
		n, _ := slices.BinarySearch(c.Times[lo:hi], from)
		lo += n
	}
	if lo < hi && c.Times[hi-1] >= to {
		n, _ := slices.BinarySearch(c.Times[lo:hi], to)
		hi = lo + n
	}
	return lo, hi
}

// DeleteFunc removes the readings at the positions for which drop returns true.
func (c *Columns) DeleteFunc(drop func(i int) bool) {
	var kept []int32
	for i := range c.Times {
		if !drop(i) {
			kept = append(kept, int32(i))
		}
	}
	c.pick(c, kept)
}

// pick replaces the readings by those at some positions of other columns.
func (c *Columns) pick(from *Columns, positions []int32) {
	*c = Columns{
		pick(c.Times, from.Times, positions),
		pick(c.Values, from.Values, positions),
		pick(c.Received, from.Received, positions),
		pick(c.Scores, from.Scores, positions),
		pick(c.Qualities, from.Qualities, positions),
	}
}

func pick[T any](dst, from []T, positions []int32) []T {
	dst = dst[:0]
	for i := 0; i < len(positions) && len(from) > 0; i++ {
		dst = append(dst, from[positions[i]])
	}
	return dst
}

// sorter orders columns, and keeps its memory between calls.
type sorter struct {
	positions []int32
	spare     Columns
}

// sort orders readings by time and keeps the first of equal ones. Those with the same time stay in their order.
func (s *sorter) sort(c *Columns) {
	if strictlyAscending(c.Times) {
		return
	}
	s.positions = s.positions[:0]
	for i := range c.Times {
		s.positions = append(s.positions, int32(i))
	}
	compare := func(a, b int32) int {
		if order := cmp.Compare(c.Times[a], c.Times[b]); order != 0 {
			return order
		}
		return cmp.Compare(math.Float64bits(c.Values[a]), math.Float64bits(c.Values[b]))
	}
	slices.SortFunc(s.positions, func(a, b int32) int { return cmp.Or(compare(a, b), cmp.Compare(a, b)) })
	distinct := slices.CompactFunc(s.positions, func(a, b int32) bool { return compare(a, b) == 0 })
	for lo, hi := 0, 1; lo < len(distinct); lo, hi = hi, hi+1 {
		for hi < len(distinct) && c.Times[distinct[hi]] == c.Times[distinct[lo]] {
			hi++
		}
		if hi > lo+1 {
			slices.Sort(distinct[lo:hi])
		}
	}
	s.spare.pick(c, distinct)
	*c, s.spare = s.spare, *c
}

func strictlyAscending(times []int64) bool {
	for i := 1; i < len(times); i++ {
		if times[i-1] >= times[i] {
			return false
		}
	}
	return true
}

// Filter returns the readings whose values pass. It copies them only if some do not.
func (c *Columns) Filter(r *Request, keep func(float64) bool) (out Columns) {
	start := 0
	for i, value := range c.Values {
		if !keep(value) {
			out.appendRange(r, c, start, i)
			start = i + 1
		}
	}
	if start == 0 {
		return *c
	}
	out.appendRange(r, c, start, len(c.Values))
	return out
}
