package anomaly

import (
	"math"
	"slices"
	"testing"
	"time"
)

func TestScheduledResetsAreLearnedAndOthersAlert(t *testing.T) {
	const extra, summer = 100*24 + 13, 70*24 + 12 // hours of an unscheduled reset, and of a change of the clocks
	for name, c := range map[string]struct {
		due  func(time.Time) bool
		want []float64
	}{
		"weekly":  {func(at time.Time) bool { return at.Weekday() == time.Friday }, []float64{7 * 24, 14 * 24, extra}},
		"monthly": {func(at time.Time) bool { return at.Day() == 1 }, []float64{23 * 24, 54 * 24, extra}},
	} {
		r, total := newRecording(t, 5*minute), 0.0
		meter := func(h, _ float64) []float64 {
			local := time.UnixMicro(lastingEpoch + r.next).UTC().Add(time.Duration(bit(h > summer)) * time.Hour)
			if total += 1 + r.random.Float64(); h == extra || c.due(local) && local.Hour()+local.Minute() == 0 {
				total = 0
			}
			return []float64{total}
		}
		r.until(summer, meter)
		if _, err := DecodeMonitor(AppendMonitor(nil, r.m), r.m, 1); err != nil {
			t.Fatal(err)
		}
		r.until(180*24, meter)
		var got []float64
		for _, x := range r.incidents {
			if x.first.Cause == CauseReset {
				got = append(got, x.opened)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: reset alerts at hours %v, want %v", name, got, c.want)
		}
	}
}

func TestRefillsAreLearnedAndFaultsOfATankAlert(t *testing.T) {
	const period, begin = 200.0, 12*200 + 30 // hours
	for name, fault := range map[string]func(hours float64) float64{
		"leak":     func(hours float64) float64 { return -8 * hours },
		"theft":    func(float64) float64 { return -20 },
		"overfill": func(float64) float64 { return 60 },
	} {
		for _, sign := range []float64{1, -1} { // a level, or the distance to the surface
			r := newRecording(t, 10*minute)
			level := func(h, noise float64) float64 { return 90 - 70*math.Mod(h, period)/period + 0.2*noise }
			r.until(begin, func(h, noise float64) []float64 { return []float64{sign * level(h, noise)} })
			for _, x := range r.incidents {
				if x.opened >= 3*period && math.Mod(x.opened, period) < 2 {
					t.Errorf("sign %v: the refill at hour %.0f alerts: %s", sign, x.opened, &x.first)
				}
			}
			before := len(r.incidents)
			r.until(begin+4, func(h, noise float64) []float64 { return []float64{sign * (level(h, noise) + fault(h-begin))} })
			if got := len(r.incidents) - before; got != 1 {
				t.Errorf("%s, sign %v: %d alerts, want 1", name, sign, got)
			}
		}
	}
}
