package anomaly

import (
	"bytes"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"unsafe"
)

const lastingEpoch = 1_770_336_000 * second // a Friday, 00:00 UTC

// incident is an alert as a caller of Monitor sees it. Times are in hours from the first message.
type incident struct {
	opened, closed float64 // closed is 0 while it is open
	first, last    Evidence
	end            End
	critical       bool
}

// recording plays a device to a Monitor.
type recording struct {
	t         *testing.T
	d         *Detector
	m         *Monitor
	row       Row
	random    *rand.Rand
	every     int64
	next      int64
	incidents []*incident
	open      [2]*incident // the latest and the earlier one
	messages  int
	openedAt  int // the message that opened the latest alert
}

func newRecording(t *testing.T, every int64) *recording {
	return &recording{t: t, d: New(DefaultParams()), m: new(Monitor), random: rand.New(rand.NewPCG(5, 5)), every: every}
}

// until sends what values gives for each time in hours, and checks that every alert shows a value outside of its band.
func (r *recording) until(hours float64, values func(h, noise float64) []float64) {
	r.t.Helper()
	for ; float64(r.next) < hours*hour; r.next += r.every {
		h := float64(r.next) / hour
		var message []Reading
		for k, x := range values(h, r.random.NormFloat64()) {
			message = append(message, Reading{uint32(k), x})
		}
		r.follow(h, r.m.Step(r.d, &r.row, lastingEpoch+r.next, message))
	}
}

func (r *recording) follow(h float64, v DeviceVerdict) {
	r.t.Helper()
	r.messages++
	switch v.Earlier {
	case Opened:
		r.open[1], r.open[0] = r.open[0], nil
	case Closed:
		r.open[1].end = v.EarlierEnd
		r.open[1].closed, r.open[1] = h, nil
	}
	e := *r.row.Evidence()
	switch v.Alert {
	case None:
		return
	case Closed:
		r.open[0].end = v.End
		r.open[0].closed, r.open = h, [2]*incident{r.open[1]}
		return
	case Opened:
		// A new event replaces an open alert that has become quiet or is much smaller (merger.announce), so that the old
		// alert cannot hide it. Within sameEvent messages it must only update that alert.
		if r.open[0] != nil {
			if r.messages-r.openedAt <= sameEvent {
				r.t.Fatalf("hour %.1f: an alert replaces one that opened %d messages ago", h, r.messages-r.openedAt)
			}
			r.open[0].closed = h
			r.open[0].end = v.End
		}
		r.openedAt = r.messages
		r.open[0] = &incident{opened: h, first: e}
		r.incidents = append(r.incidents, r.open[0])
	}
	r.open[0].critical = r.open[0].critical || v.Score >= criticalScore
	if r.open[0].last = e; !(e.Value < e.Low || e.Value > e.High) {
		r.t.Errorf("hour %.1f: %s shows a value inside its band: %s", h, e.Cause, &e)
	}
}

// from returns the n alerts that have opened from an hour on.
func (r *recording) from(hour float64, n int) (list []*incident) {
	r.t.Helper()
	for _, x := range r.incidents {
		if x.opened >= hour {
			list = append(list, x)
			r.t.Logf("%.1f to %.1f: %s, %s; then %s, %s", x.opened, x.closed, x.first.Cause, &x.first, x.last.Cause, &x.last)
		}
	}
	if len(list) != n {
		r.t.Fatalf("%d alerts from hour %v on, want %d", len(list), hour, n)
	}
	return list
}

func (x *incident) want(t *testing.T, opened, closed [2]float64, cause Cause, words string) {
	t.Helper()
	if x.opened < opened[0] || x.opened > opened[1] || x.closed < closed[0] || x.closed > closed[1] || x.last.Cause != cause || !strings.Contains(x.last.String(), words) {
		t.Errorf("alert from %.1f to %.1f: %s, %s; want it to open in %v and close in %v with %s, %q", x.opened, x.closed, x.last.Cause, &x.last, opened, closed, cause, words)
	}
}

var stillOpen [2]float64

func steady(level float64) func(_, noise float64) []float64 {
	return func(_, noise float64) []float64 { return []float64{level + 0.2*noise} }
}

func TestAlertStaysOpenWhileTheFaultLastsAndTheFaultIsNotLearned(t *testing.T) {
	r := newRecording(t, minute)
	for _, begin := range []float64{240, 300} {
		r.until(begin, steady(4))
		r.until(begin+12, steady(24))
		r.until(begin+48, steady(4))
		x := r.from(begin, 1)[0]
		x.want(t, [2]float64{begin, begin}, [2]float64{begin + 12, begin + 13.5}, CauseLevel, "reading is 2")
		if math.Abs(x.last.Expected-4) > 0.2 {
			t.Errorf("expected %v, want the level from before the fault", x.last.Expected)
		}
	}
}

func TestWarmingFreezerIsOneOpenAlert(t *testing.T) {
	for _, every := range []int64{minute, 10 * minute} {
		r := newRecording(t, every)
		r.until(240, steady(-18))
		r.until(278, func(h, noise float64) []float64 { return []float64{-18 + h - 240 + 0.2*noise} })
		x := r.from(240, 1)[0]
		if x.want(t, [2]float64{240, 243}, stillOpen, CauseLevel, "reading is"); x.last.Value < 0 {
			t.Errorf("the alert last said %s", &x.last)
		}
	}
}

func TestSlightlyDifferentLevelIsAcceptedAfterAWeekOrByAnOperator(t *testing.T) {
	r := newRecording(t, 5*minute)
	r.until(240, steady(1004))
	r.until(700, steady(1009))
	r.from(240, 1)[0].want(t, [2]float64{240, 240}, [2]float64{408, 409}, CauseLevel, "")

	r.until(730, steady(1015))
	if !New(DefaultParams()).AcceptIncident(&r.m.incident, r.m, false) {
		t.Fatal("no lasting fault to accept")
	}
	r.open[0] = nil
	r.until(1000, steady(1015))
	r.from(701, 0)
	r.until(1012, steady(1009))
	r.from(701, 1)[0].want(t, [2]float64{1000, 1000}, stillOpen, CauseLevel, "")
}

func TestSecondFaultHasItsOwnAlertWhileTheFirstLasts(t *testing.T) {
	r := newRecording(t, minute)
	two := func(a, b float64) func(_, noise float64) []float64 {
		return func(_, noise float64) []float64 { return []float64{a + 0.2*noise, b + r.random.NormFloat64()} }
	}
	r.until(120, two(4, 50))
	r.until(130, two(24, 50))
	r.until(140, two(24, 90))
	r.until(150, two(4, 90))
	r.until(190, two(4, 50))
	list := r.from(120, 2)
	list[0].want(t, [2]float64{120, 120}, [2]float64{140, 142}, CauseLevel, "reading is 2")
	list[1].want(t, [2]float64{130, 130}, [2]float64{150, 152}, CauseLevel, "")
	if list[0].last.Sensor != 0 || list[1].last.Sensor != 1 {
		t.Errorf("the alerts name the sensors %d and %d", list[0].last.Sensor, list[1].last.Sensor)
	}
}

func TestSteadyMetersHaveNoSpikeAtMidnight(t *testing.T) {
	alerts := 0
	for seed := range uint64(20) {
		r, total := newRecording(t, 10*minute), 0.0
		r.random = rand.New(rand.NewPCG(seed, 1))
		r.until(1000, func(_, _ float64) []float64 { total += 0.1 + 0.05*r.random.Float64(); return []float64{total} })
		for _, x := range r.incidents {
			if alerts++; math.Mod(x.opened+0.5, 24) < 1 {
				t.Errorf("seed %d: at hour %.1f: %s", seed, x.opened, &x.first)
			}
		}
	}
	if alerts > 28 {
		t.Errorf("%d alerts in 28 device-months", alerts)
	}
}

// water is a meter of a household, which draws now and then by day. leak is per reading.
func (r *recording) water(total *float64, use, leak float64) func(h, _ float64) []float64 {
	return func(h, _ float64) []float64 {
		if *total += leak; math.Mod(h, 24) > 6 && r.random.Float64() < 0.3 {
			*total += use * math.Ceil(20*r.random.Float64())
		}
		return []float64{*total}
	}
}

func TestFaultsOfACounter(t *testing.T) {
	for name, c := range map[string]struct {
		use, leak float64
		cause     Cause
		words     string
	}{"leak": {1, 0.4, CauseLeak, "has not paused for"}, "stopped": {0, 0, CauseFlat, ""}, "use": {2.5, 0, CauseRate, "per hour"}} {
		t.Run(name, func(t *testing.T) {
			r, total := newRecording(t, 10*minute), 1e6
			r.until(720, r.water(&total, 1, 0))
			r.until(840, r.water(&total, c.use, c.leak))
			if r.open[0] == nil {
				t.Fatal("no open alert after five days")
			}
			r.open[0].want(t, [2]float64{720, 790}, stillOpen, c.cause, c.words)
		})
	}
}

func TestBooleanHasStatesAndNoOutliers(t *testing.T) {
	r, open := newRecording(t, minute), 0.0
	door := func(chance float64) func(_, _ float64) []float64 {
		return func(_, _ float64) []float64 {
			if r.random.Float64() < chance+0.5*open {
				open = 1 - open
			}
			return []float64{open}
		}
	}
	r.until(480, door(0.01))
	if v := r.row.Verdict(0); v.Low != 0 || v.High != 1 || v.Expected != 0 && v.Expected != 1 || len(r.incidents) > 2 {
		t.Errorf("verdict %+v after %d alerts", v, len(r.incidents))
	}
	r.until(486, func(_, _ float64) []float64 { return []float64{1} })
	r.from(480, 1)[0].want(t, [2]float64{480, 481}, stillOpen, CauseLevel, "state is true, usually false")
	r.until(600, door(0.01))
	r.until(660, door(0.05))
	if r.open[0] == nil || !strings.Contains(r.open[0].last.String(), "true for") {
		t.Errorf("a door that is open five times as much: %+v", r.from(600, 1))
	}
}

// A pump's flow follows its speed, until it loses a tenth. Both stay within their ranges.
func TestBrokenRelationNamesBothValues(t *testing.T) {
	r, speed := newRecording(t, 15*minute), 0.0
	pump := func(loss func(h float64) float64) func(h, noise float64) []float64 {
		return func(h, noise float64) []float64 {
			speed = 0.97*speed + 3*r.random.NormFloat64()
			return []float64{100 + speed, (1-loss(h))*(200+2*speed) + 6*noise, 20 + r.random.NormFloat64()}
		}
	}
	r.until(720, pump(func(float64) float64 { return 0 }))
	r.until(840, pump(func(h float64) float64 { return 0.1 * min((h-720)/96, 1) }))
	if r.open[0] == nil {
		t.Fatal("no open alert")
	}
	r.open[0].want(t, [2]float64{720, 820}, stillOpen, CauseDecoupled, "the other sensors predict")
}

func TestWeeklyScheduleIsLearned(t *testing.T) {
	r := newRecording(t, 15*minute)
	r.until(8*168, func(h, noise float64) []float64 {
		if math.Mod(h, 168) >= 120 {
			return []float64{10 + noise}
		}
		return []float64{50 + noise}
	})
	for _, x := range r.incidents {
		if x.opened > 4*168 && (x.closed == 0 || x.closed > x.opened+24) {
			t.Errorf("from hour %.0f to %.0f: %s", x.opened, x.closed, &x.last)
		}
	}
}

// Whatever the readings and their times are, the state can be stored, and goes on as if it had not been.
func TestMonitorSurvivesAnyReadingsAndItsCodec(t *testing.T) {
	d := New(DefaultParams())
	for seed := range uint64(12) {
		random := rand.New(rand.NewPCG(seed, 2))
		m, stored, at, level := new(Monitor), new(Monitor), int64(lastingEpoch), make([]float64, 1+random.IntN(9))
		var row Row
		for i := range 3000 {
			at += []int64{0, minute, hour, hour, 20 * minute, -hour, 9 * hour}[random.IntN(7)]
			var message []Reading
			for k := range level {
				if random.IntN(300) == 0 {
					level[k] = []float64{0, 1, 1e-40, -1e36, 1e300, 1e9, 5}[random.IntN(7)]
				}
				if random.IntN(10) > 0 {
					message = append(message, Reading{uint32(k), level[k] + []float64{random.NormFloat64(), float64(i), 0, float64(i / 7 % 2)}[(k+int(seed))%4]})
				}
			}
			if got, want := stored.Step(d, &row, at, message), m.Step(d, &row, at, message); got != want || want.Severity != want.Severity {
				t.Fatalf("seed %d, message %d: verdict %+v, want %+v", seed, i, got, want)
			}
			if i%50 == 0 {
				b := AppendMonitor(nil, stored)
				if rest, err := DecodeMonitor(b, stored, len(level)); err != nil || len(rest) > 0 || !bytes.Equal(b, AppendMonitor(nil, m)) {
					t.Fatalf("seed %d, message %d: the state differs, or is refused: %v", seed, i, err)
				}
			}
		}
	}
}

func FuzzDecodeMonitor(f *testing.F) {
	d, m := New(DefaultParams()), new(Monitor)
	var row Row
	for i := range 400 {
		m.Step(d, &row, int64(i+1)*hour, []Reading{{0, float64(i%7 + i/390*100)}, {1, float64(i)}})
	}
	f.Add(AppendMonitor(nil, m))
	f.Fuzz(func(_ *testing.T, b []byte) {
		var m Monitor
		if _, err := DecodeMonitor(b, &m, 2); err == nil {
			for i := range 3 {
				m.Step(d, &row, int64(i+401)*hour, []Reading{{0, 1}, {1, 2}})
			}
		}
	})
}

func TestTrendsKeepTheirSize(t *testing.T) {
	if series, device := unsafe.Sizeof(Trend{}), unsafe.Sizeof(DeviceTrend{}); series != trendBytes || device > 40 {
		t.Errorf("a series takes %d bytes and a device %d, want %d and 40", series, device, trendBytes)
	}
}

// Hourly means of a fast series hardly vary, and noise that grows over days surprises no single reading.
func TestSlowFaultsOfAFastSeries(t *testing.T) {
	for cause, value := range map[Cause]func(u, noise float64) float64{
		CauseDrift:    func(u, noise float64) float64 { return 2*u + noise },
		CauseVariance: func(u, noise float64) float64 { return (1 + 2*u) * noise },
	} {
		r := newRecording(t, 20*second)
		r.until(400, func(h, noise float64) []float64 { return []float64{value(max(h-240, 0)/200, noise)} })
		if r.open[0] == nil || r.open[0].opened < 240 || r.open[0].opened > 380 {
			t.Errorf("%s: no alert is open since the fault's first days: %+v", cause, r.open[0])
		}
	}
}

func TestAftermathDoesNotReplaceTheDescriptionOfAFault(t *testing.T) {
	r := newRecording(t, minute)
	r.until(25, func(h, _ float64) []float64 {
		i := int(math.Round(h * 60))
		if i > 1200 && i < 1220 {
			return []float64{90}
		}
		return []float64{20 + float64(i*7919%100)/100}
	})
	if len(r.incidents) != 1 || r.incidents[0].closed == 0 || r.incidents[0].last.Value != 90 {
		t.Fatalf("got %d alerts, want a closed one that shows 90; the last evidence is %s", len(r.incidents), r.row.Evidence())
	}
}
