package forecast

import (
	"math"
	"slices"
)

const (
	// backtestPoints is the number of forecast steps in all backtests together, which determines the CPU time.
	backtestPoints = 2200
	// Bounds on the number of backtests.
	backtestsMin, backtestsMax = 20, 80
	// weightMin drops members that are far worse than the best, so that an exact pattern is continued exactly.
	weightMin = 0.02
)

// backtest is a forecast from a point in the history.
type backtest struct {
	origin  int
	members []float64 // see ensemble.run; it ends with the history
}

// predict forecasts the steps after a grid. A series that drifts has errors that grow in proportion to the lead time.
func predict(g *grid, steps int, drifts bool) []Point {
	y := g.filled(stepsOf(day, g.step, len(g.values)))
	base := y[len(y)-1] // sums of large counters would lose digits
	actual := slices.Clone(g.values)
	for i := range y {
		y[i], actual[i] = y[i]-base, actual[i]-base
	}
	e := newEnsemble(y, seasonsOf(y, g.step), steps)
	tests := e.backtests(actual)
	w := e.weights(tests, actual)
	spread := newSpread(e.errors(tests, actual, w), len(tests), e, drifts)

	members, points := make([]float64, steps*e.size()), make([]Point, steps)
	e.run(len(y), members)
	for h := range points {
		points[h] = spread.around(base+w.blend(members, h), h)
		points[h].Time = g.end + int64(h+1)*g.step.Microseconds()
	}
	return points
}

// backtests runs the members from origins that are spread over the recent history. actual is NaN in gaps.
func (e *ensemble) backtests(actual []float64) (out []backtest) {
	first, reach := 4, max(12*e.steps, 200)
	if len(e.seasons) > 0 {
		first, reach = min(e.seasons[0].steps+1, len(e.y)/2+1), max(reach, 14*e.seasons[0].steps)
	}
	var origins []int // latest first
	for t := len(e.y) - 1; t >= 2 && len(origins) < reach; t-- {
		if !math.IsNaN(actual[t-1]) {
			origins = append(origins, t)
		}
	}
	keep := len(origins) - len(origins)/5 // the earliest have too little to learn from
	if len(origins) == reach && len(e.y)-reach > reach/4 {
		keep = reach
	}
	for keep > stepsMin/3 && origins[keep-1] < first {
		keep--
	}
	n := min(keep, max(backtestsMin, min(backtestPoints/e.steps, backtestsMax)))
	for i := range n {
		// The golden ratio varies the time of day, which equal distances might not.
		_, offset := math.Modf(float64(i) * math.Phi)
		t := origins[(i*keep+int(offset*float64(keep-n)))/n]
		members := make([]float64, min(e.steps, len(e.y)-t)*e.size())
		e.run(t, members)
		out = append(out, backtest{t, members})
	}
	return out
}

// weights has the weight of each member for each step.
type weights [][]float64

func (w weights) blend(members []float64, h int) (sum float64) {
	members = members[h*len(w[h]):]
	for k, weight := range w[h] {
		sum += weight * members[k]
	}
	return sum
}

// weights favours the members with the smallest absolute errors at similar lead times, and recent backtests over old ones.
func (e *ensemble) weights(tests []backtest, actual []float64) weights {
	size := e.size()
	loss := matrix(e.steps+1, size) // loss[h][k] is the error of member k, summed over the steps before h
	tested := 1
	for i, b := range tests {
		recency := math.Exp(-float64(i) / float64(len(tests)))
		for h := 0; h*size < len(b.members); h++ {
			if y := actual[b.origin+h]; !math.IsNaN(y) {
				row := loss[h+1]
				for k, v := range b.members[h*size:][:size] {
					row[k] += recency * math.Abs(v-y)
				}
				tested = max(tested, h+1)
			}
		}
	}
	for h := 1; h < len(loss); h++ {
		for k := range size {
			loss[h][k] += loss[h-1][k]
		}
	}
	w := weights(matrix(e.steps, size))
	for h := range w {
		from, to := loss[min(h, tested-1)/2], loss[min(2*h+2, tested)]
		for k := range size {
			w[h][k] = to[k] - from[k]
		}
		lossesToWeights(w[h])
	}
	return w
}

// lossesToWeights converts in place. The weights are proportional to loss^-8, and add up to 1.
func lossesToWeights(w []float64) {
	best, sum := slices.Min(w), 0.0
	for k, loss := range w {
		if w[k] = 1; loss > best {
			ratio := best / loss
			ratio *= ratio
			ratio *= ratio
			w[k] = ratio * ratio
		}
		if w[k] < weightMin {
			w[k] = 0
		}
		sum += w[k]
	}
	for k := range w {
		w[k] /= sum
	}
}

// residual is an error of the blend in a backtest.
type residual struct {
	h, position int // step of the forecast, and position in the history
	value       float64
}

func (e *ensemble) errors(tests []backtest, actual []float64, w weights) []residual {
	out := make([]residual, 0, min(len(tests)*e.steps, 2*backtestPoints))
	stride := max(1, len(tests)*e.steps/backtestPoints) // neighbouring errors are alike
	for _, b := range tests {
		for h := 0; h*e.size() < len(b.members); h += min(stride, h/4+1) {
			if y := actual[b.origin+h]; !math.IsNaN(y) {
				out = append(out, residual{h, b.origin + h, y - w.blend(b.members, h)})
			}
		}
	}
	return out
}
