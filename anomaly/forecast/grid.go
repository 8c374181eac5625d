package forecast

import (
	"math"
	"time"
)

// shortGap is the number of missing steps that are interpolated and still count as history.
const shortGap = 3

// grid is a history at equal steps.
type grid struct {
	step    time.Duration
	end     int64 // time of the last value
	means   bool  // see Forecast.Means
	centre  int64 // from the time of a value to the middle of the readings that it summarizes
	buckets []Bucket
	latest  Reading

	values []float64 // NaN in gaps, but not at either end
}

// setValues takes one value from each bucket.
func (g *grid) setValues(value func(*Bucket) float64) {
	if len(g.buckets) == 0 {
		return
	}
	first, step := g.buckets[0].Start, g.step.Microseconds()
	g.end = g.buckets[len(g.buckets)-1].Start
	g.values = make([]float64, (g.end-first)/step+1)
	for i := range g.values {
		g.values[i] = math.NaN()
	}
	for i := range g.buckets {
		g.values[(g.buckets[i].Start-first)/step] = value(&g.buckets[i])
	}
}

// observed returns the values without gaps, and their positions.
func (g *grid) observed() (values []float64, at []int) {
	values, at = make([]float64, 0, len(g.buckets)), make([]int, 0, len(g.buckets))
	for i, v := range g.values {
		if !math.IsNaN(v) {
			values, at = append(values, v), append(at, i)
		}
	}
	return values, at
}

// covered counts the steps outside long gaps.
func (g *grid) covered() (n int) {
	_, at := g.observed()
	for k, i := range at {
		if n++; k > 0 && i-at[k-1] <= shortGap+1 {
			n += i - at[k-1] - 1
		}
	}
	return n
}

// stepsUntil returns the number of steps after the history that a forecast needs to reach a time.
func (g *grid) stepsUntil(t int64) int {
	step := g.step.Microseconds()
	if !g.means {
		t += step - 1
	}
	return int(max(1, (t-g.end)/step))
}

// filled returns the values with gaps interpolated. A long gap repeats the preceding season, tilted to meet both of its ends.
func (g *grid) filled(season int) []float64 {
	y := make([]float64, len(g.values))
	values, at := g.observed()
	for k, to := range at {
		if y[to] = values[k]; k == 0 {
			continue
		}
		from := at[k-1]
		cycle := func(int) float64 { return 0 }
		if season > 1 && to-from > shortGap+1 && from >= season {
			cycle = func(i int) float64 { return y[from-season+(i-from)%season] }
		}
		left, right := y[from]-cycle(from), y[to]-cycle(to)
		for i := from + 1; i < to; i++ {
			y[i] = cycle(i) + left + (right-left)*float64(i-from)/float64(to-from)
		}
	}
	return y
}
