package peers

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	hour  = 3600_000_000
	epoch = 20_000 * 24 * hour
)

// play sends four readings an hour; NaN is none. With detect, it also returns the anomalies of the detectors, oldest first.
func play(devices, days int, detect bool, value func(device int, h float64) float64) (r *Replay, found []*telemetry.Anomaly) {
	r = NewReplay(new(Comparison).Subject("test"))
	d, monitors, open := anomaly.New(anomaly.DefaultParams()), make([]anomaly.Monitor, devices), make([]*telemetry.Anomaly, devices)
	var row anomaly.Row
	for i := range days * 96 {
		for device := range devices {
			t, x := epoch+int64(i)*hour/4, value(device, float64(i)/4)
			if math.IsNaN(x) {
				continue
			}
			if r.Observe(fmt.Sprint(device), t, x); !detect {
				continue
			}
			v := monitors[device].Step(d, &row, t, []anomaly.Reading{{Value: x}})
			if v.Alert == anomaly.Opened {
				open[device] = &telemetry.Anomaly{Device: fmt.Sprint(device), Opened: t}
				found = append(found, open[device])
			}
			if a, e := open[device], row.Evidence(); v.Alert == anomaly.Closed {
				a.Closed = t
			} else if v.Alert != anomaly.None {
				a.Cause, a.Value, a.Expected, a.Detail = v.Cause.String(), e.Value, e.Expected, e.String()
			}
		}
	}
	r.Flush()
	return r, found
}

func describe(list []*telemetry.Anomaly) (texts []string) {
	for _, a := range list {
		texts = append(texts, fmt.Sprintf("%s %s, days %d to %d", a.Device, a.Cause, (a.Opened-epoch)/hour/24, max((a.Closed-epoch)/hour/24, -1)))
	}
	slices.Sort(texts)
	return texts
}

func factors(random *rand.Rand, n int, spread float64) (f []float64) {
	for range n {
		f = append(f, 1+spread*random.NormFloat64())
	}
	return f
}

func TestInvertersThatLagOrStopAreFoundUnderClouds(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 1))
		gain, clouds := factors(random, 23, 0.01), factors(random, 20*24, 0.25)
		gain[0] = 0.93
		r, _ := play(len(gain), 20, false, func(device int, h float64) float64 {
			sun := max(math.Sin((h-6)*math.Pi/12)-0.01, 0)
			switch stopped := h >= 10*24+9 && h < 13*24; {
			case stopped && device == 2, sun == 0 && seed%2 == 0:
				return math.NaN()
			case stopped && device == 1:
				return 0
			case device == 3 && h == 5*24+12:
				return -1e30
			}
			return 5000 * sun * max(clouds[int(h)], 0.2) * gain[device] * (1 + 0.02*random.NormFloat64())
		})
		want := []string{"0 below peers, days 0 to -1", "1 stopped while peers run, days 10 to 13", "2 stopped while peers run, days 10 to 13"}
		if got := describe(r.Alerts); !slices.Equal(got, want) {
			t.Errorf("seed %d: alerts are %q, want %q", seed, got, want)
		}
	}
}

func TestHeatWaveIsOneEventAndHidesNoFault(t *testing.T) {
	for seed, ramp := range []float64{0.1, 6, 24, 48} {
		random := rand.New(rand.NewPCG(uint64(seed), 2))
		size, response := factors(random, 100, 0.08), factors(random, 100, 0.15)
		size[0] = 1.6
		r, found := play(len(size), 32, true, func(device int, h float64) float64 {
			heat := max(min((h-20*24)/ramp, (25*24-h)/ramp, 1), 0)
			x := size[device]*(10+1.5*math.Sin(h*math.Pi/12)+4*heat*response[device]) + 0.3*random.NormFloat64()
			if device == 1 && h >= 23*24 && h < 23*24+2 {
				return x + 25
			}
			return x
		})
		var events, own []*telemetry.Anomaly
		for _, a := range found {
			if e := r.Explain(a, events); e != nil && !slices.Contains(events, e) {
				events = append(events, e)
			} else if a.Wave == "" && a.Opened >= epoch+20*24*hour {
				own = append(own, a)
				t.Log(ramp, a.Device, a.Cause, (a.Opened-epoch)/hour, a.Detail)
			}
		}
		if got := describe(r.Alerts); !slices.Equal(got, []string{"0 above peers, days 0 to -1"}) {
			t.Errorf("ramp of %v h: the differences are %q, want only that of room 0", ramp, got)
		}
		if len(found) < 90 || len(events) != 1 || events[0].Closed < epoch+24*24*hour || events[0].Closed > epoch+27*24*hour {
			t.Errorf("ramp of %v h: %d anomalies give the events %q, want one that ends with the heat", ramp, len(found), describe(events))
		}
		if len(own) > 4 || !slices.ContainsFunc(own, func(a *telemetry.Anomaly) bool { return a.Device == "1" }) {
			t.Errorf("ramp of %v h: %q remain, want the fault of room 1 and few others", ramp, describe(own))
		}
	}
}

func TestHealthyGroupsAreQuiet(t *testing.T) {
	var random *rand.Rand
	for name, value := range map[string]func(size float64) float64{
		"around zero": func(size float64) float64 { return 10*(size-1) + random.NormFloat64() },
		"noise only":  func(float64) float64 { return random.ExpFloat64() },
		"on and off":  func(size float64) float64 { return size * float64(random.IntN(2)) },
		"rare events": func(float64) float64 { return float64(random.IntN(200) / 199) },
		"constant":    func(float64) float64 { return 7 },
	} {
		alerts := 0
		random = rand.New(rand.NewPCG(3, 3))
		for _, n := range []int{5, 8, 20, 300} {
			size := factors(random, n, 0.1)
			r, _ := play(n, 10, false, func(device int, _ float64) float64 { return value(size[device]) })
			alerts += len(r.Alerts)
		}
		if alerts > 5 {
			t.Errorf("%s: %d alerts in 111 device-months", name, alerts)
		}
	}
}

func TestOneOfAHundredThousandIsFoundAndRecovers(t *testing.T) {
	random := rand.New(rand.NewPCG(4, 4))
	g, size := Group{Subject: new(Comparison).Subject("test")}, factors(random, 100_000, 0.08)
	for i := range size {
		g.Members = append(g.Members, NewValues(fmt.Sprint(i)))
	}
	var alerts []telemetry.Anomaly
	for window, factor := range []float64{1.6, 1} {
		size[7] = factor
		for i, v := range g.Members {
			for step := range int64(Window) {
				v.Set(step, size[i]+0.1*random.NormFloat64())
			}
		}
		g.Judge(int64(window+1)*Window, func(device string) *telemetry.Anomaly {
			if window == 1 && device == alerts[0].Device {
				return &alerts[0]
			}
			return nil
		}, func(a telemetry.Anomaly) { alerts = append(alerts, a) })
		if len(alerts) != window+1 || alerts[window].Device != "7" || (alerts[window].Closed != 0) != (window == 1) {
			t.Fatalf("after window %d, the changes are %+v", window, alerts)
		}
	}
}

func TestPeersThatFailTogetherAreAllFound(t *testing.T) {
	for _, c := range []struct {
		devices, failed int
		share           float64 // of the usual power
		cause           string
	}{
		{20, 4, 0, CauseStopped}, {20, 7, 0, CauseStopped}, {20, 15, 0, CauseStopped}, {6, 3, 0, CauseStopped}, {200, 80, 0, CauseStopped},
		{20, 7, 0.005, CauseStopped}, {20, 7, math.NaN(), CauseStopped}, {20, 7, 0.6, CauseBelow}, {200, 60, 0.6, CauseBelow},
	} {
		random := rand.New(rand.NewPCG(5, 5))
		gain := factors(random, c.devices, 0.01)
		r, _ := play(c.devices, 7, false, func(device int, h float64) float64 {
			x := 5000 * max(math.Sin((h-6)*math.Pi/12)-0.01, 0) * gain[device] * (1 + 0.02*random.NormFloat64())
			if device < c.failed && h >= 2*24+9 && h < 5*24 {
				return c.share * x
			}
			return x
		})
		var want []string
		for device := range c.failed {
			want = append(want, fmt.Sprintf("%d %s, days 2 to 5", device, c.cause))
		}
		slices.Sort(want)
		if got := describe(r.Alerts); !slices.Equal(got, want) {
			t.Errorf("%+v: alerts are %q", c, got)
		}
	}
}
