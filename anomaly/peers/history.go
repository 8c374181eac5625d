package peers

import (
	"fmt"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// Lookback is the number of steps before an anomaly that say what is usual for the group.
	Lookback = 14 * Window

	// The group must have moved by these shares of an anomaly's size: when it opened, and at some time while it lasted.
	sharedAtFirst, sharedAtMost = 0.1, 0.4
	// aftermath is the number of steps after an event in which detectors that have adapted to it report its end.
	aftermath = 3 * Window
)

// Cell summarizes the readings of one device in one step.
type Cell struct{ Mean, Min, Max float64 }

// Band describes a group in one step.
type Band struct {
	Cell           // medians over the devices
	Spread float64 // standard deviation of the means
}

// Range returns the means that are usual in the group.
func (b Band) Range() (low, high float64) { return b.Mean - 3*b.Spread, b.Mean + 3*b.Spread }

// History is the course of a group, or of a sample of it.
type History struct {
	Subject
	Devices int // in the whole group
	Bands   map[int64]Band
	last    int64
}

// Add records a step, unless too few devices have reported in it.
func (h *History) Add(step int64, cells []Cell) {
	if len(cells) < DevicesMin-1 {
		return
	}
	values := make([]float64, len(cells))
	of := func(field func(Cell) float64) (median, spread float64) {
		for i, c := range cells {
			values[i] = field(c)
		}
		return summarize(values)
	}
	var b Band
	b.Min, _ = of(func(c Cell) float64 { return c.Min })
	b.Max, _ = of(func(c Cell) float64 { return c.Max })
	b.Mean, b.Spread = of(func(c Cell) float64 { return c.Mean })
	if h.Bands == nil {
		h.Bands, h.last = map[int64]Band{}, step
	}
	h.Bands[step], h.last = b, max(h.last, step)
}

// A course is a statistic of the group by step, or NaN.
type course func(step int64) float64

func (h *History) course(field func(Band) float64) course {
	return func(step int64) float64 {
		if b, ok := h.Bands[step]; ok {
			return field(b)
		}
		return math.NaN()
	}
}

func (h *History) extreme(direction float64) course {
	return h.course(func(b Band) float64 { return direction * max(direction*b.Max, direction*b.Min) })
}

// daily is the course of the mean over a window.
func (h *History) daily(step int64) float64 {
	var sum, n float64
	for k := step - Window + 1; k <= step; k++ {
		if b, ok := h.Bands[k]; ok {
			sum, n = sum+b.Mean, n+1
		}
	}
	return sum / n
}

// usual returns the median at the same place of earlier windows. In the first window, it takes the steps before.
func (c course) usual(step, windows int64) float64 {
	var values []float64
	for _, stride := range []int64{Window, 1} {
		for k := range windows {
			if x := c(step - (k+1)*stride); !math.IsNaN(x) {
				values = append(values, x)
			}
		}
		if len(values) > 0 {
			break
		}
	}
	median, _ := summarize(values)
	return median
}

// move is a deviation of the group in the direction of an anomaly.
type move struct{ size, value, usual float64 }

// largest returns the largest move in a range of steps, from the last two weeks or the last three days.
func (c course) largest(from, to int64, direction float64) (m move) {
	for step := from; step <= to; step++ {
		for _, windows := range []int64{Lookback / Window, 3} {
			if value, usual := c(step), c.usual(step, windows); direction*(value-usual) > m.size {
				m = move{direction * (value - usual), value, usual}
			}
		}
	}
	return m
}

func directionOf(a *telemetry.Anomaly) float64 { return math.Copysign(1, a.Value-a.Expected) }

// Steps returns the steps that an anomaly describes, up to a last one.
func (s *Subject) Steps(a *telemetry.Anomaly, last int64) (from, to int64) {
	if from = s.StepOf(a.Opened); a.Closed != 0 {
		last = min(last, s.StepOf(a.Closed))
	}
	return from, min(max(last, from), from+7*Window)
}

// Reaches reports whether the group has had values like that of a detector's anomaly. Otherwise the anomaly is not shared. It needs
// only the steps of the anomaly and the one before.
func (h *History) Reaches(a *telemetry.Anomaly) bool {
	switch anomaly.CauseOf(a.Cause) {
	case anomaly.CauseDrift, anomaly.CauseDuty, anomaly.CauseVariance, anomaly.CauseFlat, anomaly.CauseDecoupled:
		return !h.Counter
	case anomaly.CauseRate:
		return h.Counter
	case anomaly.CauseSpike, anomaly.CauseLevel, anomaly.CauseSeason, anomaly.CauseRange:
		return !h.Counter && h.near(a, h.extreme(directionOf(a)))
	}
	return false
}

func (h *History) near(a *telemetry.Anomaly, c course) bool {
	from, to := h.Steps(a, h.last)
	for step := from - 1; step <= to; step++ {
		if directionOf(a)*(a.Value-c(step)) <= 4*h.Bands[step].Spread+math.Abs(a.Value-a.Expected)/4 {
			return true
		}
	}
	return false
}

// shared returns the move of the group that explains an anomaly.
func (h *History) shared(a *telemetry.Anomaly) (m move, ok bool) {
	from, to := h.Steps(a, h.last)
	direction, size := directionOf(a), math.Abs(a.Value-a.Expected)
	c, width := h.extreme(direction), h.course(func(b Band) float64 { return b.Max - b.Min })
	switch anomaly.CauseOf(a.Cause) {
	case anomaly.CauseFlat:
		m = width.largest(from, from, -1)
		return m, m.size > 0 && m.value == 0
	case anomaly.CauseVariance:
		m = width.largest(from-stepsRecent, from, 1)
		return m, m.size > m.usual/2 && m.size > size
	case anomaly.CauseDecoupled:
		return m, false
	case anomaly.CauseDrift, anomaly.CauseDuty, anomaly.CauseRate:
		if m = course(h.daily).largest(from, to, direction); m.size >= sharedAtMost*size && h.near(a, h.daily) {
			c = h.daily
		} else {
			c = h.course(func(b Band) float64 { return b.Mean })
		}
	}
	first := c.largest(from-1, from, direction)
	return first, first.size >= sharedAtFirst*size && c.largest(from-1, to, direction).size >= sharedAtMost*size && h.near(a, c)
}

// Explain sets the Wave of a detector's anomaly if the group has done the same. events are those of the group, on any sensor. If
// none of them covers the anomaly, Explain returns a new one. It also returns an event whose grade the anomaly has raised.
func (h *History) Explain(a *telemetry.Anomaly, events []*telemetry.Anomaly) (opened *telemetry.Anomaly) {
	if !h.Reaches(a) {
		return nil
	}
	m, shared := h.shared(a)
	i := slices.IndexFunc(events, func(e *telemetry.Anomaly) bool {
		after := h.Step
		if directionOf(e) != directionOf(a) {
			after *= aftermath
		}
		return a.Opened >= e.Opened-Window*h.Step && (e.Closed == 0 || a.Opened <= e.Closed+after)
	})
	switch {
	case i >= 0 && (shared || a.Cause == anomaly.CauseDecoupled.String() && h.moved(a)):
		if a.Wave = events[i].ID; a.Severity > events[i].Severity && anomaly.Grade(a.Severity) != anomaly.Grade(events[i].Severity) {
			events[i].Severity = a.Severity
			return events[i]
		}
	case shared:
		opened = h.event(a, m)
		a.Wave = opened.ID
	}
	return opened
}

// moved reports whether the group has moved by as much as a sensor has left its relation. Relations are not linear over so wide a range.
func (h *History) moved(a *telemetry.Anomaly) bool {
	step := h.StepOf(a.Opened)
	c := course(h.daily)
	return max(c.largest(step, step, 1).size, c.largest(step, step, -1).size) >= sharedAtMost*math.Abs(a.Value-a.Expected)
}

func (h *History) event(a *telemetry.Anomaly, m move) *telemetry.Anomaly {
	e := h.alert(a.Device, CauseShared, a.Opened)
	e.Severity, e.Value, e.Expected, e.Low, e.High = a.Severity, m.value, m.usual, math.NaN(), math.NaN()
	statistic := "median"
	if c := anomaly.CauseOf(a.Cause); c == anomaly.CauseFlat || c == anomaly.CauseVariance {
		statistic = "range within a step"
	}
	e.Detail = fmt.Sprintf("%s together with %s: their %s is %s, usually %s", a.Cause, h.describePeers(h.Devices-1), statistic, h.format(m.value), h.format(m.usual))
	e.Closed = h.End(&e)
	return &e
}

// End returns the time at which the group was back to normal after an event, or 0. After a week, the new state is normal.
func (h *History) End(e *telemetry.Anomaly) int64 {
	const calmSteps = 3
	from, direction, calm := h.StepOf(e.Opened), directionOf(e), 0
	size, extreme := math.Abs(e.Value-e.Expected), h.extreme(direction)
	for step := from; step < h.last; step++ {
		now := extreme.largest(step, step, direction).size
		size = max(size, now/2)
		if calm++; max(now, course(h.daily).largest(step, step, direction).size) > sharedAtMost*size {
			calm = 0
		}
		if calm == calmSteps || step >= from+7*Window {
			return (step + 1) * h.Step
		}
	}
	return 0
}
