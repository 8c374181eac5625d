package forecast

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/duration"
)

const (
	// pointsDefault bounds the steps of a forecast unless Options.Step is set: a day at five minutes.
	pointsDefault = 300
	// gapsExamined are the latest gaps between readings, which give the sampling interval.
	gapsExamined = 1000
	// spanMax keeps every length of history within a time.Duration.
	spanMax = 100 * 365 * day
)

// roundSteps divide a day, so that steps repeat at the same time of day.
var roundSteps = func() (out []time.Duration) {
	for _, n := range []time.Duration{1, 2, 5, 10, 20, 50, 100, 200, 500} {
		out = append(out, n*time.Millisecond)
	}
	for _, unit := range []time.Duration{time.Second, time.Minute} {
		out = append(out, unit, 2*unit, 5*unit, 10*unit, 15*unit, 20*unit, 30*unit)
	}
	return append(out, time.Hour, 2*time.Hour, 3*time.Hour, 4*time.Hour, 6*time.Hour, 12*time.Hour, day)
}()

// roundUp returns the shortest round step that is at least d.
func roundUp(d time.Duration) time.Duration {
	if i, _ := slices.BinarySearch(roundSteps, d); i < len(roundSteps) {
		return roundSteps[i]
	}
	return (d + day - 1) / day * day
}

// sampler turns a source into grids.
type sampler struct {
	src      Source
	recent   Readings
	interval time.Duration // usual time between readings
	regular  bool          // most readings keep to it
}

func newSampler(ctx context.Context, src Source) (*sampler, error) {
	recent, err := src.Latest(ctx, HistoryMax)
	if err != nil {
		return nil, err
	}
	var gaps []float64
	for i := len(recent) - 1; i > 0 && len(gaps) < gapsExamined; i-- {
		if gap := float64(recent[i].Time) - float64(recent[i-1].Time); gap > 0 {
			gaps = append(gaps, gap)
		}
	}
	if len(gaps) == 0 {
		return nil, &HistoryError{Readings: min(len(recent), 1)}
	}
	s := &sampler{src: src, recent: recent}
	s.interval, s.regular = samplingInterval(gaps)
	return s, nil
}

func (s *sampler) latest() Reading { return s.recent[len(s.recent)-1] }

// samplingInterval returns the usual gap, given gaps in microseconds. For irregular readings, that is the mean without outages.
func samplingInterval(gaps []float64) (interval time.Duration, regular bool) {
	slices.Sort(gaps)
	median := gaps[(len(gaps)-1)/2]
	usual := mean(gaps[:len(gaps)-(len(gaps)+48)/50])
	from, _ := slices.BinarySearch(gaps, 0.75*median)
	to, _ := slices.BinarySearch(gaps, 1.25*median)
	if regular = 2*(to-from) > len(gaps) && usual < 4*median; regular {
		usual = mean(gaps[from:to])
	}
	interval = time.Duration(min(max(usual, 1000), float64((HorizonMax/10).Microseconds()))) * time.Microsecond
	if round := roundUp(interval - interval/50); round <= interval+interval/50 && round <= 7*day { // jitter
		interval = round
	}
	return interval, regular
}

// step returns the time between the points of a forecast.
func (s *sampler) step(o Options) (time.Duration, error) {
	switch {
	case o.Step > 0 && o.Step < s.interval-s.interval/10 && s.regular:
		return 0, invalid("step %s is shorter than the sampling interval of %s: use a longer one", duration.Format(o.Step), duration.Format(s.interval))
	case o.Step > 0:
		return o.Step.Truncate(time.Microsecond), nil
	case s.regular && o.Horizon/pointsDefault <= s.interval:
		return s.interval, nil
	}
	least := roundUp(max(s.interval, o.Horizon/pointsDefault))
	for step := least; s.regular && step <= 2*least; step = roundUp(step + 1) {
		if step%s.interval == 0 { // each step has the same number of readings
			return step, nil
		}
	}
	return least, nil
}

// grid samples the history. Regular readings keep their own times. Others are averaged in the buckets that queries use.
func (s *sampler) grid(ctx context.Context, o Options) (*grid, error) {
	length, err := s.step(o)
	if err != nil {
		return nil, err
	}
	g := &grid{step: length, means: !s.regular || length != s.interval}
	step, last, steps := length.Microseconds(), s.latest().Time, int64(min(HistoryMax, spanMax/length))
	var buckets []Bucket
	if g.means {
		g.centre = max(0, step-s.interval.Microseconds()) / 2
		if buckets, err = s.means(ctx, length, steps); err != nil {
			return nil, err
		}
	} else {
		buckets = s.recent.buckets(last-(steps-1)*step-step/2, last+1, step)
		for i := range buckets {
			buckets[i].Start += step / 2
		}
	}
	for _, b := range buckets {
		if !(math.Abs(b.Mean) <= valueMax && math.Abs(b.Last.Value) <= valueMax) {
			return nil, tooLarge(b.Last.Time)
		}
	}
	if !(math.Abs(s.latest().Value) <= valueMax) {
		return nil, tooLarge(last)
	}
	g.buckets, g.latest = buckets, s.latest()
	g.setValues(func(b *Bucket) float64 { return b.Mean })
	return g, nil
}

// means reads the latest buckets. It omits an incomplete one, which is noisier than the rest and lags behind a trend, unless that is
// the first after a gap.
func (s *sampler) means(ctx context.Context, length time.Duration, n int64) ([]Bucket, error) {
	step, last := length.Microseconds(), s.latest().Time
	start := last - (last%step+step)%step
	buckets, err := s.src.Buckets(ctx, start-(n-1)*step, last+1, length)
	if n := len(buckets); n > 1 && buckets[n-2].Start == start-step && last+s.interval.Microseconds() < start+step {
		buckets = buckets[:n-1]
	}
	return buckets, err
}

// resumed returns the start of a grid that lacks earlier readings because of a gap, and otherwise zero.
func (s *sampler) resumed(g *grid) time.Time {
	if len(g.buckets) == 0 || len(g.values) > HistoryMax/2 || s.recent[0].Time >= s.latest().Time-min(HistoryMax, int64(spanMax/g.step))*g.step.Microseconds() {
		return time.Time{}
	}
	return time.UnixMicro(g.buckets[0].Start).UTC()
}

func tooLarge(micros int64) error {
	return invalid("a value near %s exceeds %g in magnitude: remove it", time.UnixMicro(micros).UTC().Format(time.RFC3339), valueMax)
}
