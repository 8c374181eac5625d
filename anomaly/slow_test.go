package anomaly

import (
	"math"
	"strings"
	"testing"
)

// wantOpen checks that the latest alert has been open since an hour of the period.
func (r *recording) wantOpen(from, to float64) *incident {
	r.t.Helper()
	x := r.open[0]
	if x == nil || x.opened < from || x.opened > to {
		r.t.Fatalf("no alert is open since hour %v to %v: the latest is %+v", from, to, x)
	}
	return x
}

func TestReadingsAndSlowFaultsShareTheTarget(t *testing.T) {
	const months = 60
	r, x := newRecording(t, 30*minute), make([]float64, 4)
	r.until(months*720, func(_, _ float64) []float64 {
		for k := range x {
			x[k] = 0.95*x[k] + r.random.NormFloat64()
		}
		return x
	})
	if n := len(r.incidents); n > 0.9*months {
		t.Errorf("%d alerts in %d months", n, months)
	}
}

// The rarer the episodes of a device are, the more nats an ordinary message has.
func TestOrdinaryMessagesDoNotKeepAnAlertOpen(t *testing.T) {
	r := newRecording(t, hour)
	r.d = r.d.Level18()
	two := func(spike float64) func(_, noise float64) []float64 {
		return func(_, noise float64) []float64 { return []float64{spike + noise, r.random.NormFloat64()} }
	}
	r.until(1000, two(0))
	r.until(1001, two(30))
	for h := 1002.0; h < 1150; h++ {
		r.m.device.whole.rate = 1e-30
		r.until(h, two(0))
	}
	if len(r.incidents) == 0 || r.open[0] != nil && r.open[0].opened <= 1000 {
		t.Errorf("the alert of a spike is missing, or open after six days: %+v", r.open[0])
	}
}

// fridge draws 80 W for a share of each cycle of 67 minutes.
func fridge(share float64) func(h, noise float64) []float64 {
	return func(h, noise float64) []float64 {
		return []float64{80*float64(bit(math.Mod(h*60/67, 1) < share)) + 0.5*noise}
	}
}

func TestChangedDutyCycleIsFound(t *testing.T) {
	r := newRecording(t, 15*minute)
	r.until(720, fridge(0.4))
	r.until(768, fridge(0.51))
	r.wantOpen(720, 768)
}

func TestInvalidReadingOfAYoungSeriesDoesNotHideSlowFaults(t *testing.T) {
	for _, at := range []float64{0, 5, 30} {
		r := newRecording(t, 5*minute)
		r.until(at, fridge(0.4))
		r.until(at+0.01, steady(-9999))
		r.until(480, fridge(0.4))
		r.until(528, fridge(0.7))
		r.wantOpen(480, 510)
	}
}

func TestRelationOutlastsTheAbsenceOfASensor(t *testing.T) {
	r := newRecording(t, 15*minute)
	pair := func(n int) func(h, noise float64) []float64 {
		return func(h, noise float64) []float64 {
			x := math.Sin(h / 4)
			return []float64{x + 0.1*noise, x + 0.1*r.random.NormFloat64()}[:n]
		}
	}
	r.until(240, pair(2))
	before := mul(float64(r.m.series[0].trend.related[0]), unitRelated)
	r.until(480, pair(1))
	if after := mul(float64(r.m.series[0].trend.related[0]), unitRelated); before < 0.98 || math.Abs(after-before) > 0.005 {
		t.Errorf("correlation is %.3f before and %.3f after ten days without the sensor", before, after)
	}
}

// array has the power of a solar array, the irradiance, and a sensor of its own.
func (r *recording) array(yield, other float64) func(h, noise float64) []float64 {
	return func(h, noise float64) []float64 {
		sun := max(math.Sin((h-6)*math.Pi/12), 0) * (0.8 + 0.2*math.Sin(h/17))
		return []float64{yield*sun*(1+0.5*noise) + 0.001*r.random.NormFloat64(), sun + 0.001*r.random.NormFloat64(), other + r.random.NormFloat64()}
	}
}

func TestLostYieldStaysOneAlertThroughTheNights(t *testing.T) {
	r := newRecording(t, 15*minute)
	r.until(720, r.array(1, 0))
	r.until(860, r.array(0.35, 0))
	r.from(720, 1)
	r.wantOpen(720, 760)
}

func TestBrokenRelationHasItsOwnAlertWhileAnotherFaultLasts(t *testing.T) {
	r := newRecording(t, 15*minute)
	r.until(720, r.array(1, 0))
	r.until(768, r.array(1, 4))
	r.until(860, r.array(0.2, 4))
	if x := r.from(720, 2)[1]; x.opened < 768 || x.first.Sensor == 2 {
		t.Errorf("the second alert opens at hour %.0f for sensor %d", x.opened, x.first.Sensor)
	}
}

func TestEnvelopesDoNotShrinkWhileARelatedSensorIsFaulty(t *testing.T) {
	r := newRecording(t, 15*minute)
	r.d = r.d.Level18() // later ones hold such a step before its windows see it
	r.until(600, r.array(1, 0))
	r.until(640, r.array(1, 4))
	r.wantOpen(600, 640)
	healthy := &r.m.series[1].trend
	healthy.age = 2 * shrinkEvery
	before := healthy.bands[trackMean]
	r.until(700, r.array(1, 4))
	if after := healthy.bands[trackMean]; after.hi < before.hi-1 || after.lo > before.lo+1 {
		t.Errorf("the envelope has shrunk from %+v to %+v", before, after)
	}
}

func TestFaultThatHasEndedWidensItsEnvelopeByHalfAMargin(t *testing.T) {
	trend := Trend{age: 1000, flags: flagFaulty}
	e := &trend.bands[trackResidual]
	e.include(stepOf(2))
	w := window{Sensor: Sensor{Trend: &trend}, unexplained: 0.5}
	for i := range 60 {
		w.excess = 0
		w.track(trackResidual, 10*float64(bit(i < 20)), 0, 2, false)
		w.conclude()
	}
	if hi := e.hi.float(); hi < 3 || hi > 3.4 {
		t.Errorf("the envelope ends at %.2f, want 2 and half of a margin of 2", hi)
	}
}

func TestRarelyUsedMeterIsACounter(t *testing.T) {
	r, total := newRecording(t, minute), 5000.0
	r.until(120, func(h, _ float64) []float64 {
		total += float64(bit(math.Mod(h, 48) > 7.2 && math.Mod(h, 48) < 7.7))
		return []float64{total}
	})
	if !r.m.series[0].trend.is(flagCounter) {
		t.Error("a series that has only risen for five days is a gauge")
	}
}

func TestMeterThatRestedInSummerIsMissedInWinter(t *testing.T) {
	r, total := newRecording(t, hour), 1e6
	gas := func(use float64) func(_, _ float64) []float64 {
		return func(_, _ float64) []float64 { total += use * r.random.Float64(); return []float64{total} }
	}
	r.until(240, gas(1))
	r.until(2400, gas(0))
	r.until(4000, gas(1))
	if longest := r.m.series[0].trend.longest[0]; longest > pauseKept {
		t.Errorf("after nine weeks of steady use, a pause of %d hours is normal", longest)
	}
}

func TestEvidenceResolvesTheBand(t *testing.T) {
	for want, e := range map[string]Evidence{
		"reading is 24.14, expected 3.495 to 4.514":          {Value: 24.14, Low: 3.4951, High: 4.5139},
		"reading is 295512.3, expected 295279.2 to 295281.1": {Value: 295512.31, Low: 295279.248, High: 295281.07},
		"reading is 1000.2, expected 1000.3 to 1020":         {Value: 1000.21, Low: 1000.34, High: 1020},
		"reading is 5, expected 4 to 4":                      {Value: 5, Low: 4, High: 4},
	} {
		if e.precise = true; e.String() != want {
			t.Errorf("got %q, want %q", &e, want)
		}
	}
	r, total := newRecording(t, 10*minute), 295000.0
	r.until(240, r.water(&total, 0.1, 0.01))
	total += 200
	r.until(241, r.water(&total, 0.1, 0.01))
	words := strings.Fields(r.from(240, 1)[0].first.String())
	if n := len(words); words[n-1] == words[n-3] {
		t.Errorf("the band has no width: %q", words)
	}
}
