package alerts

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/anomaly"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

func alertParams() []*huma.Param {
	flag := &huma.Schema{Type: huma.TypeBoolean}
	attribute := httpapi.QueryParam("attribute", "KEY=VALUE of the device when the alert opened; repeat a key for alternatives",
		&huma.Schema{Type: huma.TypeArray, Items: httpapi.StringSchema()})
	attribute.Explode = new(true)
	return []*huma.Param{
		httpapi.DeviceParam(),
		httpapi.QueryParam("sensor", "sensor name", httpapi.StringSchema()),
		httpapi.QueryParam("rule", "rule name", httpapi.StringSchema()),
		httpapi.QueryParam("kind", "detector, rule, model, gateway or external", httpapi.StringSchema()),
		httpapi.QueryParam("source", "program that posted the alert, or sluice for the built-in detectors and rules", httpapi.StringSchema()),
		httpapi.QueryParam("severity", "minimum severity: notice, warning, critical, or a number up to 100", httpapi.StringSchema()),
		attribute,
		httpapi.QueryParam("group", "group of the device when the alert opened", httpapi.StringSchema()),
		httpapi.QueryParam("open", "true for open alerts, false for closed ones", flag),
		httpapi.QueryParam("acknowledged", "true for acknowledged alerts, false for the others", flag),
		httpapi.QueryParam("from", "omit alerts that closed before this time: RFC 3339, or milliseconds since the epoch", httpapi.StringSchema()),
		httpapi.QueryParam("opened_from", "omit alerts that opened before this time", httpapi.StringSchema()),
		httpapi.QueryParam("to", "omit alerts that opened at or after this time", httpapi.StringSchema()),
	}
}

func parseAlertQuery(p *httpapi.Params) alertquery.Query {
	text := func(name string) string { return parseStorable(p, name, p.Query.Get(name)) }
	q := alertquery.All(0)
	q.Device = p.Device()
	q.Sensor = text("sensor")
	q.Rule = text("rule")
	q.Group = text("group")
	q.Open, q.Acknowledged = p.Boolean("open"), p.Boolean("acknowledged")
	q.ClosedFrom, q.OpenedTo = p.Period()
	q.OpenedFrom = p.Time("opened_from", q.OpenedFrom)
	q.Source = parseSource(p)
	q.SeverityMin = parseMinimumSeverity(p)
	q.Kind = telemetry.AlertKind(strings.ToLower(text("kind")))
	kinds := []telemetry.AlertKind{
		"", telemetry.AlertDetector, telemetry.AlertRule, telemetry.AlertModel, telemetry.AlertGateway, telemetry.AlertExternal,
	}
	if !slices.Contains(kinds, q.Kind) {
		p.Problemf("kind is %.40q: must be detector, rule, model, gateway or external; cluster alarms are in the status", q.Kind)
	}
	q.Attributes = map[string][]string{}
	for _, pair := range p.Query["attribute"] {
		key, value, ok := strings.Cut(parseStorable(p, "attribute", pair), "=")
		if !ok || key == "" {
			p.Problemf("attribute is %.140q: must be KEY=VALUE, such as site=berlin", pair)
		}
		key = strings.TrimSpace(key)
		q.Attributes[key] = append(q.Attributes[key], value, strings.TrimSpace(value))
	}
	return q
}

func parseOpenAlertQuery(p *httpapi.Params) alertquery.Query {
	q := parseAlertQuery(p)
	if q.Open != nil && !*q.Open {
		p.Problemf("open is false, but this route covers only open alerts")
	}
	q.Open = new(true)
	return q
}

// parseStorable refuses a text that a database cannot compare.
func parseStorable(p *httpapi.Params, name, text string) string {
	if !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
		p.Problemf("%s is %.140q: must be UTF-8 without NUL characters", name, text)
	}
	return text
}

func parseMinimumSeverity(p *httpapi.Params) float64 {
	text := strings.ToLower(cmp.Or(p.Query.Get("severity"), "0"))
	for severity := 0.0; severity <= 100; severity++ {
		if anomaly.Grade(severity) == text {
			return severity
		}
	}
	severity, err := strconv.ParseFloat(text, 64)
	if err != nil || !(severity >= 0 && severity <= 100) {
		p.Problemf("severity is %.40q: must be notice, warning, critical, or a number from 0 to 100", text)
	}
	return severity
}

// alertCursor is a Position. In order of severity, the severity and a space precede its ID.
func alertCursor(q *alertquery.Query, a *telemetry.Anomaly) string {
	if q.BySeverity {
		return httpapi.EncodePosition(httpapi.Position{Time: a.Opened, ID: fmt.Sprint(a.Severity, " ", a.ID)})
	}
	return httpapi.EncodePosition(httpapi.Position{Time: a.Opened, ID: a.ID})
}

func parseAlertPaging(p *httpapi.Params, q *alertquery.Query) {
	q.Limit = p.Limit(v1.ReadingsLimitMax)
	at := p.Position()
	if at == nil {
		return
	}
	q.After = &alertquery.Position{Opened: at.Time, ID: at.ID}
	if _, err := fmt.Sscanf(at.ID, "%g %s", &q.After.Severity, &q.After.ID); (err == nil) != q.BySeverity {
		p.Problemf("the cursor belongs to another order")
	}
}
