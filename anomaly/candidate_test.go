package anomaly

import (
	"math"
	"testing"
)

func indoors(_, noise float64) []float64 { return []float64{10 + 0.02*noise} }

func outdoors(h, noise float64) []float64 {
	return []float64{14 + 2*math.Sin(h*math.Pi/12) + 0.02*noise}
}

func TestNewDailyCycleIsOneAlertThatEndsAsAcceptedAtLevel20(t *testing.T) {
	r := newRecording(t, 15*minute)
	r.d = r.d.Level20()
	r.until(480, indoors)
	r.until(600, outdoors)
	if n := r.m.candidates.Len(); n != 1 {
		t.Fatalf("%d candidates during the fault, want 1", n)
	}
	r.until(2000, outdoors)
	if x := r.from(480, 1)[0]; x.end != EndAccepted || x.closed > 650 || r.m.candidates.Len() != 0 {
		t.Fatalf("the alert is %+v, with %d candidates left", x, r.m.candidates.Len())
	}
	r.until(2001, steady(30))
	r.wantAlert(2000)
}

func TestOperatorAcceptsANewDailyCycle(t *testing.T) {
	for after, further := range map[float64]int{1: 1, 8: 1, 32: 0, 100: 0} { // a few hours do not show the cycle
		r := newRecording(t, 15*minute)
		r.until(480, indoors)
		r.until(480+after, outdoors)
		if e := r.open[0].last; !r.d.AcceptIncident(&r.m.incident, r.m, false) {
			r.d.Expect(r.m.sensor(0), e.Cause, e.Value-e.Expected)
		}
		r.open[0] = nil
		r.incidents = nil
		r.until(1500, outdoors)
		if len(r.incidents) > further || r.open[0] != nil {
			t.Errorf("accepted after %v hours: %d further alerts, want at most %d", after, len(r.incidents), further)
		}
	}
}

func TestLossOfPressureStaysOpenUntilItRecovers(t *testing.T) {
	pressure := func(level float64) func(h, noise float64) []float64 {
		return func(h, noise float64) []float64 { return []float64{level + 2*math.Sin(1.2*h) + 0.01*noise} }
	}
	r := newRecording(t, 10*second)
	r.until(30, pressure(100))
	r.until(42, pressure(60))
	r.until(44, pressure(100))
	if x := r.from(30, 1)[0]; x.end != EndRecovered || x.closed < 42 || !x.critical || r.m.candidates.Len() != 0 {
		t.Errorf("the alert is %+v, with %d candidates left", x, r.m.candidates.Len())
	}
}

func TestOverlappingAlertsHaveTheirOwnEnds(t *testing.T) {
	r := newRecording(t, 5*minute)
	r.until(600, func(h, noise float64) []float64 {
		return []float64{10_000 + 100*float64(bit(h >= 300)) + noise, 100*float64(bit(h >= 450 && h < 500)) + r.random.NormFloat64()}
	})
	if list := r.from(300, 2); list[0].end != EndAccepted || list[1].end != EndRecovered {
		t.Errorf("the ends are %d and %d, want accepted and recovered", list[0].end, list[1].end)
	}
}

func TestLevel20ContinuesWithTheStateOfLevel19(t *testing.T) {
	r := newRecording(t, 15*minute)
	current := r.d
	r.d = current.Level19()
	r.until(480, indoors)
	r.until(520, outdoors)
	if _, err := DecodeMonitor(AppendMonitor(nil, r.m), r.m, 1); err != nil || r.m.candidates.Len() != 0 {
		t.Fatalf("level 19 has %d candidates, error %v", r.m.candidates.Len(), err)
	}
	r.d = current
	r.until(560, outdoors)
	r.until(580, indoors)
	r.from(480, 1)[0].want(t, [2]float64{480, 480}, [2]float64{560, 572}, CauseLevel, "")
	r.until(581, outdoors)
	r.wantAlert(580)
}
