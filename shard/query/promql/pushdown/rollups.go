package pushdown

import (
	"errors"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
)

var errApproximate = errors.New("some readings have expired, so hourly rollups were used: the result for that period can be approximate or have gaps")

// firstTime returns the earliest time that a reading of a rollup can have.
func firstTime(r *scan.Summary) int64 {
	if r.NoFirst && r.Count > 1 {
		return store.HourOf(r.LastTime)
	}
	return r.FirstTime
}

// addRollup represents an expired hour by its first and last reading, and by the samples between them that the selector's
// function needs. It reports whether the function has the same result as for the expired readings.
func (s *Series) addRollup(sel *Selector, r *scan.Summary) (exact bool) {
	first, last := Millis(firstTime(r)), Millis(r.LastTime)
	unknown, sum := float64(r.Count)-1, r.Sum-r.Last // of the readings whose times are unknown
	if !r.NoFirst && r.Count > 1 {
		s.addRolled(first, r.First)
		unknown, sum = unknown-1, sum-r.First
	}
	exact = unknown <= 0
	if middle := first + (last-first)/2; !exact && last-first > 2 {
		exact = sel.Range > 0 && sel.segmentEnd(first) >= last
		switch sel.Function {
		case "max_over_time":
			s.addRolled(middle, r.Max)
		case "min_over_time":
			s.addRolled(middle, r.Min)
		case "sum_over_time", "avg_over_time", "count_over_time":
			s.addRolled(middle, sum)
			s.Weights = append(s.Weights, Sample{middle, unknown})
		case "last_over_time", "present_over_time":
		case "increase", "rate", "resets":
			s.addCounter(r, first, middle)
			exact = false // a rollup can hide resets, and the extrapolation depends on the number of samples
		default:
			exact = false
		}
	}
	s.addRolled(last, r.Last)
	return exact
}

// addCounter adds the extremes of an hour in which a counter was reset.
func (s *Series) addCounter(r *scan.Summary, first, middle int64) {
	switch {
	case r.Max > r.Last:
		s.addRolled(middle, r.Max)
		s.addRolled(middle+1, r.Min)
	case r.NoFirst:
		s.addRolled(first, r.Min)
	case r.Min < r.First:
		s.addRolled(middle, r.Min)
	}
}

func (s *Series) addRolled(t int64, v float64) {
	b := s.builder
	if from, to := b.window.recent(); from <= micros(t) && micros(t) < to {
		b.rolled = append(b.rolled, Sample{t, v})
	}
}
