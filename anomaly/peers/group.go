package peers

import (
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/telemetry"
)

const (
	stepsMin    = Window / 3 // with a value, before a device is compared
	stepsRecent = Window / 4 // that must confirm a difference
	stepsIdle   = 2          // in a row that make a stop
	runningMin  = 3          // devices, and a fifth of the group, beside which many others count as stopped

	// Shares of the limit that the recent difference must exceed to open an alert, and to keep it open.
	confirmOpen, confirmStay = 0.75, 0.35
)

// Values are those of one device in the last Window steps.
type Values struct {
	Device string
	ring   [Window]float32 // by step modulo Window; NaN is none
}

func slot(step int64) int { return int((step%Window + Window) % Window) }

// Set records the mean of a step.
func (v *Values) Set(step int64, x float64) {
	v.ring[slot(step)] = float32(min(max(x, -math.MaxFloat32), math.MaxFloat32))
}

func (v *Values) at(step int64) (x float64, ok bool) {
	x = float64(v.ring[slot(step)])
	return x, !math.IsNaN(x)
}

// Empty reports whether no step has a value.
func (v *Values) Empty() bool {
	return !slices.ContainsFunc(v.ring[:], func(x float32) bool { return !math.IsNaN(float64(x)) })
}

// Group compares the devices of a Subject.
type Group struct {
	Subject
	Members []*Values
}

type stepSummary struct {
	median, spread float64 // NaN without enough devices
	devices, idle  int
	agree          bool // enough devices run at a similar value to show that the others should, too
}

// NewValues returns the values of a device that has none.
func NewValues(device string) *Values {
	v := &Values{Device: device}
	v.Clear(0, Window)
	return v
}

// Clear makes room for the steps after one, up to another.
func (v *Values) Clear(after, to int64) {
	for step := max(after, to-Window) + 1; step <= to; step++ {
		v.Set(step, math.NaN())
	}
}

// summarizeSteps takes a sample of a large group, which is as good for medians and shares.
func (j *verdict) summarizeSteps() {
	const sampleMax = 2000
	var values []float64
	stride := len(j.Members)/sampleMax | 1
	j.sampled = (len(j.Members) + stride - 1) / stride
	for step := j.last - Window + 1; step <= j.last; step++ {
		values = values[:0]
		for i := 0; i < len(j.Members); i += stride {
			if x, ok := j.Members[i].at(step); ok {
				values = append(values, x)
			}
		}
		s := stepSummary{median: math.NaN(), devices: len(values)}
		if len(values) >= DevicesMin-1 {
			s.describe(values, j.sampled)
		}
		for _, x := range values {
			if s.isIdle(x) {
				s.idle++
			}
		}
		if j.steps[slot(step)] = s; j.known > 0 || s.devices >= DevicesMin {
			j.known++
		}
	}
}

// describe sets the median and the spread. They are those of the running devices if these agree, however many others have stopped.
func (s *stepSummary) describe(values []float64, members int) {
	s.median, s.spread = summarizeMajority(values)
	standby := max(math.Abs(quantile(values, 0.15)), math.Abs(quantile(values, 0.85))) / 50
	running := slices.DeleteFunc(slices.Clone(values), func(x float64) bool { return math.Abs(x) <= standby })
	median, spread := summarizeMajority(running)
	s.agree = len(running) >= max(runningMin, members/5) && math.Abs(median) > 4*spread
	if s.agree {
		s.median = median
		s.spread = spread
	}
}

// isIdle reports whether a value is zero or standby consumption, and not merely the low end of the group.
func (s *stepSummary) isIdle(x float64) bool {
	size := math.Abs(s.median)
	return x == 0 || math.Abs(x) < size/50 && size > 6*s.spread
}

// verdict has the limits of a group for its current window.
type verdict struct {
	*Group
	last         int64 // step
	known        int64 // steps since the first one with enough values
	sampled      int   // devices that steps describes
	steps        [Window]stepSummary
	active       []int64 // steps in which differences can show, such as daylight hours, the latest first
	intermittent bool    // the whole group rests at times
	ranTogether  bool    // nearly all devices ran in several steps, so that a majority or many silent ones can count as stopped
	level        float64 // mean absolute median
	takesTurns   func() bool
	noise        float64 // of a mean over the window; a few devices can be closer than that by chance
	compared     int
	center       float64 // of the mean differences
	below, above float64 // limits of their distance from center
}

// Judge calls report for each alert that opens, gets worse or closes at the end of a step. open returns the open alert of a
// device, or nil. The result is the number of devices that had enough values.
func (g *Group) Judge(step int64, open func(device string) *telemetry.Anomaly, report func(telemetry.Anomaly)) (compared int) {
	j := verdict{Group: g, last: step}
	j.takesTurns = sync.OnceValue(j.countTurns)
	j.summarizeSteps()
	j.findActive()
	j.findLimits(open)
	for _, v := range g.Members {
		old := open(v.Device)
		found, ok := j.examine(v)
		switch {
		case old == nil:
		case j.recovered(v, old) || ok && found.Cause == CauseStopped && old.Cause != CauseStopped:
			closed := *old
			closed.Closed = max(j.end(), old.Opened)
			report(closed)
			ok = ok && old.Cause != CauseStopped
		default:
			ok = ok && found.Cause == old.Cause && found.Severity >= old.Severity+10
			found.ID, found.Opened = old.ID, old.Opened
		}
		if ok {
			report(found)
		}
	}
	return j.compared
}

func (j *verdict) end() int64 { return (j.last + 1) * j.Step }

func (j *verdict) findActive() {
	var activity, steps float64
	together := 0
	for _, s := range j.steps {
		if s.agree && j.few(s.idle+j.sampled-s.devices) {
			together++
		}
		if !math.IsNaN(s.median) {
			j.level += math.Abs(s.median)
			activity += math.Abs(s.median) + s.spread
			j.noise += s.spread * s.spread
			steps++
		}
	}
	j.ranTogether = together > stepsIdle
	j.level, j.noise = j.level/steps, 1.2*math.Sqrt(j.noise)/steps
	for step := j.last; step > j.last-min(j.known, Window); step-- {
		s := &j.steps[slot(step)]
		if math.Abs(s.median)+s.spread >= activity/steps/2 {
			j.active = append(j.active, step)
		}
		j.intermittent = j.intermittent || !(math.Abs(s.median) > j.level/50)
	}
}

// difference returns the mean distance of a device from the medians, and the mean of those. Steps in which it stood still alone
// are left out, because they have their own alert. So is its most extreme step, which may have an invalid reading.
func (j *verdict) difference(v *Values) (difference, base float64, steps int) {
	var extreme, extremeBase float64
	for i, x := range v.ring {
		s := &j.steps[i]
		if d := float64(x) - s.median; !math.IsNaN(d) && !j.idleAlone(s, float64(x)) {
			median := s.median
			if math.Abs(d) >= math.Abs(extreme) {
				d, extreme, median, extremeBase = extreme, d, extremeBase, median
			}
			difference, base = difference+d, base+median
			steps++
		}
	}
	return difference / float64(steps-1), base / float64(steps-1), steps
}

func (j *verdict) findLimits(open func(device string) *telemetry.Anomaly) {
	var all []float64
	stopped := 0
	for _, v := range j.Members {
		if a := open(v.Device); a != nil && a.Cause == CauseStopped { // a majority of those would make the others outliers
			stopped++
			continue
		}
		if d, _, steps := j.difference(v); steps >= stepsMin {
			all = append(all, d)
		}
	}
	if len(all) < DevicesMin {
		return
	}
	center, spread := summarizeMajority(all)
	spread = max(refine(all, center, spread), j.noise)
	below, above := spread, spread
	if len(all) >= 50 { // consumption is skewed
		below = skewedSpread(spread, center-quantile(all, 0.1))
		above = skewedSpread(spread, quantile(all, 0.9)-center)
	}
	least, k := max(j.MinChange, j.level*max(j.MinPercent, 1e-4)/100), threshold(len(all))
	j.compared = len(all) + stopped
	j.center = center
	j.below = max(k*below, least)
	j.above = max(k*above, least)
}

// skewedSpread widens the spread on one side to fit the distance of its decile, unless the devices there are outliers themselves.
func skewedSpread(spread, distance float64) float64 {
	const decile = 1.28 // standard deviations
	if spread > 0 && distance > 8*spread {
		return spread
	}
	return max(spread, distance/decile)
}

// refine returns the standard deviation without outliers, which varies less between samples than the distance of the quartiles.
func refine(values []float64, center, spread float64) float64 {
	for range 3 {
		var squares, n float64
		for _, x := range values {
			if d := math.Abs(x - center); d <= 3*spread {
				squares, n = squares+d*d, n+1
			}
		}
		spread = math.Sqrt(squares / max(n-1, 1))
	}
	return spread
}

// recent returns the median difference of a device in its latest active steps, or NaN. One invalid reading cannot move it.
func (j *verdict) recent(v *Values) float64 {
	differences := make([]float64, 0, stepsRecent)
	for _, step := range j.active {
		if x, ok := v.at(step); ok && len(differences) < stepsRecent {
			differences = append(differences, x-j.steps[slot(step)].median)
		}
	}
	if len(differences) < stepsRecent/2 {
		return math.NaN()
	}
	median, _ := summarize(differences)
	if n := len(differences); j.noise == 0 && differences[(n-1)/2]*differences[n/2] == 0 {
		return 0 // among identical peers, any rare event exceeds the limit, so a majority of the steps must differ
	}
	return median
}

// inLimits expresses a difference in limits, with its sign.
func (j *verdict) inLimits(difference float64) float64 {
	if difference < j.center {
		return (difference - j.center) / j.below
	}
	return (difference - j.center) / max(j.above, math.SmallestNonzeroFloat32)
}

// idleAlone reports whether a device stands still while its peers run. Silence counts in a group that rests at times, as
// inverters do, because the alert for missing data then waits for several nights.
func (j *verdict) idleAlone(s *stepSummary, x float64) bool {
	idle := s.idle
	if math.IsNaN(x) && j.intermittent {
		idle += j.sampled - s.devices
	} else if !s.isIdle(x) {
		return false
	}
	if !(math.Abs(s.median) > max(j.level/2, j.MinChange)) || j.sampled < DevicesMin {
		return false
	}
	return j.few(idle) || s.agree && (j.ranTogether || !math.IsNaN(x) && 2*idle < s.devices)
}

func (j *verdict) few(devices int) bool { return devices <= max(min(3, j.sampled/4), j.sampled/50) }

func (j *verdict) stopped(v *Values) bool {
	for step := j.last; step > j.last-stepsIdle; step-- {
		if x, _ := v.at(step); !j.idleAlone(&j.steps[slot(step)], x) {
			return false
		}
	}
	return !j.takesTurns()
}

// countTurns reports whether it is normal in the group to stand still: devices that now run have often done so.
func (j *verdict) countTurns() bool {
	var idle, values int
	for _, v := range j.Members {
		if x, ok := v.at(j.last); !ok || j.steps[slot(j.last)].isIdle(x) {
			continue
		}
		values++
		if slices.ContainsFunc(j.active, func(step int64) bool { x, _ := v.at(step); return j.steps[slot(step)].isIdle(x) }) {
			idle++
		}
	}
	return 5*idle > values
}

// examine returns the alert that a device deserves.
func (j *verdict) examine(v *Values) (a telemetry.Anomaly, ok bool) {
	if s := &j.steps[slot(j.last)]; j.stopped(v) {
		a = j.alert(v.Device, CauseStopped, j.end())
		width := min(3*s.spread, math.Abs(s.median)/2)
		a.Severity, a.Expected, a.Low, a.High = 75, s.median, s.median-width, s.median+width
		state := "sends nothing"
		if a.Value, ok = v.at(j.last); ok {
			state = "mean is " + j.format(a.Value)
		}
		a.Detail = fmt.Sprintf("%s, while the median of %s is %s", state, j.describePeers(len(j.Members)-1), j.format(s.median))
		return a, true
	}
	difference, base, steps := j.difference(v)
	size := j.inLimits(difference)
	if j.compared == 0 || steps < stepsMin || math.Abs(size) <= 1 || !(j.inLimits(j.recent(v))*math.Copysign(1, size) > confirmOpen) || j.recent(v)*size <= 0 {
		return a, false
	}
	cause, side := CauseAbove, "above"
	if size < 0 {
		cause, side = CauseBelow, "below"
	}
	a = j.alert(v.Device, cause, j.end())
	a.Value, a.Expected = base+difference, base+j.center
	a.Low, a.High = a.Expected-j.below, a.Expected+j.above
	a.Severity = math.Round(min(50+10*math.Log2(math.Abs(size)), 90))
	if percent := 100 * math.Abs(a.Value/a.Expected-1); a.Expected > 0 && percent >= 1 && percent < 1000 {
		side = fmt.Sprintf("%.0f%% %s", percent, side)
	}
	a.Detail = fmt.Sprintf("mean is %s, %s the %s of %s", j.format(a.Value), side, j.format(a.Expected), j.describePeers(j.compared-1))
	return a, true
}

func (j *verdict) recovered(v *Values, a *telemetry.Anomaly) bool {
	switch x, ok := v.at(j.last); {
	case a.Cause == CauseStopped:
		return ok && slices.Contains(j.active, j.last) && math.Abs(x) > math.Abs(j.steps[slot(j.last)].median)/10
	case j.compared == 0:
		return false
	case a.Cause == CauseAbove:
		return j.inLimits(j.recent(v)) < confirmStay
	}
	return j.inLimits(j.recent(v)) > -confirmStay
}
