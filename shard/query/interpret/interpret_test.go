package interpret

import (
	"bytes"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/sensor"
)

const someDay = 20_000 * day

var midnight = sensor.Declaration{Sensor: "v", Type: sensor.ResettingCounter, ResetAt: "00:00"}

// hours returns a history from pairs of an hour and a value.
func hours(pairs ...float64) (h History) {
	for i := 0; i < len(pairs); i += 2 {
		h.Times = append(h.Times, someDay+int64(pairs[i]*hour))
		h.Values = append(h.Values, pairs[i+1])
	}
	return h
}

func TestADailyCounterResetsOnlyAtItsTime(t *testing.T) {
	for name, c := range map[string]struct {
		readings History
		want     float64
	}{
		"a low reading at noon":              {hours(6, 0, 11, 500, 12, 100, 13, 600, 24, 0, 30, 50), 650},
		"zeros in the evening":               {hours(6, 0, 11, 100, 17, 300, 19, 0, 23, 300, 24, 0, 34, 70), 370},
		"a day that ends with zeros":         {hours(6, 0, 11, 100, 17, 300, 19, 0, 34, 70), 370},
		"the total stays until dawn":         {hours(6, 0, 18, 300, 24, 300, 29, 300, 30, 0, 34, 70), 370},
		"the total returns after the reset":  {hours(6, 0, 18, 300, 24, 0, 24.25, 300, 24.5, 0, 34, 70), 370},
		"a slow clock":                       {hours(6, 0, 23.75, 300, 24.25, 310, 24.5, 5, 34, 70), 380},
		"a fast clock":                       {hours(6, 0, 9, 50, 12, 100, 15, 150, 18, 200, 23.5, 300, 23.75, 2, 24.25, 9, 34, 70), 370},
		"a gap over the reset":               {hours(6, 0, 18, 300, 40, 400), 700},
		"one reading a day":                  {hours(23, 0, 47, 500, 71, 480, 95, 480, 119, 520), 1980},
		"a day without a reset":              {hours(6, 0, 18, 300, 24, 300, 30, 300, 31, 320, 40, 500), 500},
		"the same small total on two days":   {hours(6, 0, 12, 1, 24, 0, 36, 1), 2},
		"a low reading after an idle night":  {hours(0, 0, 24, 0, 30, 10, 33, 200, 34, 50, 35, 300), 300},
		"a spike that the next ones refute":  {hours(6, 0, 10, 100, 11, 65535, 12, 120), 120},
		"a counter that begins within a day": {hours(12, 400, 13, 450, 25, 10), 60},
	} {
		if _, got := totalsOf(&midnight, []History{c.readings}); got != c.want {
			t.Errorf("%s: the increase of %v is %v, want %v", name, c.readings.Values, got, c.want)
		}
	}
}

func TestResetsFollowTheClocksOfTheZone(t *testing.T) {
	d := sensor.Declaration{Sensor: "v", Type: sensor.ResettingCounter, ResetAt: "06:00", TimeZone: "Europe/Berlin"}
	const beforeSummerTime = 1774692000 * second // 2026-03-28T10:00:00Z
	if last, next := d.ResetsAround(beforeSummerTime); next-last != 23*hour || beforeSummerTime-last != 5*hour {
		t.Errorf("the resets are %d hours before the time, and %d hours apart; want 5 and 23", (beforeSummerTime-last)/hour, (next-last)/hour)
	}
}

// solar returns the yield of the day in steps of 15 minutes, which some faults change.
func solar(days int, fault func(step int, value float64) float64) (h History, total float64) {
	for i := range 96 * days {
		h.Times = append(h.Times, someDay+int64(i)*hour/4)
		h.Values = append(h.Values, fault(i%96, 10*float64(min(max(i%96-24, 0), 48))))
	}
	return h, 480 * float64(days)
}

func TestASuggestionKeepsARightTotal(t *testing.T) {
	inverter, total := solar(10, func(step int, value float64) float64 {
		if step == 60 || step == 80 {
			return 0
		}
		return value
	})
	d, evidence := Suggest("v", false, []History{inverter}, someDay+20*day)
	if _, got := totalsOf(&d, []History{inverter}); got != total || d.ResetAt == "" || d.Validate() != nil {
		t.Errorf("%+v gives %v, want %v and a time of reset: %q", d, got, total, evidence)
	}
	if want := "total: 4800 before, 4800 with this declaration"; !strings.Contains(strings.Join(evidence, "\n"), want) {
		t.Errorf("the evidence %q lacks %q", evidence, want)
	}
}

func TestASuggestionSaysWhenItCannotTell(t *testing.T) {
	var h History // sessions of a charger, or a meter with dropouts
	for i := range 400 {
		h.Times = append(h.Times, someDay+int64(i)*hour/7)
		h.Values = append(h.Values, float64(i%20*10))
		if i%80 == 15 {
			h.Values[i] = 0
		}
	}
	d, evidence := Suggest("v", false, []History{h}, someDay+20*day)
	text := strings.Join(evidence, "\n")
	if d.Type != "" || !strings.Contains(text, "cannot tell") || !strings.Contains(text, "total: 3800 before") || !strings.Contains(text, "with type: resetting_counter") {
		t.Errorf("got %+v with the evidence\n%s", d, text)
	}
}

func TestAReturnAfterAResetIsNamed(t *testing.T) {
	for want, h := range map[int]History{1: hours(1, 580, 2, 590, 3, 400, 4, 610), 0: hours(1, 0, 2, 390, 3, 0, 4, 397)} {
		var totals Totals
		totals.Reset(&sensor.Declaration{Type: sensor.ResettingCounter})
		for i, value := range h.Values {
			totals.Add(h.Times[i], value)
		}
		if len(totals.Assumed) != want {
			t.Errorf("%v: the assumptions are %v, want %d", h.Values, totals.Assumed, want)
		}
	}
}

// The window is also saved and restored after each reading.
func TestAWindowAgreesWithTheTotalsOfItsPeriod(t *testing.T) {
	const length = 6 * hour
	random := rand.New(rand.NewPCG(1, 2))
	for _, d := range []sensor.Declaration{{}, {Type: sensor.LifetimeCounter}, {Type: sensor.ResettingCounter}, {Type: sensor.Amount}, midnight} {
		w, value := &Increase{}, 1000.0
		var readings []Point
		for i := range 400 {
			value += float64(random.IntN(5))
			reading := Point{someDay + int64(i)*hour/4, value}
			if i%37 == 36 {
				reading.Value = 0
			}
			readings = append(readings, reading)
			w.Add(&d, length, reading)
			w = ReadIncrease(wire.NewReader(w.Append(nil)))

			var totals Totals
			totals.Reset(&d)
			for _, p := range readings {
				totals.Add(p.Time, p.Value)
			}
			before := totals.Until(reading.Time - length)
			if got, want := w.Value(length), totals.Until(reading.Time)-before; got != want {
				t.Fatalf("%+v, reading %d: the window has %v, want %v", d, i, got, want)
			}
		}
	}
}

func TestAWindowNeedsConstantMemoryAndWaitsOutASpike(t *testing.T) {
	d, w := sensor.Declaration{Type: sensor.LifetimeCounter}, Increase{}
	for i := range int64(10_000) {
		w.Add(&d, hour, Point{i * second, float64(100_000 + i)})
	}
	w.Add(&d, hour, Point{10_000 * second, 1e9})
	if got := w.Value(hour); len(w.totals) > 2*increaseSteps+2 || got < 3599 || got > 3600*(1+2.0/increaseSteps) {
		t.Errorf("the window has %d totals and the increase %v, want about 3600", len(w.totals), got)
	}
}

func FuzzReadIncrease(f *testing.F) {
	var w Increase
	w.Add(&midnight, hour, Point{someDay, 1})
	w.Add(&midnight, hour, Point{someDay + second, 2})
	f.Add(w.Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		in := wire.NewReader(b)
		w := ReadIncrease(in)
		if in.Err() != nil {
			return
		}
		if again := ReadIncrease(wire.NewReader(w.Append(nil))); !bytes.Equal(again.Append(nil), w.Append(nil)) {
			t.Errorf("%x changes when it is saved again", b)
		}
		if w.Known() {
			w.Value(math.MaxInt32)
		}
	})
}
