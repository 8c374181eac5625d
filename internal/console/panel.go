package console

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/dashboard"
)

// panel is a query of the Explore page or of a dashboard. Its URL parameters are named after the fields of v1.Panel.
type panel struct{ v1.Panel }

// panelOf reads URL parameters. Dates take precedence over a period, because a form submits both.
func panelOf(query url.Values) (p panel, err error) {
	query = withoutEmpty(query)
	p.Panel = v1.Panel{
		PromQL: strings.ReplaceAll(query.Get("promql"), "\r\n", "\n"), Where: strings.TrimSpace(query.Get("where")), Agg: query.Get("agg"),
		Sensors: slices.Compact(slices.Sorted(slices.Values(query["sensor"]))), Split: query.Has("split"),
		Devices: strings.FieldsFunc(strings.Join(query["devices"], ","), func(r rune) bool { return r == ',' || unicode.IsSpace(r) }),
	}
	// The form also submits the fields of the other types.
	p.Type = v1.PanelType(query.Get("type"))
	p.Split = p.Split && dashboard.Plotted(p.Type)
	if p.Type == v1.PanelTimeline {
		p.Agg = ""
	} else if err := p.readOptions(query); err != nil {
		return p, err
	}
	chosen, err := timeRangeOf(query, "")
	chosen.applyTo(&p)
	return p, cmp.Or(err, p.readAppearance(query))
}

// readOptions reads the unit, and is the inverse of dashboard.BucketOptions.
func (p *panel) readOptions(query url.Values) (err error) {
	for name, field := range map[string]*string{
		"unit": &p.Unit, "step": &p.Step, "tz": &p.TZ, "offset": &p.Offset, "fill": &p.Fill, "max_hold": &p.MaxHold, "attributes_at": &p.AttributesAt,
	} {
		*field = strings.TrimSpace(query.Get(name))
	}
	p.By = commaList(strings.Join(query["by"], ","))
	p.Partial = query.Get("partial") == "true"
	for name, field := range map[string]*int{"top": &p.Top, "bottom": &p.Bottom} {
		if *field, err = strconv.Atoi(cmp.Or(query.Get(name), "0")); err != nil {
			return failure(http.StatusBadRequest, "invalid %s %.40q: use a number", name, query.Get(name))
		}
	}
	return nil
}

// validPanelOf is panelOf for a query that is about to run or be saved.
func validPanelOf(query url.Values) (panel, error) {
	p, err := panelOf(query)
	if err != nil {
		return p, err
	}
	if err := dashboard.CheckQuery(&p.Panel); err != nil {
		if problem, ok := errors.AsType[*v1.Problem](err); ok {
			return p, problem
		}
		return p, failure(http.StatusBadRequest, "%v", err)
	}
	return p, nil
}

// values is the inverse of panelOf.
func (p panel) values() url.Values {
	query := url.Values{"promql": {p.PromQL}, "sensor": p.Sensors, "devices": {p.DeviceList()}, "where": {p.Where}, "agg": {p.Agg}, "period": {p.Period}}
	query.Set("type", string(p.Type))
	query.Set("unit", p.Unit)
	maps.Copy(query, dashboard.BucketOptions(&p.Panel))
	p.addAppearance(query)
	if p.Split {
		query.Set("split", "1")
	}
	if p.From != nil {
		query.Set("from", p.From.String())
	}
	if p.To != nil {
		query.Set("to", p.To.String())
	}
	return withoutEmpty(query)
}

// Encoded is the query string of the panel.
func (p panel) Encoded() string { return p.values().Encode() }

// URL is a path with the parameters of the panel, and more in pairs.
func (p panel) URL(path string, pairs ...string) string {
	query := p.values()
	for pair := range slices.Chunk(pairs, 2) {
		query.Set(pair[0], pair[1])
	}
	return path + "?" + query.Encode()
}

// DeviceList is the device ids as they are typed.
func (p panel) DeviceList() string { return strings.Join(p.Devices, ",") }

// Plotted reports whether static/lines.js draws the panel.
func (p panel) Plotted() bool { return dashboard.Plotted(p.Type) }

// ByList is the fields of By as they are typed.
func (p panel) ByList() string { return strings.Join(p.By, ",") }

// Span is the period, or "" for a range of dates.
func (p panel) Span() string {
	if p.From != nil || p.To != nil {
		return ""
	}
	return cmp.Or(p.Period, dashboard.DefaultPeriod)
}

// Subject describes the query in a few words.
func (p panel) Subject() string { return cmp.Or(p.PromQL, strings.Join(p.Sensors, ", ")) }

// comparison is a plot that static/lines.js draws.
type comparison struct {
	Lines   string // URL of the data
	Subject string
	Split   bool // one of several, so it needs a heading
}

// Plots returns one plot, or one for each sensor.
func (p panel) Plots() (out []comparison) {
	if !p.Split || len(p.Sensors) < 2 {
		return []comparison{{Lines: p.URL("/explore/lines"), Subject: p.Subject()}}
	}
	for _, sensor := range p.Sensors {
		out = append(out, comparison{Lines: p.URL("/explore/lines", "sensor", sensor), Subject: sensor, Split: true})
	}
	return out
}
