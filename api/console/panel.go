package console

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/sluice-iot/sluice/api/internal/dashboard"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

var panelPeriods = []string{"5m", "15m", "1h", "6h", "24h", "7d", "30d", "365d"}

// panel is a query of the Explore page or of a dashboard. Its URL parameters are named after the fields of v1.Panel.
type panel struct{ v1.Panel }

// panelOf reads URL parameters. Dates take precedence over a period, because a form submits both.
func panelOf(query url.Values) (p panel, err error) {
	query = withoutEmpty(query)
	p.Panel = v1.Panel{
		PromQL: strings.ReplaceAll(query.Get("promql"), "\r\n", "\n"), Where: strings.TrimSpace(query.Get("where")), Agg: query.Get("agg"),
		Sensors: slices.Compact(slices.Sorted(slices.Values(query["sensor"]))), Split: query.Has("split"), Period: query.Get("period"),
		Devices: strings.FieldsFunc(strings.Join(query["devices"], ","), func(r rune) bool { return r == ',' || unicode.IsSpace(r) }),
	}
	// The form also submits the fields of the other types.
	if p.Type = v1.PanelType(query.Get("type")); p.Type != v1.PanelLines {
		p.Agg, p.Split = "", false
	}
	if dashboard.Instant(p.Type) {
		p.Unit = strings.TrimSpace(query.Get("unit"))
	}
	if p.From, err = timeOf(query, "from"); err == nil {
		p.To, err = timeOf(query, "to")
	}
	if p.From != nil || p.To != nil {
		p.Period = ""
	}
	return p, err
}

func timeOf(query url.Values, name string) (*v1.Time, error) {
	if !query.Has(name) {
		return nil, nil
	}
	t, err := v1.ParseTimeIn(query.Get(name), time.UTC)
	if err != nil {
		return nil, failure(http.StatusBadRequest, "%s: %v", name, err)
	}
	return &t, nil
}

// validPanelOf is panelOf for a query that is about to run or be saved.
func validPanelOf(query url.Values) (panel, error) {
	p, err := panelOf(query)
	if err != nil {
		return p, err
	}
	if err := dashboard.CheckQuery(&p.Panel); err != nil {
		return p, failure(http.StatusBadRequest, "%v", err)
	}
	return p, nil
}

// values is the inverse of panelOf.
func (p panel) values() url.Values {
	query := url.Values{"promql": {p.PromQL}, "sensor": p.Sensors, "devices": {p.DeviceList()}, "where": {p.Where}, "agg": {p.Agg}, "period": {p.Period}}
	query.Set("type", string(p.Type))
	query.Set("unit", p.Unit)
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
