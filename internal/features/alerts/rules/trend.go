package rules

import (
	"math"
	"slices"
	"time"
)

// Replicas must compute the same bits on any CPU. Every product below that feeds a sum is therefore converted with float64, which
// prevents fused multiply-add.

const (
	// trendSteps is the number of samples that span Spec.Within.
	trendSteps = 48
	// trendSamplesMin are needed to tell a slope from noise.
	trendSamplesMin = 5
	// trendSamplesKept stay whatever their age, for devices that report rarely.
	trendSamplesKept = 8
	// trendReach is how far a line is extended, as a multiple of the time that its samples span.
	trendReach = 8
	// trendValueMax keeps squares finite. Larger readings are left out.
	trendValueMax = 1e100
)

// Sample is a reading, or the mean of several and of their times.
type Sample struct {
	Time  int64 // microseconds
	Value float64
}

// trend follows one sensor of one device for a rule with Spec.Within.
type trend struct {
	samples []Sample // ascending; replaced, never changed, because snapshots share it
	closed  int64    // time of the last reading in samples
	last    int64    // time of the last reading
	// The later readings, which will form the next sample. Their times count from closed.
	count, times, values float64

	line line // derived from samples
}

// line is a least-squares fit that ignores refills.
type line struct {
	slope       float64 // per microsecond, positive towards the threshold
	span        float64 // microseconds; 0 if there are too few samples
	significant bool    // noise does not explain the slope
}

// TrendStep is the shortest time between the samples of a forecast rule.
func (r *Rule) TrendStep() time.Duration { return (r.Within / trendSteps).Truncate(time.Microsecond) }

// add takes the latest reading of the sensor. Repeating it changes nothing.
func (t *trend) add(r *Rule, at int64, value float64) {
	switch {
	case !(math.Abs(value) <= trendValueMax), len(t.samples) > 0 && at == t.last:
		return
	case len(t.samples) == 0, at < t.last: // later readings were deleted, or their clock was ahead
		*t = trend{samples: []Sample{{at, value}}, closed: at, last: at}
		return
	}
	t.last, t.count, t.times, t.values = at, t.count+1, t.times+float64(at-t.closed), t.values+value
	if at-t.closed >= r.TrendStep().Microseconds() {
		mean := Sample{t.closed + int64(t.times/t.count), t.values / t.count}
		t.closed, t.count, t.times, t.values = at, 0, 0, 0
		t.setSamples(r, slices.Concat(t.samples, []Sample{mean}))
	}
}

// seed puts stored history before the samples that the trend has.
func (t *trend) seed(r *Rule, history []Sample) {
	if len(t.samples) > 0 {
		history = slices.DeleteFunc(history, func(s Sample) bool { return s.Time >= t.samples[0].Time })
	} else if len(history) > 0 {
		t.closed = history[len(history)-1].Time
		t.last = t.closed
	}
	t.setSamples(r, slices.Concat(history, t.samples))
}

// setSamples keeps those that span Spec.Within, and fits the line.
func (t *trend) setSamples(r *Rule, samples []Sample) {
	for len(samples) > trendSteps+2 || len(samples) > trendSamplesKept && samples[len(samples)-1].Time-samples[1].Time >= r.Within.Microseconds() {
		samples = samples[1:]
	}
	t.samples, t.line = samples, line{}
	if len(samples) < trendSamplesMin {
		return
	}
	x, y := make([]float64, len(samples)), make([]float64, len(samples))
	for i, s := range samples {
		x[i], y[i] = float64(s.Time-samples[0].Time), float64(r.direction()*s.Value)
	}
	removeSpikes(y)
	t.line = fit(x, y, len(y)-removeRefills(x, y))
}

// removeSpikes replaces single values that lie far outside both neighbours.
func removeSpikes(y []float64) {
	usual := 0.0
	for i := 1; i < len(y); i++ {
		usual += math.Abs(y[i]-y[i-1]) / float64(len(y))
	}
	for i := 1; i < len(y)-1; i++ {
		low, high := min(y[i-1], y[i+1]), max(y[i-1], y[i+1])
		if max(low-y[i], y[i]-high) > 2*max(high-low, usual) {
			y[i] = (low + high) / 2
		}
	}
}

// removeRefills replaces falls that are more than twice as large as any rise, and the falls beside them, by the mean drift of the other
// steps. It returns how many steps it has replaced.
func removeRefills(x, y []float64) (replaced int) {
	moves, largest := make([]float64, len(y)+1), 0.0 // moves[i] leads to y[i]
	for i := 1; i < len(y); i++ {
		moves[i] = y[i] - y[i-1]
		largest = max(largest, moves[i])
	}
	refill := func(i int) bool { return moves[i] < 0 && min(moves[i-1], moves[i], moves[i+1]) < -2*largest }
	var change, elapsed float64
	for i := 1; i < len(y); i++ {
		if !refill(i) {
			change, elapsed = change+moves[i], elapsed+(x[i]-x[i-1])
		}
	}
	for i := 1; i < len(y); i++ {
		if y[i] = y[i-1] + moves[i]; refill(i) {
			y[i], replaced = y[i-1]+float64(change/max(elapsed, 1)*(x[i]-x[i-1])), replaced+1
		}
	}
	return replaced
}

// fit fits a line to values of which n are independent. x is ascending from 0.
func fit(x, y []float64, n int) line {
	var meanX, meanY, xx, xy, yy float64
	for i := range x {
		meanX, meanY = meanX+x[i]/float64(len(x)), meanY+(y[i]-y[0])/float64(len(x))
	}
	for i := range x {
		dx, dy := x[i]-meanX, y[i]-y[0]-meanY
		xx, xy, yy = xx+float64(dx*dx), xy+float64(dx*dy), yy+float64(dy*dy)
	}
	l := line{slope: xy / xx, span: x[len(x)-1]}
	if n >= trendSamplesMin {
		explained := float64(l.slope * xy)
		errors := 4 + 80/float64(n*(n-2)) // standard errors; more for few samples, whose noise is itself uncertain
		l.significant = explained*float64(n-2) > errors*errors*(yy-explained)
	}
	return l
}
