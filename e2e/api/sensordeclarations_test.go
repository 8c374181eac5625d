package api_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/anomaly/forecast"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/store"
)

func startWithDeclarations(t *testing.T, texts map[string]string) *node {
	t.Helper()
	n := start(t, httpapi.Config{})
	request := v1.ApplyRequest{Confirm: true}
	for name, text := range texts {
		request.Settings = append(request.Settings, v1.Setting{SettingID: v1.SettingID{Kind: "sensor", Name: name}, Spec: []byte(text)})
	}
	body, _ := json.Marshal(request)
	if r := n.do("POST", "/api/v1/settings", bytes.NewReader(body), "Content-Type", "application/json"); r.status != 200 {
		t.Fatalf("declare sensors: %d %s", r.status, r.body)
	}
	return n
}

func TestForecastIgnoresInvalidValues(t *testing.T) {
	n := startWithDeclarations(t, map[string]string{
		"another-device": `{"sensor":"kwh","devices":"id = \"other\"","max":1}`,
		"another-series": `{"sensor":"kwh{phase=\"1\"}","devices":"id = \"meter\"","max":1}`,
		"meter":          `{"sensor":"kwh","devices":"id = \"meter\"","max":5000,"error_codes":[0]}`,
	})
	var valid forecast.Readings
	var points []store.Point
	for i := range int64(12_000) {
		p := store.Point{Time: (seriesBegins + 60*i) * 1e6, Sensor: "kwh", Value: 100 + float64(i)/10 + 0.02*math.Sin(float64(i))}
		switch {
		case i%37 == 0, i/100 == 20, i > 7200: // single codes, an outage, and more than a page at the end
			p.Value = 0
		case i%101 == 0:
			p.Value = 6553.5
		default:
			valid = append(valid, forecast.Reading{Time: p.Time, Value: p.Value})
		}
		points = append(points, p)
	}
	n.cluster.Insert("meter", points...)
	for _, o := range []forecast.Options{{Horizon: time.Hour}, {Horizon: 48 * time.Hour}, {Horizon: 48 * time.Hour, Kind: forecast.Gauge}} {
		got := decode[v1.Forecast](t, n.get(fmt.Sprintf("/api/v1/devices/meter/forecast?sensor=kwh&horizon=%v&kind=%s", o.Horizon, o.Kind)))
		want, err := forecast.Compute(t.Context(), valid, o)
		if err != nil || len(got.Points) != len(want.Points) {
			t.Fatalf("%+v: got %d points, want %+v: %v", o, len(got.Points), want, err)
		}
		for i, p := range want.Points {
			if g := got.Points[i]; int64(g.Time) != p.Time || math.Abs(float64(g.Value)-p.Value)+math.Abs(float64(g.High95)-p.High95) > 1e-6 {
				t.Fatalf("%+v: point %d is %+v, want %+v", o, i, g, p)
			}
		}
	}
}

func TestExpectedValuesIgnoreErrorCodes(t *testing.T) {
	const code = 19
	n := startWithDeclarations(t, map[string]string{"probe": `{"sensor":"t","error_codes":[19]}`})
	want := scoredSeries(n, 600, -1)[300:]
	for i := int64(0); i < 600; i += 3 {
		n.cluster.Insert("pump-1", store.Point{Time: (seriesBegins+i)*1e6 + 500_000, Sensor: "t", Value: code})
	}
	first := n.expected(t, "from=%d&limit=200", seriesBegins+300)
	got := slices.Concat(first.Readings, n.expected(t, "cursor=%s", first.Next).Readings)
	got = slices.DeleteFunc(got, func(r v1.ExpectedReading) bool { return r.Value == code })
	if len(got) != len(want) {
		t.Fatalf("got %d valid readings, want %d", len(got), len(want))
	}
	for i := range want {
		if math.Abs(float64(got[i].High-want[i].High)) > 1e-3 {
			t.Fatalf("reading %d is %+v, want %+v", i, got[i], want[i])
		}
	}
}
