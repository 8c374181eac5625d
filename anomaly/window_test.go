package anomaly

import (
	"hash/crc32"
	"math"
	"testing"
)

func shutdown(h, noise float64) []float64 {
	if math.Mod(h, 168) >= 120 {
		return []float64{0}
	}
	return []float64{50 + noise}
}

func battery(h, noise float64) []float64 { return []float64{3600 - h/6 + mul(3, noise)} }

func TestWeeklyShutdownIsNoFlatLine(t *testing.T) {
	r := newRecording(t, 5*minute)
	r.until(8*168, shutdown)
	for _, x := range r.incidents {
		if x.opened > 2*168 && x.first.Cause == CauseFlat {
			t.Errorf("hour %.0f: %s", x.opened, &x.first)
		}
	}
}

func TestAcceptedDriftIsNotRaisedEveryFortnight(t *testing.T) {
	r := newRecording(t, 15*minute)
	r.until(180*24, battery)
	if len(r.incidents) == 0 || len(r.incidents) > 8 {
		t.Errorf("%d alerts in six months, want 1 to 8", len(r.incidents))
	}
}

func TestFlatLineShowsTheExactReading(t *testing.T) {
	r := newRecording(t, hour)
	r.until(100, steady(13))
	r.until(120, func(_, _ float64) []float64 { return []float64{13.155} })
	r.from(100, 1)[0].want(t, [2]float64{100, 110}, stillOpen, CauseFlat, "unchanged at 13.155 for")
}

func TestHourlyBurstsFillTheirWindows(t *testing.T) {
	r := newRecording(t, second)
	for h := range int64(100) {
		r.next = h * hour
		r.until(float64(h)+0.005, steady(4))
	}
	if age := r.m.series[0].trend.age; age < judgeAfter {
		t.Errorf("%d windows after 100 hours, want at least %d", age, judgeAfter)
	}
}

// Replicas of different builds must agree while a cluster is at that level.
func TestLevel13KeepsItsArithmetic(t *testing.T) {
	var states []byte
	for _, values := range []func(h, noise float64) []float64{shutdown, func(h, noise float64) []float64 {
		x := battery(h, noise)[0]
		return []float64{x, x + noise, x - noise, -x, noise, math.Mod(h, 24), math.Mod(h, 5)}
	}} {
		r := newRecording(t, 5*minute)
		r.d = r.d.Level13()
		r.until(200, values)
		r.next += 45 * minute
		r.until(1000, values)
		states = AppendMonitor(states, r.m)
	}
	if got, want := crc32.ChecksumIEEE(states), uint32(0xebd06140); got != want {
		t.Errorf("checksum of the states is %#x, want %#x", got, want)
	}
}

// BenchmarkHourlyMessage is the worst case: every message ends a window.
func BenchmarkHourlyMessage(b *testing.B) {
	r, message := newRecording(nil, hour), make([]Reading, 4)
	for b.Loop() {
		for k := range message {
			message[k] = Reading{uint32(k), r.random.NormFloat64()}
		}
		if r.next += r.every; r.next > 365*day {
			r.m, r.next = new(Monitor), 0
		}
		r.m.Step(r.d, &r.row, lastingEpoch+r.next, message)
	}
}
