package console

import (
	"net/url"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// forecastAddress returns the address of the forecast that the form of a device's page describes.
func forecastAddress(device, sensor string, form url.Values) string {
	query := url.Values{"sensor": {sensor}, "horizon": {strings.TrimSpace(form.Get("horizon"))}}
	direction := "below"
	if form.Get("direction") == "above" {
		direction = "above"
	}
	query.Set(direction, strings.TrimSpace(form.Get("threshold")))
	return "/devices/" + url.PathEscape(device) + "/forecast?" + query.Encode()
}

// plottedForecast is the Forecast of static/chart.js. Times are milliseconds.
type plottedForecast struct {
	Points    [][6]v1.Float `json:"points"` // time, value, and the 80 and 95 % intervals
	Latest    v1.Float      `json:"latest"`
	Threshold *v1.Float     `json:"threshold"`
	Reached   *v1.Float     `json:"reached"`
	Summary   string        `json:"summary"`
}

// readForecast takes the parameters of GET /api/v1/devices/{id}/forecast.
func readForecast(v *visit) (answer, error) {
	f, err := get[v1.Forecast](v, "/api/v1/devices/"+url.PathEscape(v.r.PathValue("id"))+"/forecast", v.r.URL.Query())
	if err != nil {
		return nil, err
	}
	out := plottedForecast{Latest: milliseconds(f.LatestTime), Summary: sentence(f.Basis())}
	for _, p := range f.Points {
		at := milliseconds(p.Time)
		if f.Means {
			at += v1.Float(f.StepSeconds * 1000 / 2)
		}
		out.Points = append(out.Points, [...]v1.Float{at, p.Value, p.Low80, p.High80, p.Low95, p.High95})
	}
	if t := f.Threshold; t != nil {
		out.Threshold, out.Summary = &t.Value, "From its latest reading, the sensor "+f.Outlook()+". "+out.Summary
		if t.Time != nil {
			out.Reached = new(milliseconds(*t.Time))
		}
	}
	return asJSON{out}, nil
}
