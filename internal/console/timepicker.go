package console

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/dashboard"
)

// alertPlotPrefix precedes the time range in the URL of an alert, whose period and dates filter the list that leads to it.
const alertPlotPrefix = "plot-"

var panelPeriods = []string{"5m", "15m", "1h", "6h", "24h", "7d", "30d", "365d"}

// timeRange is the choice in a time picker: a period that ends now, or dates. Without either, each plot has its own range.
type timeRange struct {
	Period   string
	From, To *v1.Time
}

// timeRangeOf reads the parameters period, from and to. Dates take precedence, because a zoom keeps the period for the reset.
func timeRangeOf(query url.Values, prefix string) (r timeRange, err error) {
	query = withoutEmpty(query)
	if r.From, err = timeOf(query, prefix+"from"); err != nil {
		return r, err
	}
	if r.To, err = timeOf(query, prefix+"to"); err != nil {
		return r, err
	}
	if !r.dated() {
		r.Period = query.Get(prefix + "period")
	}
	return r, nil
}

// timeOf reads a date in the zone tz. A time without an offset is UTC, as the form says.
func timeOf(query url.Values, name string) (*v1.Time, error) {
	if !query.Has(name) {
		return nil, nil
	}
	zone, err := time.LoadLocation(query.Get("tz"))
	if err != nil || len(query.Get(name)) != len(time.DateOnly) {
		zone = time.UTC
	}
	t, err := v1.ParseTimeIn(query.Get(name), zone)
	if err != nil {
		return nil, failure(http.StatusBadRequest, "%s: %v", name, err)
	}
	return &t, nil
}

// chosenRange returns the valid range of the URL.
func chosenRange(query url.Values, prefix string) (timeRange, error) {
	r, err := timeRangeOf(query, prefix)
	if err == nil {
		_, _, err = r.bounds()
	}
	return r, err
}

func (r timeRange) dated() bool { return r.From != nil || r.To != nil }

func (r timeRange) bounds() (from, to time.Time, err error) {
	from, to, err = dashboard.Range(&v1.Panel{Period: r.Period, From: r.From, To: r.To}, time.Now())
	if err != nil {
		err = failure(http.StatusBadRequest, "%v", err)
	}
	return from, to, err
}

// applyTo replaces the range of a panel, unless nothing was chosen.
func (r timeRange) applyTo(p *panel) {
	if r != (timeRange{}) {
		p.Period = r.Period
		p.From = r.From
		p.To = r.To
	}
}

// applyToPlot does so for the plot of a device. The range is valid.
func (r timeRange) applyToPlot(p *plot) {
	if r != (timeRange{}) {
		from, to, _ := r.bounds()
		p.Chosen = &plotRange{From: from.UnixMilli(), To: to.UnixMilli(), Fixed: r.To != nil || p.Fixed}
	}
}

// timePicker is the dot of the template "time picker", which static/picker.js operates.
type timePicker struct {
	timeRange
	Prefix  string
	URL     string // of the page
	Presets []link
	Periods []string // to select from instead, where the picker is a part of a form
}

// TimePicker has links to the periods. own names the range that the plots have without a choice; "" omits the links.
func (f *frame) TimePicker(own string) timePicker { return f.prefixedPicker("", own, panelPeriods) }

// AlertTimePicker is TimePicker for the page of an alert.
func (f *frame) AlertTimePicker() timePicker {
	return f.prefixedPicker(alertPlotPrefix, "Alert", plotPeriods)
}

// DeviceTimePicker is TimePicker for the page of a device.
func (f *frame) DeviceTimePicker(p *plot) timePicker {
	if p.Forecast != "" {
		return f.TimePicker("")
	}
	return f.prefixedPicker("", "Latest", plotPeriods)
}

// FormTimePicker is a picker whose fields are submitted with those of a query.
func (f *frame) FormTimePicker(p panel) timePicker {
	out := timePicker{timeRange: timeRange{Period: p.Span(), From: p.From, To: p.To}, URL: f.with(), Periods: panelPeriods}
	if out.Period != "" && !slices.Contains(panelPeriods, out.Period) {
		out.Periods = append([]string{out.Period}, panelPeriods...)
	}
	return out
}

func (f *frame) prefixedPicker(prefix, own string, periods []string) timePicker {
	out := timePicker{Prefix: prefix, URL: f.with()}
	out.timeRange, _ = timeRangeOf(f.r.URL.Query(), prefix) // the page reports an invalid one
	if own == "" {
		return out
	}
	periods = append([]string{""}, periods...)
	if !slices.Contains(periods, out.Period) {
		periods = append(periods, out.Period)
	}
	for _, period := range periods {
		out.Presets = append(out.Presets, link{
			Path:    f.with(prefix+"period", period, prefix+"from", "", prefix+"to", ""),
			Text:    cmp.Or(period, own),
			Current: !out.dated() && period == out.Period,
		})
	}
	return out
}

// applyDates moves the plot to the dates of the URL. Its period is already in force, because that can end at the latest reading.
func (p *devicePage) applyDates(query url.Values) error {
	chosen, err := timeRangeOf(query, "")
	if err != nil || p.Plot == nil || !chosen.dated() {
		return err
	}
	open := chosen.To == nil
	if end := v1.Time((p.Plot.To + 1) * 1000); open && p.Plot.To != 0 && *chosen.From < end {
		chosen.To = &end
	}
	if _, _, err := chosen.bounds(); err != nil {
		return err
	}
	chosen.applyToPlot(p.Plot)
	p.Plot.Chosen.Fixed = !open
	return nil
}
