package api_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/anomaly/forecast"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/store"
)

// drainingTank has a reading a minute for five days. It loses 0.5 an hour.
func drainingTank(n *node) (readings forecast.Readings) {
	var points []store.Point
	for i := range int64(5*1440 + 1) {
		p := store.Point{Time: (seriesBegins + 60*i) * 1e6, Sensor: "level", Value: 100 - float64(i)/120 + 0.1*math.Sin(float64(i))}
		points, readings = append(points, p), append(readings, forecast.Reading{Time: p.Time, Value: p.Value})
	}
	n.cluster.Insert("tank", points...)
	return readings
}

func TestForecastOfADeviceIsThatOfItsReadings(t *testing.T) {
	n := start(t, httpapi.Config{})
	readings := drainingTank(n)
	for _, horizon := range []time.Duration{time.Hour, 48 * time.Hour} { // readings, and buckets
		got := decode[v1.Forecast](t, n.get(fmt.Sprintf("/api/v1/devices/tank/forecast?sensor=level&horizon=%v&at=%d", horizon, seriesBegins+60*7005)))
		want, err := forecast.Compute(t.Context(), readings[:7005], forecast.Options{Horizon: horizon})
		if err != nil || len(got.Points) != len(want.Points) {
			t.Fatalf("got %d points, want %+v: %v", len(got.Points), want, err)
		}
		for i, p := range want.Points {
			if g := got.Points[i]; int64(g.Time) != p.Time || math.Abs(float64(g.Value)-p.Value)+math.Abs(float64(g.High95)-p.High95) > 1e-6 {
				t.Fatalf("point %d is %+v, want %+v", i, g, p)
			}
		}
	}
	got := decode[v1.Forecast](t, n.get("/api/v1/devices/tank/forecast?sensor=level&below=10"))
	if x := got.Threshold; x == nil || x.Seconds == nil || math.Abs(*x.Seconds/3600-60) > 0.2 || *x.Time != got.LatestTime+v1.Time(math.Round(*x.Seconds*1e6)) {
		t.Errorf("the tank %s, want 60 hours", got.Outlook())
	}
}

func TestForecastRefusalsNameTheCause(t *testing.T) {
	n := start(t, httpapi.Config{})
	drainingTank(n)
	for query, want := range map[string]string{
		"":                                 "sensor is required",
		"sensor=level&horizon=soon":        `invalid horizon "soon"`,
		"sensor=level&step=-1h":            `invalid step "-1h"`,
		"sensor=level&below=1&above=2":     "cannot be combined",
		"sensor=level&below=NaN":           "finite number",
		"sensor=level&horizon=9d&step=1m":  "more than 1000 steps",
		"sensor=level&horizon=30d":         "a forecast of 30d needs 7d12h",
		"sensor=level&at=2025-01-01":       "the series has 0",
		"sensor=level&kind=%3Cb%3E&below=": "unknown kind",
	} {
		wantProblem(t, n.get("/api/v1/devices/tank/forecast?"+query), 400, want)
	}
	wantProblem(t, n.get("/api/v1/devices/tank/forecast?sensor=volume"), 404, `no numeric sensor "volume"`)
	wantProblem(t, n.get("/api/v1/devices/nobody/forecast?sensor=level"), 404, "nobody")
}
