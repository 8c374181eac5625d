package anomaly

import (
	"math"
	"testing"
)

func TestOnlyLargeAndLastingFaultsAreCritical(t *testing.T) {
	for _, c := range []struct {
		level, change, hours float64
		critical             bool
	}{{4, 500, 0.05, false}, {4, 2, 0.5, false}, {4, 2, 2, true}, {1000, 20, 10, false}, {4, 20, 1, true}} {
		r := newRecording(t, minute)
		r.until(100, steady(c.level))
		r.until(100+c.hours, steady(c.level+c.change))
		r.until(120, steady(c.level))
		if x := r.from(100, 1)[0]; x.critical != c.critical {
			t.Errorf("%+v: critical is %v", c, x.critical)
		}
	}
}

func TestOnlyAVeryLargeFaultIsCriticalWithinAMinute(t *testing.T) {
	for _, c := range []struct {
		change, seconds float64
		critical        bool
	}{{25, 50, true}, {25, 20, false}, {8, 50, false}, {8, 400, true}} {
		r := newRecording(t, second)
		r.until(1, steady(10))
		r.until(1+c.seconds/3600, steady(10+c.change))
		if x := r.from(1, 1)[0]; x.critical != c.critical {
			t.Errorf("%+v: critical is %v", c, x.critical)
		}
	}
}

func TestBatteryLosesItsStepsQuietly(t *testing.T) {
	for _, unit := range []float64{1, 0.01} {
		r := newRecording(t, hour)
		r.until(80*250, func(h, _ float64) []float64 { return []float64{unit * (100 - math.Floor(h/250))} })
		r.from(0, 0)
		r.until(80*250+1, func(_, _ float64) []float64 { return []float64{2 * unit} })
		r.wantAlert(80 * 250)
	}
}

func TestErrorCodesOfTheFirstDayDoNotBlind(t *testing.T) {
	for _, c := range []struct{ at, hours, code float64 }{{4, 0.8, -127}, {0, 0.8, -127}, {0.5, 1, 85}, {4, 3, 65535}, {20, 1, -9999}} {
		r := newRecording(t, 5*minute)
		r.until(c.at, steady(4))
		r.until(c.at+c.hours, func(_, _ float64) []float64 { return []float64{c.code} })
		r.until(120, steady(4))
		r.until(121, steady(14))
		t.Logf("%+v", c)
		r.wantAlert(120)
	}
}

func TestDeviationThatLastsAlertsWithinTheUsualPeaks(t *testing.T) {
	for fault, usual := range map[float64]func(h, noise float64) []float64{
		15: func(_, noise float64) []float64 { return []float64{5 + 0.2*noise + 10*float64(bit(noise > 2.2))} },
		0:  func(_, noise float64) []float64 { return []float64{5 + math.Exp(2.7+noise/2)} },
	} {
		r := newRecording(t, 5*minute)
		r.until(600, usual)
		r.until(600.7, steady(fault))
		r.wantOpen(600, 601)
	}
}

func daylight(h float64) float64 { return max(math.Sin((math.Mod(h, 24)-6)*math.Pi/12.6), 0) }

func TestFirstSunsetIsNoCounterReset(t *testing.T) {
	r := newRecording(t, 15*minute)
	r.until(72, func(h, _ float64) []float64 { return []float64{900 * daylight(h)} })
	r.from(0, 0)
}

func TestEarlyOutagesDoNotHideALaterOne(t *testing.T) {
	r := newRecording(t, 15*minute)
	r.until(375, func(h, noise float64) []float64 {
		light := daylight(h) * (0.3 + 0.7*r.random.Float64())
		stopped := h >= 35 && h < 38 || h >= 58 && h < 61 || h >= 371
		return []float64{light * (100 + 2*noise) * float64(bit(!stopped)), 1000 * light}
	})
	if x := r.wantOpen(371, 373); x.last.Sensor != 0 {
		t.Errorf("the alert blames the light: %s", &x.last)
	}
}
