package forecast

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/duration"
)

const (
	// HistoryMax is the number of steps from which a forecast learns: four weeks at ten minutes.
	HistoryMax = 4096
	// PointsMax bounds the steps of a forecast.
	PointsMax = 1000
	// HorizonMax bounds Options.Horizon and Options.Step.
	HorizonMax = 3660 * day

	day = 24 * time.Hour
	// stepsMin is the least history that leaves some backtests.
	stepsMin = 24
	// valueMax keeps squares and sums finite.
	valueMax = 1e100
)

// ErrInvalid matches the errors that options or readings cause, as opposed to those of a Source.
var ErrInvalid = errors.New("cannot forecast")

type invalidError struct{ error }

func (invalidError) Is(target error) bool { return target == ErrInvalid }

func invalid(format string, args ...any) error { return invalidError{fmt.Errorf(format, args...)} }

// Kind is the way a series is modelled.
type Kind string

// The kinds of series.
const (
	Gauge   Kind = "gauge"   // varies around a level, a trend or a cycle
	Counter Kind = "counter" // never falls, except for resets
	Trend   Kind = "trend"   // moves in one direction, except for refills
)

// Options describe the question. The zero value is valid.
type Options struct {
	// Horizon is how far to look beyond the latest reading. The default is a day or 24 steps, whichever is longer, or as much as the
	// history allows. With a Threshold, it grows until that is reached.
	Horizon time.Duration
	// Step is the time between points. The default is the sampling interval, or a round length that gives at most 300 points.
	Step      time.Duration
	Kind      Kind // detected by default
	Threshold *Threshold
}

// Validate checks what does not depend on the readings.
func (o *Options) Validate() error {
	switch {
	case o.Horizon < 0 || o.Horizon > HorizonMax:
		return invalid("horizon is %s: must be positive and at most %s", duration.Format(o.Horizon), duration.Format(HorizonMax))
	case o.Step != 0 && (o.Step < time.Millisecond || o.Step > HorizonMax/10):
		return invalid("step is %s: must be 1ms to %s", duration.Format(o.Step), duration.Format(HorizonMax/10))
	case o.Step > 0 && o.Horizon > o.Step*min(PointsMax, HorizonMax/o.Step+1):
		return invalid("a horizon of %s has more than %d steps of %s: use a longer step", duration.Format(o.Horizon), PointsMax, duration.Format(o.Step))
	case o.Kind != "" && o.Kind != Gauge && o.Kind != Counter && o.Kind != Trend:
		return invalid("unknown kind %.40q: use gauge, counter or trend", o.Kind)
	case o.Threshold != nil && !(math.Abs(o.Threshold.Value) <= valueMax):
		return invalid("threshold is %v: must be a finite number", o.Threshold.Value)
	}
	return nil
}

// Point is the forecast for one step.
type Point struct {
	Time                         int64 // microseconds
	Value                        float64
	Low80, High80, Low95, High95 float64
}

// Forecast is the result of Compute.
type Forecast struct {
	Kind          Kind
	Horizon, Step time.Duration
	// Means is set if a point is the mean of the step that begins at its time, and not the value at that time.
	Means    bool
	Latest   Reading
	History  time.Duration // that was used, without long gaps
	Resets   int           // refills or counter resets in it; the forecast assumes that none follows
	Outliers int           // steps in it that were ignored, because they lie far outside all others
	Points   []Point
	Crossing *Crossing // set if Options.Threshold is
}

// HistoryError reports too little history.
type HistoryError struct {
	Have, Need time.Duration
	Horizon    time.Duration // that was asked for
	Possible   time.Duration // a horizon that Have allows, or 0
	Step       time.Duration // 0 if there are too few readings to tell
	Readings   int           // if Step is 0
	// Resumed is the time of the first step after a gap so long that the readings before it are out of reach, or zero.
	Resumed time.Time
}

func (e *HistoryError) Error() string {
	if e.Step == 0 {
		return fmt.Sprintf("too little history: a forecast needs at least %d readings that cover twice its horizon, and the series has %d", stepsMin, e.Readings)
	}
	text := fmt.Sprintf("too little history: a forecast of %s needs %s (%d steps of %s), and the series has %s without its gaps",
		duration.Format(e.Horizon), duration.Format(e.Need), e.Need/e.Step, duration.Format(e.Step), duration.Format(e.Have))
	if e.Possible > 0 {
		text += "; that allows a horizon of " + duration.Format(e.Possible)
	}
	if !e.Resumed.IsZero() {
		text += fmt.Sprintf("; the readings before the gap that ends at %s are too old to use: if the later times are wrong, exclude them with --at", e.Resumed.Format(time.RFC3339))
	}
	return text
}

// Is matches ErrInvalid.
func (*HistoryError) Is(target error) bool { return target == ErrInvalid }

// Compute forecasts the series of a source.
func Compute(ctx context.Context, src Source, o Options) (*Forecast, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	s, err := newSampler(ctx, src)
	if err != nil {
		return nil, err
	}
	if o.Horizon > 0 {
		return s.forecast(ctx, o)
	}
	var best *Forecast
	for _, o.Horizon = range defaultHorizons(max(s.interval, o.Step), o) {
		f, err := s.forecast(ctx, o)
		short, last := errors.AsType[*HistoryError](err)
		if last {
			f, err = s.shorter(ctx, o, short, best)
		}
		switch {
		case err != nil || o.Threshold == nil:
			return f, err
		case best != nil && best.Crossing.Expected != nil: // this horizon was only to find the end of the intervals
			if f.Crossing.Expected == nil {
				f = best
			}
			return f, nil
		case last || f.Crossing.Latest95 != nil:
			return f, nil
		}
		best = f
	}
	return best, nil
}

// defaultHorizons returns the horizons to try, in ascending order.
func defaultHorizons(step time.Duration, o Options) []time.Duration {
	longest := HorizonMax
	if o.Step > 0 && o.Step < HorizonMax/PointsMax {
		longest = o.Step * PointsMax
	}
	out := []time.Duration{min(max(day, stepsMin*step), longest)}
	for _, days := range []time.Duration{3, 7, 30, 90, 365} {
		if h := min(days*day, longest); h > out[len(out)-1] {
			out = append(out, h)
		}
	}
	return out
}

// shorter follows a default horizon that was too long. It returns the longest forecast that the history allows, which may be best.
func (s *sampler) shorter(ctx context.Context, o Options, short *HistoryError, best *Forecast) (*Forecast, error) {
	for {
		if short.Possible == 0 && o.Step == 0 && short.Step > roundUp(s.interval) { // a shorter horizon has shorter steps
			short.Possible = max(short.Have/2, short.Step)
		}
		if short.Possible == 0 || short.Possible >= o.Horizon || best != nil && short.Possible <= best.Horizon {
			if best != nil {
				return best, nil
			}
			return nil, short
		}
		o.Horizon = short.Possible
		f, err := s.forecast(ctx, o)
		if !errors.As(err, &short) {
			return f, err
		}
	}
}

// forecast answers a question that has a horizon.
func (s *sampler) forecast(ctx context.Context, o Options) (*Forecast, error) {
	g, err := s.grid(ctx, o)
	if err != nil {
		return nil, err
	}
	shape := g.classifyWithoutOutliers(o)
	f := &Forecast{
		Kind: shape.kind, Horizon: o.Horizon, Step: g.step, Means: g.means, Latest: s.latest(), History: time.Duration(g.covered()) * g.step,
		Resets: shape.resets, Outliers: shape.outliers,
	}
	if err := f.checkHistory(o); err != nil {
		err.Resumed = s.resumed(g)
		return nil, err
	}
	f.Points = predict(g, g.stepsUntil(f.Latest.Time+o.Horizon.Microseconds()), shape.kind != Gauge)
	f.Points = f.Points[min(g.stepsUntil(f.Latest.Time+1), len(f.Points))-1:] // the latest steps may have been outliers
	if shape.kind == Counter {
		keepRising(f.Points, f.Latest.Value)
	}
	if change := f.Latest.Value - f.Points[0].Value; shape.refill != 0 && change/shape.refill > 1 { // a refill that the means do not show yet
		adjust(f.Points, func(v float64) float64 { return v + change })
	}
	if o.Threshold != nil {
		f.Crossing = o.Threshold.crossing(f, g.centre)
	}
	if shape.floor != nil {
		adjust(f.Points, func(v float64) float64 { return max(v, *shape.floor) })
	}
	if shape.ceiling != nil {
		adjust(f.Points, func(v float64) float64 { return min(v, *shape.ceiling) })
	}
	return f, nil
}

// checkHistory requires twice the horizon, so that every lead time is backtested. A steady drift may be extended further.
func (f *Forecast) checkHistory(o Options) *HistoryError {
	need, possible := 2*f.Horizon, f.History/2
	if f.Kind != Gauge && f.History >= stepsMin*f.Step { // with less, the kind is a guess
		// A drift of some hours may be one slope of a daily cycle, unless the question or a reset implies that it continues.
		least := min(need, day)
		if f.Resets > 0 || o.Kind != "" || o.Threshold != nil {
			least = 0
		}
		if need = max(f.Horizon/4, least); f.History >= least {
			possible = min(f.History, HorizonMax) * 4
		}
	}
	if need = max((need+f.Step-1)/f.Step, stepsMin) * f.Step; f.History >= need {
		return nil
	}
	if f.History < stepsMin*f.Step {
		possible = 0
	}
	return &HistoryError{Have: f.History, Need: need, Horizon: f.Horizon, Possible: possible, Step: f.Step}
}

func (p *Point) values() [5]*float64 {
	return [...]*float64{&p.Low95, &p.Low80, &p.Value, &p.High80, &p.High95}
}

// adjust changes all values and bounds.
func adjust(points []Point, change func(float64) float64) {
	for i := range points {
		for _, v := range points[i].values() {
			*v = change(*v)
		}
	}
}

// keepRising makes the forecast of a counter and its bounds monotonic.
func keepRising(points []Point, latest float64) {
	before := &Point{0, latest, latest, latest, latest, latest}
	for i := range points {
		floors := before.values()
		for k, v := range points[i].values() {
			*v = max(*v, *floors[k])
		}
		before = &points[i]
	}
}
