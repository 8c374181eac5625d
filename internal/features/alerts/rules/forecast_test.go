package rules

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/query/devicescan"
	"github.com/sluice-iot/sluice/store"
)

const microsPerHour = 3600e6

// replayHours returns the hours at which a rule opens and closes on a function of hours, from hour 100 to 1000.
func replayHours(t *testing.T, spec Spec, interval time.Duration, value func(float64) float64) (hours []float64) {
	t.Helper()
	var points []store.Point
	for at := time.Duration(0); at < 1000*time.Hour; at += interval {
		points = append(points, store.Point{Sensor: "level", Time: at.Microseconds(), Value: value(at.Hours())})
	}
	read := func(_ context.Context, q store.Query) ([]store.Point, error) {
		return slices.DeleteFunc(slices.Clone(points), func(p store.Point) bool { return p.Time < q.From || p.Time >= q.To }), nil
	}
	_, err := mustCompile(t, spec).Replay(t.Context(), devicescan.Source(read), []string{"d"}, 100*microsPerHour, 1000*microsPerHour, func(a Alert) {
		hours = append(hours, float64(a.Opened)/microsPerHour, float64(a.Closed)/microsPerHour)
	})
	if err != nil {
		t.Fatal(err)
	}
	return hours
}

func TestForecastRuleFiresOncePerRefill(t *testing.T) {
	rnd := rand.New(rand.NewPCG(35, 1))
	// The tank loses 0.25 an hour, so it is three days from empty at 18. It is refilled at 10, every 360 hours.
	level := func(h float64) float64 { return 100 - 0.25*math.Mod(h, 360) }
	for name, c := range map[string]struct {
		interval  time.Duration
		value     func(float64) float64
		tolerance float64
	}{
		"exact":        {10 * time.Minute, level, 0.2},
		"noisy":        {10 * time.Minute, func(h float64) float64 { return level(h) + 0.5*rnd.NormFloat64() }, 7},
		"rounded":      {time.Hour, func(h float64) float64 { return math.Round(level(h)) }, 4},
		"used by day":  {time.Hour, func(h float64) float64 { return level(h) + 0.95*math.Sin(2*math.Pi*h/24) }, 6},
		"daily report": {24 * time.Hour, level, 24},
	} {
		for condition, sign := range map[string]float64{"level <= 0": 1, "level >= 0": -1} {
			got := replayHours(t, Spec{Condition: condition, Within: 72 * time.Hour}, c.interval, func(h float64) float64 { return sign * c.value(h) })
			if want := []float64{328, 360, 688, 720}; !slices.EqualFunc(got, want, func(a, b float64) bool { return math.Abs(a-b) <= c.tolerance }) {
				t.Errorf("%s, %s: opens and closes at %v, want %v", name, condition, got, want)
			}
		}
	}
}

func TestForecastRuleKeepsItsSlopeAcrossARefill(t *testing.T) {
	// At hour 340 it gets only 10, which lasts 40 hours more.
	level := func(h float64) float64 { return 100 - 0.25*h + 10*min(1, math.Floor(h/340)) }
	got := replayHours(t, Spec{Condition: "level <= 0", Within: 72 * time.Hour}, 10*time.Minute, level)
	if want := []float64{328, 340, 368, 0}; !slices.EqualFunc(got, want, func(a, b float64) bool { return math.Abs(a-b) < 0.5 }) {
		t.Errorf("opens and closes at %v, want %v", got, want)
	}
}

func TestForecastRuleIgnoresNoiseAndDailyCycles(t *testing.T) {
	rnd := rand.New(rand.NewPCG(35, 2))
	for _, value := range []func(float64) float64{
		func(float64) float64 { return 6 + rnd.NormFloat64() },
		func(h float64) float64 { return 6 + 5*math.Sin(2*math.Pi*h/24) },
		func(float64) float64 { return 0.001 },
	} {
		if got := replayHours(t, Spec{Condition: "level <= 0", Within: 72 * time.Hour}, time.Hour, value); len(got) > 0 {
			t.Errorf("opens and closes at %v", got)
		}
	}
}

func TestInvalidForecastRules(t *testing.T) {
	for condition, within := range map[string]time.Duration{"a < 1 or b < 1": time.Hour, "a = 1": time.Hour, "a < 1": time.Millisecond, "a > 1": -time.Hour} {
		if _, err := Compile("r", Spec{Condition: condition, Within: within, Severity: 60}); err == nil || !strings.HasPrefix(err.Error(), "within") {
			t.Errorf("%s within %v: %v", condition, within, err)
		}
	}
}

func TestForecastRulesNeedTheirFeatureLevel(t *testing.T) {
	for within, want := range map[time.Duration]uint32{0: feature.Analytics, time.Hour: feature.Prediction} {
		if got := device.RequestLevel(Request(map[string]string{"r": mustCompile(t, Spec{Condition: "t > 1", Within: within}).Text})); got != want {
			t.Errorf("within %v needs level %d, want %d", within, got, want)
		}
	}
}
