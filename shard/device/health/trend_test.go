package health

import (
	"math"
	"math/rand/v2"
	"testing"
)

// fit is the trend of samples so many periods apart; value gets the time in days.
func fit(samples int, periods float64, value func(days float64) float64) (t trend) {
	for i := range samples {
		t.add(periods, value(float64(i)*periods/periodsPerDay))
	}
	return t
}

func TestTrendFindsTheSlope(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for name, c := range map[string]struct {
		samples                int
		periods, slope, within float64
		value                  func(days float64) float64
	}{
		"percent in whole numbers": {3000, 1, -0.5, 0.1, func(d float64) float64 { return math.Round(90 - 0.5*d) }},
		"volts, slowly":            {9000, 1, -0.0002, 0.00005, func(d float64) float64 { return 3.6 - 0.0002*d + 0.002*rnd.NormFloat64() }},
		"a noisy radio":            {2000, 1, -2, 0.3, func(d float64) float64 { return -60 - 2*d + 4*rnd.NormFloat64() }},
		"once a day":               {30, periodsPerDay, -0.3, 0.05, func(d float64) float64 { return 100 - 0.3*d + 0.2*rnd.NormFloat64() }},
		"four exact readings":      {4, 13, -5, 0.01, func(d float64) float64 { return 50 - 5*d }},
		"a new drain":              {14000, 1, -3, 0.6, func(d float64) float64 { return 100 - 0.1*d - 2.9*max(0, d-30) }},
		"constant":                 {5000, 1, 0, 0, func(float64) float64 { return 3.3 }},
		"the largest values":       {5000, 1, 0, 0, func(float64) float64 { return valueMost * float64(2*rnd.IntN(2)-1) }},
	} {
		tr := fit(c.samples, c.periods, c.value)
		if got, ok := tr.perDay(); !ok || !(math.Abs(got-c.slope) <= c.within) {
			t.Errorf("%s: trend %v a day (%v), want %v", name, got, ok, c.slope)
		}
	}
}

func TestNoiseIsHardlyEverATrend(t *testing.T) {
	rnd, looks, found := rand.New(rand.NewPCG(3, 4)), 0, 0
	for range 2000 {
		var tr trend
		for range 40 {
			tr.add(13, -70+4*rnd.NormFloat64())
			if slope, ok := tr.perDay(); ok {
				if looks++; slope != 0 {
					found++
				}
			}
		}
	}
	if looks == 0 || found*1000 > looks {
		t.Errorf("%d trends in %d looks at noise, want one in a thousand at most", found, looks)
	}
}

func TestTrendNeedsAboutAnHour(t *testing.T) {
	falling := func(d float64) float64 { return 50 - 100*d }
	early, enough := fit(10, 1, falling), fit(14, 1, falling)
	if _, ok := early.perDay(); ok {
		t.Error("there is a trend after 45 minutes")
	}
	if _, ok := enough.perDay(); !ok {
		t.Error("there is none after an hour")
	}
}
