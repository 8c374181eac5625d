package console

import (
	"cmp"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/anomaly/scoring"
	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

const (
	modelSeriesShown    = 6
	modelDevicesPlotted = 5
	modelPlotSpan       = 30 * 24 * time.Hour // at most
	modelAnomaliesRead  = 10_000
)

func modelPages() []page {
	return []page{
		{pattern: "GET /models", role: rbac.Viewer, title: "Models", handle: listModels},
		{pattern: "GET /models/{name}", role: rbac.Viewer, title: "Model", handle: showModel},
	}
}

func listModels(v *visit) (answer, error) {
	models, err := v.api.Models(v.ctx())
	return view{template: "models", data: models}, err
}

// modelledDevice is the latest outputs of a model for one device.
type modelledDevice struct {
	ID        string
	Time      v1.Time
	Values    []v1.Float // of modelView.Columns; NaN if absent or a label
	Labels    []string   // likewise; empty if absent or a number
	Anomalies []v1.Anomaly
}

type modelView struct {
	v1.Model
	Columns       []string
	Devices       []*modelledDevice // one page
	Total         int
	Next          string
	MoreAnomalies bool // are open than were read
	Plot          *panel
}

func showModel(v *visit) (answer, error) {
	model, err := v.api.Model(v.ctx(), v.r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	m := &modelView{Model: model, Columns: model.Series[:min(len(model.Series), modelSeriesShown)]}
	query := v.r.URL.Query()
	if !query.Has("sort") { // the highest score and the lowest remaining life need attention first
		query.Set("sort", map[bool]string{true: "-"}[model.Kind == scoring.KindDetector]+m.Columns[0])
		v.r.URL.RawQuery = query.Encode()
	}
	series, descending := strings.CutPrefix(query.Get("sort"), "-")
	column := slices.Index(m.Columns, series)
	if column < 0 {
		return nil, failure(http.StatusBadRequest, "model %s has no output %.80q to sort by", m.Name, series)
	}
	if err := m.readDevices(v, column, descending, query.Get("cursor")); err != nil || len(m.Devices) == 0 {
		return view{template: "model", data: m}, err
	}
	return view{template: "model", data: m}, cmp.Or(m.readAnomalies(v), m.plot(v, series))
}

// selection is a filter for the assigned devices, or "" for all.
func (m *modelView) selection() string {
	var terms []string
	for _, a := range m.Assignments {
		terms = append(terms, a.Where())
	}
	where := strings.Join(terms, " or ")
	if _, err := filter.ParseSelector(where); err != nil || slices.Contains(terms, "") { // too long, or all
		return ""
	}
	return where
}

// readDevices reads the outputs of all assigned devices, and keeps the page after the cursor.
func (m *modelView) readDevices(v *visit, column int, descending bool, cursor string) error {
	found := latest[*modelledDevice]{below: cursor}
	var d *modelledDevice
	finish := func() {
		if d != nil {
			found.add(d.sortKey(column, descending), d)
			m.Total++
		}
	}
	for r, err := range v.api.Latest(v.ctx(), client.LatestQuery{Where: m.selection(), Sensors: m.Columns, States: true}) {
		if err != nil {
			return err
		}
		if d == nil || d.ID != r.DeviceID {
			finish()
			d = &modelledDevice{ID: r.DeviceID, Labels: make([]string, len(m.Columns)), Values: slices.Repeat([]v1.Float{v1.Float(math.NaN())}, len(m.Columns))}
		}
		i := slices.Index(m.Columns, r.Sensor)
		if d.Time = max(d.Time, r.Time); r.Text != nil {
			d.Labels[i] = reading(r.Reading)
		} else {
			d.Values[i] = r.Value
		}
	}
	finish()
	m.Devices, m.Next = found.page()
	return nil
}

// sortKey orders labels alphabetically, before numbers and absent values.
func (d *modelledDevice) sortKey(column int, descending bool) string {
	if label := d.Labels[column]; label != "" {
		return "z" + textKey(label, descending) + textKey(d.ID, false)
	}
	return sortKey(float64(d.Values[column]), descending, d.ID)
}

// readAnomalies finds those of the model, and of rules on its outputs.
func (m *modelView) readAnomalies(v *visit) error {
	read := 0
	for a, err := range v.api.Alerts(v.ctx(), client.AlertQuery{Open: new(true)}) {
		if m.MoreAnomalies = read == modelAnomaliesRead; err != nil || m.MoreAnomalies {
			return err
		}
		if read++; a.Source != scoring.Source(m.Name) && (a.Rule == "" || !slices.Contains(m.Series, a.Sensor)) {
			continue
		}
		if i := slices.IndexFunc(m.Devices, func(d *modelledDevice) bool { return d.ID == a.DeviceID }); i >= 0 {
			m.Devices[i].Anomalies = append(m.Devices[i].Anomalies, a.Anomaly)
		}
	}
	return nil
}

// plot shows the first devices, from the first output of the first one.
func (m *modelView) plot(v *visit, series string) error {
	p := v1.Panel{Sensors: []string{series}, To: new(v1.Time)}
	for _, d := range m.Devices[:min(len(m.Devices), modelDevicesPlotted)] {
		p.Devices, *p.To = append(p.Devices, d.ID), max(*p.To, d.Time)
	}
	first, err := v.api.ReadingsPage(v.ctx(), client.ReadingsQuery{Device: p.Devices[0], Sensor: series, From: p.To.Time().Add(-modelPlotSpan), Page: 1}, "")
	if err != nil || len(first.Readings) == 0 {
		return err
	}
	p.From = &first.Readings[0].Time
	*p.To += max((*p.To-*p.From)/50, v1.Time(time.Second.Microseconds()))
	m.Plot = &panel{p}
	chosen, err := chosenRange(v.r.URL.Query(), "")
	chosen.applyTo(m.Plot)
	return err
}
