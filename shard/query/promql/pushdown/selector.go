package pushdown

import (
	"math"

	"github.com/prometheus/prometheus/model/labels"
)

// Selector describes the data of one selector of an expression.
type Selector struct {
	Matchers []*labels.Matcher
	Window   Window
	// Function takes the ranges of a range selector, and determines the samples that represent a rollup. The caller must
	// apply Series.Weights to count_over_time and avg_over_time.
	Function    string
	Range, Step int64 // the length of those ranges and the distance between them, in milliseconds
	// InCounterFunction is set for a plain selector in a subquery that increase, rate or irate takes.
	InCounterFunction bool
}

// segmentEnd returns the first time at or after t that is the end of a range, or directly precedes one. A range contains
// either all or none of the samples from t to then.
func (s *Selector) segmentEnd(t int64) int64 {
	w := &s.Window
	end := nextStep(w.From-1+s.Range, s.Step, t)
	if start := nextStep(w.From-1, s.Step, t); start <= w.To-s.Range {
		return min(start, end)
	}
	return end
}

// thin drops the samples that cannot be the result of a function that picks one sample of each range.
func (s *Selector) thin(samples []Sample) []Sample {
	var sign float64
	switch s.Function {
	case "max_over_time":
		sign = 1
	case "min_over_time":
		sign = -1
	case "last_over_time", "present_over_time":
	default:
		return samples
	}
	kept, end := samples[:0], int64(math.MinInt64)
	for _, x := range samples {
		if x.Time > end {
			kept, end = append(kept, x), s.segmentEnd(x.Time)
		} else if best := &kept[len(kept)-1]; sign == 0 || sign*x.Value > sign*best.Value || math.IsNaN(best.Value) {
			*best = x
		}
	}
	return kept
}
