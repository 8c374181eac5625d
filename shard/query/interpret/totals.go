package interpret

import (
	"github.com/sluice-iot/sluice/shard/device/sensor"
)

// Point is a value at a time.
type Point struct {
	Time  int64
	Value float64
}

// Totals turns the readings of a period into the corrected counter: the growth since the first of them. It can be reused.
type Totals struct {
	counter Counter
	steps   []Point // the total after each rise
	read    int     // the steps that Until has passed

	// Assumed has the steps with more than one interpretation.
	Assumed []Assumption
}

// Reset begins a series.
func (t *Totals) Reset(d *sensor.Declaration) {
	if t.counter.Credit == nil {
		t.counter.Credit = t.credit
		t.counter.Report = func(a Assumption) { t.Assumed = append(t.Assumed, a) }
	}
	t.counter.Reset(d)
	t.steps = append(t.steps[:0], Point{})
	t.read = 0
	t.Assumed = t.Assumed[:0]
}

func (t *Totals) credit(_, to int64, growth float64) {
	if growth != 0 {
		t.steps = append(t.steps, Point{to, t.steps[len(t.steps)-1].Value + growth})
	}
}

// Add takes the next valid reading.
func (t *Totals) Add(time int64, value float64) { t.counter.Add(time, value) }

// Until returns the growth up to and including a time. The calls follow the last Add, with ascending times.
func (t *Totals) Until(time int64) float64 {
	t.counter.Finish()
	for t.read+1 < len(t.steps) && t.steps[t.read+1].Time <= time {
		t.read++
	}
	return t.steps[t.read].Value
}

// outlierFactor times the mean of the other steps makes a step suspicious.
const outlierFactor = 8

// Steady reports whether the values of a period need no readings around it, which saves most queries two searches. A counter
// that begins or ends within a fault is not steady, because the other end of the fault is a fall or an outlier.
func Steady(d *sensor.Declaration, count int, value func(i int) float64) bool {
	if d.Type == sensor.Amount || count < 2 {
		return true
	}
	largest := 0.0
	for i := 1; i < count; i++ {
		step := value(i) - value(i-1)
		if step < 0 {
			return false
		}
		largest = max(largest, step)
	}
	others := value(count-1) - value(0) - largest
	return largest == 0 || count > 2 && largest*float64(count-2) <= outlierFactor*others
}
