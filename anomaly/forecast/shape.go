package forecast

import (
	"math"
	"slices"
	"time"
)

const (
	// refillShare is the part of a series' range by which it must jump to count as refilled.
	refillShare = 0.15
	// cyclesMax is how many resets per horizon make them a cycle to forecast, like that of a compressor.
	cyclesMax = 4
	// dailySlack is the variation in the time of a daily reset, such as that of a solar inverter that starts at dawn.
	dailySlack = time.Hour
	// A spike lasts at most spikeSteps. Those of more than one step may make up spikeShare of a series; more are its pattern.
	spikeSteps, spikeShare = 6, 0.04
)

// shape is what classify has found.
type shape struct {
	kind     Kind
	resets   int
	outliers int      // steps that were removed
	refill   float64  // the smallest change that is a refill, with its sign; 0 unless the kind is Trend
	floor    *float64 // a physical limit at or near zero, if there is one
	ceiling  *float64 // see fullScale
}

// jump is a refill or reset between two positions among the observed values.
type jump struct{ from, to int }

// classify decides the kind of the series. For a counter or trend, it removes resets from the grid: earlier values are shifted so that
// they lead to the latest one.
func (g *grid) classify(o Options) shape {
	raw, at := g.observed()
	if len(raw) < 4 {
		return shape{kind: Gauge}
	}
	lowest := min(slices.Min(raw), g.latest.Value)
	gauge := shape{kind: Gauge, floor: restingFloor(raw, lowest), ceiling: g.fullScale()}
	if o.Kind == Gauge {
		return gauge
	}
	if o.Kind == Counter || o.Kind == "" && 3*falls(raw) < len(raw) {
		last := make([]float64, len(g.buckets))
		for i := range g.buckets {
			last[i] = g.buckets[i].Last.Value
		}
		last = withoutSpikes(last)
		if resets, ok := counterResets(last); o.Kind == Counter || ok && !g.cyclic(resets, at, o) {
			g.setCounter(last, at, resets)
			return shape{kind: Counter, resets: len(resets)}
		}
	}
	values, empty := withoutSpikes(raw), new(0.0)
	if lowest < 0 {
		empty = nil
	}
	for _, direction := range []float64{-1, 1} {
		refills, ok := trendRefills(values, at, direction)
		if ok && (o.Kind == Trend || !g.cyclic(refills, at, o)) {
			for k, v := range withoutJumps(values, at, refills) {
				g.values[at[k]] = v
			}
			return shape{kind: Trend, resets: len(refills), refill: -direction * refillShare * (slices.Max(values) - slices.Min(values)), floor: empty}
		}
	}
	if o.Kind == Trend {
		return shape{kind: Trend, floor: empty}
	}
	return gauge
}

// restingFloor returns the floor of a series that touches zero, or rests just beside it as solar power does at night.
func restingFloor(y []float64, lowest float64) *float64 {
	near, resting := (slices.Max(y)-lowest)/200, 0
	for _, v := range y {
		if v <= lowest+near {
			resting++
		}
	}
	if lowest == 0 || math.Abs(lowest) <= near && 10*resting > len(y) {
		return new(min(lowest, 0))
	}
	return nil
}

// fullScale returns the limit of a boolean, a share or a percentage: 1 or 100, if the series reaches it repeatedly and never exceeds it.
func (g *grid) fullScale() *float64 {
	highest, reached := g.latest.Value, 0
	for _, b := range g.buckets {
		highest = max(highest, b.Mean, b.Last.Value)
	}
	for _, b := range g.buckets {
		if b.Last.Value == highest {
			reached++
		}
	}
	if (highest == 1 || highest == 100) && reached > 1 {
		return &highest
	}
	return nil
}

// cyclic reports whether resets are frequent, or come once a day as those of a daily total do.
func (g *grid) cyclic(jumps []jump, at []int, o Options) bool {
	if len(jumps) < 3 {
		return false
	}
	var gaps []float64
	for i := 1; i < len(jumps); i++ {
		gaps = append(gaps, float64(at[jumps[i].to]-at[jumps[i-1].to]))
	}
	slices.Sort(gaps)
	daily := 0 // not all need be: a device may be off at weekends
	for _, gap := range gaps {
		if math.Abs(gap*float64(g.step)-float64(day)) <= float64(max(g.step, dailySlack)) {
			daily++
		}
	}
	return quantile(gaps, 0.5)*cyclesMax < float64(o.Horizon/g.step) || 2*daily > len(gaps)
}

func falls(y []float64) (n int) {
	for i := 1; i < len(y); i++ {
		if y[i] < y[i-1] {
			n++
		}
	}
	return n
}

// withoutSpikes replaces a few values that lie far outside both neighbours, such as a level of 0 from failed measurements.
func withoutSpikes(y []float64) []float64 {
	out, replaced := replaceSpikes(y, spikeSteps)
	if float64(replaced) > spikeShare*float64(len(y)) {
		out, _ = replaceSpikes(y, 1)
	}
	return out
}

func replaceSpikes(y []float64, longest int) (out []float64, replaced int) {
	out = slices.Clone(y)
	usual := 0.0
	for i := 1; i < len(y); i++ {
		usual += math.Abs(y[i]-y[i-1]) / float64(len(y))
	}
	for i := 1; i < len(y)-1; i++ {
		before := out[i-1]
		for n := 1; n <= longest && i+n < len(y) && math.Abs(out[i+n-1]-before) > 3*usual; n++ {
			spike, after := out[i:i+n], y[i+n]
			if low, high := min(before, after), max(before, after); max(low-slices.Max(spike), slices.Min(spike)-high) > 3*max(high-low, usual) {
				for k := range spike {
					spike[k] = before + (after-before)*float64(k+1)/float64(n+1)
				}
				replaced += n
				break
			}
		}
	}
	return out, replaced
}

// counterResets returns the falls of a series, and whether it is a counter: it rises often, and its rare falls lose most of the value.
func counterResets(y []float64) (resets []jump, ok bool) {
	rises, ok := 0, y[0] >= 0
	var largestRise, smallestFall = 0.0, math.Inf(1)
	for i := 1; i < len(y); i++ {
		if y[i] > y[i-1] {
			rises, largestRise = rises+1, max(largestRise, y[i]-y[i-1])
		} else if y[i] < y[i-1] {
			resets, smallestFall = append(resets, jump{i - 1, i}), min(smallestFall, y[i-1]-y[i])
			ok = ok && y[i] >= 0 && y[i] < y[i-1]/2
		}
	}
	return resets, ok && rises >= 3+6*len(resets) && smallestFall > largestRise
}

// setCounter replaces the values by the readings of a counter at the ends of the steps.
func (g *grid) setCounter(last []float64, at []int, resets []jump) {
	y := withoutJumps(last, at, resets)
	if !g.means {
		for k, v := range y {
			g.values[at[k]] = v
		}
		return
	}
	// The latest reading may follow the last bucket, and a reset.
	step, final := g.step.Microseconds(), Reading{g.latest.Time, max(g.latest.Value, y[len(y)-1])}
	for k, b := range g.buckets {
		from, to := Reading{b.Last.Time, y[k]}, final
		if k+1 < len(y) {
			to = Reading{g.buckets[k+1].Last.Time, y[k+1]}
		} else if to.Time <= from.Time { // extend the last step
			to = Reading{g.buckets[k-1].Last.Time, y[k-1]}
		}
		g.values[at[k]] = from.Value + (to.Value-from.Value)*float64(b.Start+step-from.Time)/float64(to.Time-from.Time) + g.latest.Value - final.Value
	}
	g.end, g.means, g.centre = g.end+step, false, 0
}

// trendRefills returns the fast, large moves against a direction, and whether the rest of the series keeps to the direction.
func trendRefills(values []float64, at []int, direction float64) (refills []jump, ok bool) {
	y := make([]float64, len(values)) // falls between refills
	for i, v := range values {
		y[i] = -direction * v
	}
	refills = largeRises(y, refillShare*(slices.Max(y)-slices.Min(y)))
	size, steps := 0.0, 0
	for _, j := range refills {
		size, steps = size+y[j.to]-y[j.from], steps+j.to-j.from
	}
	if 6*steps > len(y) {
		return nil, false
	}
	y = withoutJumps(y, at, refills)
	fall, window := y[0]-y[len(y)-1], 2
	if len(refills) > 0 {
		size, window = size/float64(len(refills)), 3*steps/len(refills)
	} else {
		size = fall
	}
	var rebound, fastest float64 // the largest remaining rise, and the largest fall in the time of a few refills
	lowest := y[0]
	for i, v := range y {
		lowest = min(lowest, v)
		if rebound = max(rebound, v-lowest); i >= window {
			fastest = max(fastest, (y[i-window]-v)*float64(window)/float64(at[i]-at[i-window]))
		}
	}
	return refills, rebound < 0.2*min(fall, size) && fastest < 0.4*min(fall, size)
}

// largeRises returns the uninterrupted rises by more than least, without the slow steps at their ends.
func largeRises(y []float64, least float64) (out []jump) {
	for i := 0; i < len(y)-1; i++ {
		j, steepest := jump{i, i}, 0.0
		for ; i+1 < len(y) && y[i+1] > y[i]; i++ {
			j.to, steepest = i+1, max(steepest, y[i+1]-y[i])
		}
		if y[j.to]-y[j.from] <= least {
			continue
		}
		for y[j.from+1]-y[j.from] < steepest/30 {
			j.from++
		}
		for y[j.to]-y[j.to-1] < steepest/30 {
			j.to--
		}
		out = append(out, j)
	}
	return out
}

// withoutJumps replaces each jump by the mean drift of the other steps. The last value stays as it is.
func withoutJumps(y []float64, at []int, jumps []jump) []float64 {
	last := len(y) - 1
	change, steps := y[last]-y[0], at[last]-at[0]
	for _, j := range jumps {
		change, steps = change-(y[j.to]-y[j.from]), steps-(at[j.to]-at[j.from])
	}
	drift, out, shift := change/float64(max(steps, 1)), slices.Clone(y), 0.0
	for i := last - 1; i >= 0; i-- {
		for len(jumps) > 0 && jumps[len(jumps)-1].from > i {
			jumps = jumps[:len(jumps)-1]
		}
		if len(jumps) > 0 && i < jumps[len(jumps)-1].to {
			shift = out[i+1] - drift*float64(at[i+1]-at[i]) - y[i]
		}
		out[i] = y[i] + shift
	}
	return out
}
