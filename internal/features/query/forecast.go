package query

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/anomaly/forecast"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/query/interpret"
)

func (s *routes) forecastRoute() {
	number := &huma.Schema{Type: huma.TypeNumber}
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "forecast", Method: http.MethodGet, Path: "/api/v1/devices/{id}/forecast", Summary: "Forecast a sensor, with 80 and 95 % intervals",
		Description: "Computed on request from stored readings. Too little history gives status 400, with the amount that is needed.",
		Parameters: []*huma.Param{
			httpapi.PathParam("id", "device"), httpapi.QueryParam("sensor", "sensor name; required", httpapi.StringSchema()),
			httpapi.QueryParam("horizon", "how far to look beyond the latest reading, such as 48h or 7d; default: 24h, or until the threshold is reached", httpapi.StringSchema()),
			httpapi.QueryParam("step", "time between points; default: the sampling interval, or a round length that gives at most 300 points", httpapi.StringSchema()),
			httpapi.QueryParam("below", "also report when the sensor falls to this value", number),
			httpapi.QueryParam("above", "also report when the sensor rises to this value", number),
			httpapi.QueryParam("kind", "gauge, counter or trend; default: detected", httpapi.StringSchema()),
			httpapi.QueryParam("at", "use only the readings before this time; default: ten minutes from now", httpapi.StringSchema()),
			httpapi.AfterWriteParam(),
		},
		DefaultStatus: http.StatusOK,
	}, s.getForecast)
}

func parseForecastOptions(p *httpapi.Params) forecast.Options {
	length := func(name string) time.Duration {
		text := p.Query.Get(name)
		d, err := duration.Parse(text)
		if text != "" && (err != nil || d <= 0) {
			p.Problemf("invalid %s %.40q: use a positive duration, such as 15m, 48h or 7d", name, text)
		}
		return max(d, 0)
	}
	o := forecast.Options{Horizon: length("horizon"), Step: length("step"), Kind: forecast.Kind(p.Query.Get("kind"))}
	for _, name := range []string{"below", "above"} {
		text := p.Query.Get(name)
		switch value, err := strconv.ParseFloat(text, 64); {
		case text == "":
		case err != nil:
			p.Problemf("invalid %s %.40q: use a number", name, text)
		case o.Threshold != nil:
			p.Problemf("below and above cannot be combined: omit one of them")
		default:
			o.Threshold = &forecast.Threshold{Value: value, Above: name == "above"}
		}
	}
	if err := o.Validate(); err != nil {
		p.Problemf("%v", err)
	}
	return o
}

func (s *routes) getForecast(ctx context.Context, p *httpapi.Params) (v1.Forecast, error) {
	device := p.PathDevice()
	sensor := p.Query.Get("sensor")
	options := parseForecastOptions(p)
	end := p.Time("at", clock.Micros(time.Now())+readings.FutureMax)
	if sensor == "" {
		p.Problemf("sensor is required: GET /api/v1/devices/{id} lists the sensors under latest")
	}
	release, err := s.BeginRead(ctx, p, device)
	if err != nil {
		return v1.Forecast{}, err
	}
	defer release()
	d, err := s.Fleet.Device(ctx, device)
	if err != nil {
		return v1.Forecast{}, err
	}
	switch series := interpret.Resolve(sensor, latestNames(d.Latest)); {
	case len(series) == 1:
		sensor = series[0]
	case len(series) > 1:
		return v1.Forecast{}, httpapi.Invalidf("sensor %.140q has %d tagged series: name one, such as %q", sensor, len(series), series[0])
	}
	declared, err := s.declarationOf(ctx, device, sensor)
	if err != nil {
		return v1.Forecast{}, err
	}
	f, err := forecast.Compute(ctx, &storedSeries{s, device, sensor, declared, end}, options)
	if short, ok := errors.AsType[*forecast.HistoryError](err); ok && short.Step == 0 && short.Readings == 0 &&
		!slices.ContainsFunc(d.Latest, func(r v1.Reading) bool { return r.Sensor == sensor }) {
		return v1.Forecast{}, httpapi.Problemf(http.StatusNotFound, "device %s has no numeric sensor %.140q", device, sensor)
	}
	if short, ok := errors.AsType[*forecast.HistoryError](err); ok && short.Readings == 0 {
		return v1.Forecast{}, httpapi.Invalidf("%v: its readings may be invalid, later, or have expired", err)
	}
	if errors.Is(err, forecast.ErrInvalid) {
		return v1.Forecast{}, httpapi.Invalidf("%v", err)
	} else if err != nil {
		return v1.Forecast{}, err
	}
	return ForecastOf(device, sensor, f), nil
}

// ForecastOf converts a forecast to its wire form.
func ForecastOf(device, sensor string, f *forecast.Forecast) v1.Forecast {
	out := v1.Forecast{
		DeviceID: device, Sensor: sensor, Kind: string(f.Kind), HorizonSeconds: f.Horizon.Seconds(), StepSeconds: f.Step.Seconds(), Means: f.Means,
		HistorySeconds: f.History.Seconds(), Resets: f.Resets, Outliers: f.Outliers, LatestTime: v1.Time(f.Latest.Time), LatestValue: v1.Float(f.Latest.Value),
		Points: make([]v1.ForecastPoint, len(f.Points)),
	}
	for i, p := range f.Points {
		out.Points[i] = v1.ForecastPoint{Time: v1.Time(p.Time), Value: v1.Float(p.Value), Low80: v1.Float(p.Low80), High80: v1.Float(p.High80), Low95: v1.Float(p.Low95), High95: v1.Float(p.High95)}
	}
	c := f.Crossing
	if c == nil {
		return out
	}
	at := func(d *time.Duration) *v1.Time {
		if d == nil {
			return nil
		}
		return new(out.LatestTime + v1.Time(d.Microseconds()))
	}
	out.Threshold = &v1.ForecastThreshold{
		Value: v1.Float(c.Value), Direction: "below", Time: at(c.Expected),
		Earliest80: at(c.Earliest80), Latest80: at(c.Latest80), Earliest95: at(c.Earliest95), Latest95: at(c.Latest95),
	}
	if c.Above {
		out.Threshold.Direction = "above"
	}
	if c.Expected != nil {
		out.Threshold.Seconds = new(c.Expected.Seconds())
	}
	return out
}
