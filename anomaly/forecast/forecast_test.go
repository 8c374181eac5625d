package forecast

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

const epoch = 1_767_225_600_000_000 // 2026-01-01

// sample returns the values of a function of hours, at an interval.
func sample(interval, length time.Duration, value func(hours float64) float64) (out Readings) {
	for at := time.Duration(0); at < length; at += interval {
		out = append(out, Reading{epoch + at.Microseconds(), value(at.Hours())})
	}
	return out
}

func hoursOf(micros int64) float64 { return float64(micros-epoch) / 3600e6 }

func mustCompute(t *testing.T, r Readings, o Options) *Forecast {
	t.Helper()
	f, err := Compute(t.Context(), r, o)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// meanError compares a forecast with a function of hours.
func meanError(f *Forecast, truth func(float64) float64) (sum float64) {
	for _, p := range f.Points {
		at := hoursOf(p.Time)
		if f.Means {
			at += f.Step.Hours() / 2
		}
		sum += math.Abs(p.Value - truth(at))
	}
	return sum / float64(len(f.Points))
}

func wave(period float64) func(float64) float64 {
	return func(h float64) float64 { return 20 + 5*math.Sin(2*math.Pi*h/period) }
}

func TestCyclesAreContinuedWhateverTheSampling(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	noisy := func(interval, length time.Duration, period float64) Readings {
		return sample(interval, length, func(h float64) float64 { return wave(period)(h) + 0.2*rnd.NormFloat64() })
	}
	jittered := noisy(time.Hour, 20*day, 24)
	for i := range jittered {
		jittered[i].Time += rnd.Int64N(60e6)
	}
	without := func(r Readings, drop func(hours float64) bool) Readings {
		return slices.DeleteFunc(r, func(x Reading) bool { return drop(hoursOf(x.Time)) })
	}
	for name, c := range map[string]struct {
		readings      Readings
		period        float64
		horizon, step time.Duration
	}{
		"hourly":        {noisy(time.Hour, 20*day, 24), 24, 2 * day, time.Hour},
		"jitter":        {jittered, 24, 2 * day, time.Hour},
		"every 10 s":    {noisy(10*time.Second, 6*day, 24), 24, 2 * day, 10 * time.Minute},
		"every 7 min":   {noisy(7*time.Minute, 10*day, 24), 24, day, 7 * time.Minute},
		"random times":  {without(noisy(time.Minute, 20*day, 24), func(float64) bool { return rnd.IntN(25) > 0 }), 24, 2 * day, 30 * time.Minute},
		"outage":        {without(noisy(time.Hour, 20*day, 24), func(h float64) bool { return h > 400 && h < 470 }), 24, 2 * day, time.Hour},
		"machine cycle": {noisy(time.Minute, day, 1.5), 1.5, 3 * time.Hour, time.Minute},
		"vibration":     {noisy(10*time.Millisecond, time.Minute, 1.0/3600), 1.0 / 3600, 2 * time.Second, 10 * time.Millisecond},
		"daily, yearly": {noisy(day, 1100*day, 8766), 8766, 90 * day, day},
		"daily, weekly": {noisy(day, 200*day, 168), 168, 14 * day, day},
	} {
		t.Run(name, func(t *testing.T) {
			f := mustCompute(t, c.readings, Options{Horizon: c.horizon})
			if e := meanError(f, wave(c.period)); e > 0.3 || f.Step != c.step || f.Kind != Gauge {
				t.Errorf("got a %s with step %v and error %.2f, want a gauge with step %v", f.Kind, f.Step, e, c.step)
			}
			if end := f.Points[len(f.Points)-1].Time - f.Latest.Time; (time.Duration(end)*time.Microsecond - c.horizon).Abs() >= f.Step {
				t.Errorf("the forecast ends after %d µs, want %v", end, c.horizon)
			}
		})
	}
}

func TestTankIsEmptyOnTime(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 3))
	// It loses 0.5 an hour and is refilled every 150 hours. After 500 hours it holds 75.
	level := func(h float64) float64 { return 100 - 0.5*math.Mod(h, 150) }
	for name, c := range map[string]struct {
		interval time.Duration
		value    func(float64) float64
	}{
		"exact":   {time.Hour, level},
		"noisy":   {time.Hour, func(h float64) float64 { return level(h) + rnd.NormFloat64() }},
		"dense":   {time.Minute, func(h float64) float64 { return level(h) + rnd.NormFloat64() }},
		"rounded": {10 * time.Minute, func(h float64) float64 { return math.Round(level(h)) }},
		"by day":  {time.Hour, func(h float64) float64 { return level(h) + 1.9*math.Sin(2*math.Pi*h/24) }},
		"glitch": {time.Hour, func(h float64) float64 {
			if h == 490 {
				return 0
			}
			return level(h)
		}},
		"dropout": {time.Hour, func(h float64) float64 {
			if h >= 480 && h < 484 {
				return 0
			}
			return level(h)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f := mustCompute(t, sample(c.interval, 500*time.Hour, c.value), Options{Threshold: &Threshold{}})
			x := f.Crossing
			if f.Kind != Trend || f.Resets != 3 || x.Expected == nil || math.Abs(x.Expected.Hours()-150) > 8 {
				t.Fatalf("got a %s with %d refills, empty in %v; want a trend with 3, empty in 150h", f.Kind, f.Resets, x.Expected)
			}
			if *x.Earliest95 > *x.Earliest80 || *x.Earliest80 > *x.Expected || x.Latest80 != nil && *x.Latest80 < *x.Expected {
				t.Errorf("the times are out of order: %v %v %v %v", x.Earliest95, x.Earliest80, x.Expected, x.Latest80)
			}
			if last := f.Points[len(f.Points)-1]; last.Low95 != 0 {
				t.Errorf("an empty tank is forecast as %+v", last)
			}
		})
	}
}

func TestRefillCountsFromItsFirstReading(t *testing.T) {
	for _, end := range []time.Duration{time.Minute, 10 * time.Minute, 40 * time.Minute} {
		readings := sample(time.Minute, 450*time.Hour+end, func(h float64) float64 { return 100 - 0.5*math.Mod(h+0.1, 150) })
		if x := mustCompute(t, readings, Options{Horizon: 10 * day, Threshold: &Threshold{}}).Crossing; x.Expected == nil || math.Abs(x.Expected.Hours()-200) > 3 {
			t.Errorf("%v after the hour, it is empty in %v, want 200h", end, x.Expected)
		}
	}
}

func TestSolarPowerStaysAboveItsNightValue(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 6))
	readings := sample(time.Hour, 20*day, func(h float64) float64 { return max(-3, 5000*rnd.Float64()*math.Sin(2*math.Pi*h/24)) })
	for _, p := range mustCompute(t, readings, Options{}).Points {
		if p.Low95 < -3 {
			t.Fatalf("got %+v", p)
		}
	}
}

func TestErrorCodesAreIgnored(t *testing.T) {
	counter := func(h float64) float64 { return 1e6 + 2*h }
	for name, c := range map[string]struct {
		truth    func(float64) float64
		interval time.Duration
		from, to int // readings before the end
		code     float64
		outliers int
	}{
		"one":            {wave(24), time.Hour, 30, 29, -9999, 1},
		"a day":          {wave(24), time.Hour, 60, 36, -127, 24},
		"latest":         {wave(24), time.Hour, 2, 0, 65535, 2},
		"within a step":  {wave(24), time.Minute, 305, 304, -9999, 1},
		"counter is off": {counter, time.Hour, 50, 30, 0, 20},
	} {
		readings := sample(c.interval, 20*day, c.truth)
		for i := len(readings) - c.from; i < len(readings)-c.to; i++ {
			readings[i].Value = c.code
		}
		f := mustCompute(t, readings, Options{Horizon: 2 * day})
		last := f.Points[len(f.Points)-1]
		if e := meanError(f, c.truth); f.Outliers != c.outliers || e > 0.1 || last.High95-last.Low95 > 1 || f.Points[0].Time <= f.Latest.Time || len(f.Points) != int(2*day/f.Step) {
			t.Errorf("%s: %d outliers, error %.2f, %d points up to %+v", name, f.Outliers, e, len(f.Points), last)
		}
	}
}

func TestPeaksThatBelongToASeriesAreNoOutliers(t *testing.T) {
	for name, peak := range map[string]func(hour int) bool{
		"weekly":    func(h int) bool { return h%168 == 100 },
		"frequent":  func(h int) bool { return h*h%101 < 5 },
		"new level": func(h int) bool { return h > 470 },
	} {
		readings := sample(time.Hour, 21*day, func(h float64) float64 {
			if peak(int(h)) {
				return 2000
			}
			return wave(24)(h)
		})
		if f := mustCompute(t, readings, Options{}); f.Outliers > 0 {
			t.Errorf("%s: %d outliers", name, f.Outliers)
		}
	}
}

func TestPercentageStaysWithinItsScale(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 7))
	humidity := sample(time.Hour, 20*day, func(h float64) float64 { return min(100, 4*wave(24)(h)+5*rnd.NormFloat64()) })
	for _, p := range mustCompute(t, humidity, Options{}).Points {
		if p.High95 > 100 {
			t.Fatalf("got %+v", p)
		}
	}
}

func TestMorningRiseIsNotExtendedThroughTheNight(t *testing.T) {
	morning := sample(time.Minute, 5*time.Hour, wave(24))
	if _, err := Compute(t.Context(), morning, Options{Horizon: 18 * time.Hour}); err == nil || !strings.Contains(err.Error(), "needs 24h") {
		t.Errorf("got %v", err)
	}
	mustCompute(t, morning, Options{Horizon: 18 * time.Hour, Kind: Trend})
	mustCompute(t, morning, Options{Horizon: 18 * time.Hour, Threshold: &Threshold{30, true}})
}

func TestThresholds(t *testing.T) {
	bin := sample(time.Hour, 300*time.Hour, func(h float64) float64 { return 10 + math.Mod(h, 80) }) // ends at 69
	for threshold, want := range map[Threshold]string{{90, true}: "21h0m0s", {69, true}: "0s", {70, false}: "0s", {5, false}: "<nil>", {1000, true}: "<nil>"} {
		if got := fmt.Sprint(mustCompute(t, bin, Options{Horizon: 2 * day, Threshold: &threshold}).Crossing.Expected); got != want {
			t.Errorf("%+v is reached in %s, want %s", threshold, got, want)
		}
	}
}

func TestCounterKeepsRisingAcrossAReset(t *testing.T) {
	total := func(h float64) float64 { return 2*h + 6*math.Sin(2*math.Pi*h/24) }
	meter := func(h float64) float64 {
		if h < 300 {
			return 1e9 + total(h)
		}
		return total(h) - total(300)
	}
	for _, interval := range []time.Duration{time.Hour, time.Minute} {
		f := mustCompute(t, sample(interval, 400*time.Hour+7*time.Minute, meter), Options{Horizon: 2 * day})
		if e := meanError(f, meter); f.Kind != Counter || f.Resets != 1 || e > 0.5 {
			t.Errorf("every %v: got a %s with %d resets and error %.2f", interval, f.Kind, f.Resets, e)
		}
	}
}

func TestRegularResetsAreForecast(t *testing.T) {
	for _, period := range []float64{24, 8} {
		total := func(h float64) float64 { return math.Mod(h, period) }
		readings := sample(time.Hour, 400*time.Hour, total)
		if f := mustCompute(t, readings, Options{Horizon: 2 * day}); f.Kind != Gauge || meanError(f, total) > 1e-9 {
			t.Errorf("period %v: got a %s with error %v", period, f.Kind, meanError(f, total))
		}
		if f := mustCompute(t, readings, Options{Horizon: 2 * day, Kind: Counter}); math.Abs(f.Points[47].Value-f.Latest.Value-48) > 1e-9 {
			t.Errorf("period %v: as a counter it ends at %v", period, f.Points[47].Value)
		}
	}
}

func TestIntervalsCoverTheirShare(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 4))
	var state float64
	for name, value := range map[string]func(float64) float64{
		"noise":       func(float64) float64 { return rnd.NormFloat64() },
		"random walk": func(float64) float64 { state += rnd.NormFloat64(); return state },
		"daily":       func(h float64) float64 { state = 0.8*state + rnd.NormFloat64(); return wave(24)(h) + state },
		"counter":     func(float64) float64 { state += rnd.ExpFloat64(); return state },
	} {
		var in80, in95 float64
		const runs = 100
		for range runs {
			state = 0
			all := sample(time.Hour, 524*time.Hour, value)
			for h, p := range mustCompute(t, all[:500], Options{Horizon: day}).Points {
				y := all[500+h].Value
				if p.Low80 <= y && y <= p.High80 {
					in80 += 100.0 / 24 / runs
				}
				if p.Low95 <= y && y <= p.High95 {
					in95 += 100.0 / 24 / runs
				}
			}
		}
		if t.Logf("%s: %.1f, %.1f", name, in80, in95); math.Abs(in80-80) > 9 || math.Abs(in95-95) > 5 {
			t.Errorf("%s: the intervals cover %.1f and %.1f %%", name, in80, in95)
		}
	}
}

func TestTooLittleHistorySaysHowMuchIsNeeded(t *testing.T) {
	hourly := func(n time.Duration) Readings { return sample(time.Hour, n*time.Hour, wave(24)) }
	for want, readings := range map[string]Readings{
		"at least 24 readings that cover twice its horizon, and the series has 0": nil,
		"and the series has 1": hourly(1),
		"a forecast of 48h needs 4d (96 steps of 1h), and the series has 5h without":                hourly(5),
		"a forecast of 48h needs 4d (96 steps of 1h), and the series has 3d23h without its gaps; t": hourly(95),
		"before the gap that ends at 2026-09-08T00:00:00Z are too old":                              append(hourly(200), Reading{epoch + 6000*3600e6, 1}),
		"the series has 41h without its gaps; that allows a horizon of 20h":                         append(Readings{{epoch - 1000*3600e6, 1}}, hourly(40)...),
	} {
		if _, err := Compute(t.Context(), readings, Options{Horizon: 2 * day}); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	mustCompute(t, hourly(96), Options{Horizon: 2 * day})
	for interval, want := range map[time.Duration]time.Duration{time.Second: 20 * time.Second, time.Hour: 20 * time.Hour} {
		if f := mustCompute(t, sample(interval, 40*interval, func(float64) float64 { return 1 }), Options{}); f.Horizon != want {
			t.Errorf("40 readings every %v give the default horizon %v, want %v", interval, f.Horizon, want)
		}
	}
}

func TestInvalidQuestionsNameTheCause(t *testing.T) {
	readings := sample(time.Hour, 200*time.Hour, wave(24))
	for want, o := range map[string]Options{
		"more than 1000 steps of 1h":            {Horizon: 50 * day, Step: time.Hour},
		"shorter than the sampling interval of": {Horizon: time.Hour, Step: time.Minute},
		"at most 3660d":                         {Horizon: 4000 * day},
		`unknown kind "tank"`:                   {Kind: "tank"},
		"must be a finite number":               {Threshold: &Threshold{Value: math.NaN()}},
	} {
		if _, err := Compute(t.Context(), readings, o); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	readings[3].Value = 1.7e308
	if _, err := Compute(t.Context(), readings, Options{}); err == nil || !strings.Contains(err.Error(), "near 2026-01-01T03:00:00Z") {
		t.Errorf("a huge value gives %v", err)
	}
}

func randomSeries(rnd *rand.Rand) (out Readings, interval int64) {
	at, value := rnd.Int64N(2*epoch)-epoch/2, 0.0
	interval = int64(math.Pow(10, 1+11.5*rnd.Float64()))
	scale, irregular, gaps, shape := math.Pow(10, 120*rnd.Float64()-60), rnd.IntN(3) == 0, 2+rnd.IntN(200), rnd.IntN(5)
	for i := range rnd.IntN(1 << rnd.IntN(11)) {
		if at += interval; irregular || rnd.IntN(gaps) == 0 {
			at += rnd.Int64N(interval*int64(1+rnd.IntN(30))) - interval
		}
		value = []float64{1, rnd.NormFloat64(), value + rnd.Float64(), 50 - float64(i%50), float64(rnd.IntN(2))}[shape]
		out = append(out, Reading{at, scale * value})
	}
	return out, interval
}

func TestAnyInputGivesAnOrderedForecastOrAReason(t *testing.T) {
	forecasts := 0
	for seed := range uint64(4000) {
		rnd := rand.New(rand.NewPCG(seed, 5))
		readings, interval := randomSeries(rnd)
		o := Options{Kind: []Kind{"", "", Gauge, Counter, Trend}[rnd.IntN(5)], Horizon: time.Duration(rnd.IntN(3)) * time.Duration(1+rnd.Int64N(50*interval)) * time.Microsecond}
		if rnd.IntN(3) == 0 {
			o.Step, o.Threshold = time.Duration(rnd.IntN(2))*time.Duration(rnd.Int64N(5*interval))*time.Microsecond, &Threshold{Above: rnd.IntN(2) == 0}
		}
		f, err := Compute(t.Context(), readings, o)
		if errors.Is(err, ErrInvalid) {
			continue
		} else if forecasts++; err != nil || len(f.Points) == 0 || len(f.Points) > 2*PointsMax {
			t.Fatalf("seed %d: %v", seed, err)
		}
		for _, p := range f.Points {
			if !(p.Low95 <= p.Low80 && p.Low80 <= p.Value && p.Value <= p.High80 && p.High80 <= p.High95) || math.IsInf(p.High95-p.Low95, 0) ||
				p.Time+f.Step.Microseconds() <= f.Latest.Time {
				t.Fatalf("seed %d: a %s after %+v in steps of %v has the point %+v", seed, f.Kind, f.Latest, f.Step, p)
			}
		}
	}
	if forecasts < 500 {
		t.Errorf("only %d forecasts were checked", forecasts)
	}
}

func TestDailyTotalOfADeviceThatIsOffAtNightAndAtWeekendsIsACycle(t *testing.T) {
	total := func(h float64) float64 { return math.Mod(h, 24) - 7 }
	off := func(micros int64) bool {
		h := hoursOf(micros)
		days := int(h / 24)
		return days%7 >= 5 || total(h) < float64(days%3)/3 || total(h) > 10
	}
	readings := slices.DeleteFunc(sample(10*time.Minute, 23*day, total), func(x Reading) bool { return off(x.Time) })
	f := mustCompute(t, readings, Options{Horizon: 2 * day})
	f.Points = slices.DeleteFunc(f.Points, func(p Point) bool { return off(p.Time) })
	if e := meanError(f, total); f.Kind != Gauge || e > 0.5 {
		t.Errorf("%s forecast with a mean error of %.2f, want a gauge and at most 0.5", f.Kind, e)
	}
}
