package rules

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

// A forecast rule has Spec.Within. Its condition also holds while the trend of its sensor will satisfy it within that time.

const (
	// Bounds of Spec.Within.
	withinMin, withinMax = time.Second, 365 * 24 * time.Hour
	// withinMargin extends Spec.Within while the anomaly is open, so that noise does not close and reopen it.
	withinMargin = 1.25
	// SeedSamples is how many of the latest readings a seed should cover at least.
	SeedSamples = trendSamplesKept
)

func (r *Rule) checkForecast() error {
	switch {
	case r.Within == 0:
		return nil
	case r.Within < withinMin || r.Within > withinMax:
		return fmt.Errorf("within is %v: must be 1s to 365 days", r.Within)
	case len(r.condition.Tests) != 1 || !r.condition.Tests[0].Orders() || r.condition.Tests[0].Left != nil:
		return errors.New("within: the condition must be a single comparison with <, <=, > or >=, such as level <= 0")
	case r.inputs[0].Kind != filter.InputSensor || !r.indexed:
		return errors.New("within: the rule must compare a sensor: write sensors.NAME, or use battery_days for a battery")
	}
	return nil
}

// TrendSensor returns the sensor that a forecast rule follows.
func (r *Rule) TrendSensor() string { return r.sensors[0] }

// TrendHistory returns the least history from which a forecast rule projects.
func (r *Rule) TrendHistory() (readings int, span time.Duration) {
	return trendSamplesMin, (trendSamplesMin - 1) * r.TrendStep()
}

// direction is 1 if the sensor of a forecast rule must rise to satisfy it, and otherwise -1.
func (r *Rule) direction() float64 {
	if r.condition.Tests[0].Op[0] == '>' {
		return 1
	}
	return -1
}

// remaining returns the microseconds until the trend reaches the threshold from the latest value, or +Inf.
func (r *Rule) remaining(in *inputs) float64 {
	if !(in.line.slope > 0) || !in.values[0].HasNumber {
		return math.Inf(1)
	}
	return r.direction() * (r.condition.Tests[0].Number - in.values[0].Number) / in.line.slope
}

func (r *Rule) lookahead(in *inputs) float64 {
	return min(float64(r.Within.Microseconds()), trendReach*in.line.span)
}

// holds reports whether the condition is satisfied, now or by the trend.
func (r *Rule) holds(in *inputs) bool {
	return r.condition.Holds(in.values) != nil || in.line.significant && r.remaining(in) <= r.lookahead(in)
}

// ended reports whether an anomaly may close, given that the condition does not hold.
func (r *Rule) ended(in *inputs) bool {
	return r.remaining(in) > withinMargin*r.lookahead(in) && (r.clear == nil || r.clear.Holds(in.values[len(r.condition.Sensors):]) != nil)
}

// follow adds the latest number of the rule's sensor to a trend.
func (r *Rule) follow(t *trend, v filter.Latest) {
	if v.HasNumber && !v.IsText {
		t.add(r, v.Time, v.Number)
	}
}

// ruleTrend is the trend of a device for one rule.
type ruleTrend struct {
	rule *installed
	trend
}

func (d *perDevice) findTrend(r *installed) (int, bool) {
	return slices.BinarySearchFunc(d.trends, r.Name, func(t ruleTrend, name string) int { return strings.Compare(t.rule.Name, name) })
}

// changeTrend calls change for the trend of a device and rule. A trend without samples is not kept.
func (d *perDevice) changeTrend(r *installed, change func(*trend)) {
	i, found := d.findTrend(r)
	if found {
		change(&d.trends[i].trend)
		return
	}
	var t trend
	if change(&t); len(t.samples) > 0 {
		d.trends = slices.Insert(d.trends, i, ruleTrend{r, t})
	}
}

// followTrend brings the trend of a forecast rule up to date, or drops it if the rule does not select the device.
func (s *State) followTrend(d *perDevice, r *installed, selected bool) {
	if selected {
		d.changeTrend(r, func(t *trend) { r.follow(t, s.live.trendValue(r.Rule)) })
	} else if i, found := d.findTrend(r); found {
		d.trends = slices.Delete(d.trends, i, i+1)
	}
}

// Seed is the stored history of a device's sensor, in ascending order of time, at most one sample per Rule.TrendStep.
type Seed struct {
	Device  string
	Samples []Sample
}

// SeedRequest gives a forecast rule the history from before it was installed. It is harmless to repeat.
func SeedRequest(r *Rule, seeds []Seed) []byte {
	b := wire.AppendString(device.Request(Kind, feature.Prediction), "") // no rule has this name
	b = wire.AppendString(wire.AppendString(b, r.Name), r.TrendSensor())
	for _, seed := range seeds {
		b = appendSamples(wire.AppendString(b, seed.Device), seed.Samples)
	}
	return b
}

func appendSamples(b []byte, samples []Sample) []byte {
	b = wire.AppendUint(b, uint64(len(samples)))
	var before int64
	for _, s := range samples {
		b, before = wire.AppendFloat(wire.AppendInt(b, s.Time-before), s.Value), s.Time
	}
	return b
}

// readSamples latches errors in the reader.
func readSamples(in *wire.Reader) []Sample {
	samples := make([]Sample, in.Count(9))
	var before int64
	for i := range samples {
		samples[i] = Sample{before + in.Int(), in.Float()}
		if i > 0 && samples[i].Time <= before {
			in.Fail()
		}
		before = samples[i].Time
	}
	return samples
}

// applySeeds applies the rest of a SeedRequest. It ignores a rule that has changed since, and samples that are newer than the series.
func (s *State) applySeeds(in *wire.Reader) error {
	r, sensor := s.rules[in.String()], in.String()
	var seeds []Seed
	for in.Err() == nil && in.Len() > 0 {
		seeds = append(seeds, Seed{in.String(), readSamples(in)})
	}
	if in.Err() != nil {
		return fmt.Errorf("decode history: %w", in.Err())
	}
	if r == nil || r.Within == 0 || r.TrendSensor() != sensor {
		return nil
	}
	for _, seed := range seeds {
		dev, ok := s.deps.Devices.Find(seed.Device)
		if !ok || !s.selects(r.Rule, dev) {
			continue
		}
		d, latest := s.of(dev), s.stored(dev, sensor)
		history := slices.DeleteFunc(seed.Samples, func(x Sample) bool {
			return !latest.HasNumber || x.Time > latest.Time || !(math.Abs(x.Value) <= trendValueMax)
		})
		d.changeTrend(r, func(t *trend) { t.seed(r.Rule, history) })
		d.cache.settled = false
	}
	return nil
}
