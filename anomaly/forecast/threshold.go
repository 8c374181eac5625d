package forecast

import (
	"math"
	"time"
)

// Threshold is a value that a series may fall or rise to.
type Threshold struct {
	Value float64
	Above bool // it is reached by values at or above it, and otherwise by those at or below it
}

// Crossing has the times from the latest reading until the forecast and its bounds first reach a threshold. They are nil if that does not
// happen within the horizon, and 0 if the latest reading has reached it.
type Crossing struct {
	Threshold
	Expected             *time.Duration
	Earliest80, Latest80 *time.Duration
	Earliest95, Latest95 *time.Duration
}

// crossing examines a forecast whose points stand for the times centre microseconds after their own.
func (t *Threshold) crossing(f *Forecast, centre int64) *Crossing {
	var times [5]*time.Duration // in the order of Point.values
	for k := range times {
		times[k] = t.reached(f, centre, k)
	}
	if t.Above {
		return &Crossing{Threshold: *t, Expected: times[2], Earliest80: times[3], Latest80: times[1], Earliest95: times[4], Latest95: times[0]}
	}
	return &Crossing{Threshold: *t, Expected: times[2], Earliest80: times[1], Latest80: times[3], Earliest95: times[0], Latest95: times[4]}
}

// reached interpolates between the points of one curve.
func (t *Threshold) reached(f *Forecast, centre int64, curve int) *time.Duration {
	distance := func(v float64) float64 {
		if t.Above {
			return t.Value - v
		}
		return v - t.Value
	}
	before, left := 0.0, distance(f.Latest.Value)
	if left <= 0 {
		return new(time.Duration(0))
	}
	for i := range f.Points {
		at, d := float64(f.Points[i].Time+centre-f.Latest.Time), distance(*f.Points[i].values()[curve])
		if at <= 0 {
			continue
		}
		if d <= 0 {
			micros := before + (at-before)*left/(left-d)
			return new(max(time.Duration(math.Round(micros/1000)), 1) * time.Millisecond)
		}
		before, left = at, d
	}
	return nil
}
