package health

import (
	"math"

	"github.com/sluice-iot/sluice/shard/device"
)

// trend is a regression of a sensor's samples on time, with weights that fade (West 1979). Time is in periods, see device.Period. The zero
// value has no sample. Every product is converted, so that no CPU fuses it with a sum.
type trend struct {
	weight     float32
	age        float32 // of the mean time, at the latest sample
	mean       float32
	tt, tv, vv float32 // sums of the products of deviations, of time and value
}

const (
	periodsPerDay = 24 * 3600 * 1e6 / device.PeriodMicros
	fadeAfter     = 3 * periodsPerDay  // a sample counts 1/e then: a daily cycle adds little, and a new drain shows within days
	fadeMost      = 15.0 / 16          // of one step, so that a device that reports once a day has enough samples
	pauseMost     = 45 * periodsPerDay // behind a longer one a trend begins anew: it may be a clock that was set
	valueMost     = 1e12               // of a sample: squares have to fit a float32
	weightLeast   = 3.5                // four samples
	spreadLeast   = 12                 // variance of their times: that of just under an hour
	surely        = 4                  // standard errors that tell a slope from noise
	refill        = 0.1                // share of its level by which a battery rises when it is changed or charged
)

// add takes a sample, so many periods behind the last one.
func (t *trend) add(periods, x float64) {
	if t.weight == 0 || periods > pauseMost {
		*t, periods = trend{}, 0
	}
	x = float64(float32(x)) // as the mean is: what rounding leaves of a constant would be a slope
	fade := max(fadeAfter/(fadeAfter+periods), fadeMost)
	old := float64(float64(t.weight) * fade)
	weight, dt, dv := old+1, float64(t.age)+periods, x-float64(t.mean)
	share := old / weight
	sum := func(s float32, a, b float64) float32 { return float32(float64(float64(s)*fade) + float64(a*b*share)) }
	*t = trend{
		weight: float32(weight), age: float32(dt * share), mean: float32(float64(t.mean) + dv/weight),
		tt: sum(t.tt, dt, dt), tv: sum(t.tv, dt, dv), vv: sum(t.vv, dv, dv),
	}
}

// line is the slope per period, and the variance of samples around it; false while there are too few, or too close together.
func (t *trend) line() (slope, noise float64, ok bool) {
	if t.weight < weightLeast || float64(t.tt) < spreadLeast*float64(t.weight) {
		return 0, 0, false
	}
	slope = float64(t.tv) / float64(t.tt)
	return slope, max(0, float64(t.vv)-float64(slope*float64(t.tv))) / (float64(t.weight) - 2), true
}

// perDay is the change in a day, 0 if noise may explain it.
func (t *trend) perDay() (float64, bool) {
	slope, noise, ok := t.line()
	// With few samples the noise itself is uncertain: about Student's t for one mistake in a thousand.
	errors := surely + 40/float64(float64(t.weight)*float64(t.weight-2))
	if !ok || slope*slope*float64(t.tt) <= errors*errors*noise {
		return 0, ok
	}
	return slope * periodsPerDay, true
}

// refilled reports whether a sample of a battery is far above the reading before it.
func (t *trend) refilled(before, x float64) bool {
	_, noise, _ := t.line()
	rise := x - before
	return rise > refill*math.Abs(x) && rise*rise > 2*surely*surely*noise
}

// chunkTrends are kept together: a pointer for each device would take a third of what its trend does.
const chunkTrends = 32

// trends are those of one part, by device. Chunks without any are nil.
type trends struct {
	chunks device.Column[*[chunkTrends]trend]
}

func (c *trends) of(dev uint32) trend {
	if i := dev / chunkTrends; i < c.chunks.Len() && *c.chunks.Peek(i) != nil {
		return (*c.chunks.Peek(i))[dev%chunkTrends]
	}
	return trend{}
}

func (c *trends) set(dev uint32, t trend) {
	for c.chunks.Len() <= dev/chunkTrends {
		c.chunks.Add()
	}
	chunk := c.chunks.At(dev / chunkTrends)
	if *chunk == nil {
		*chunk = new([chunkTrends]trend)
	} else if c.chunks.Viewed(dev / chunkTrends) {
		fresh := **chunk
		*chunk = &fresh
	}
	(*chunk)[dev%chunkTrends] = t
}
