package server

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
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

func alertParams() []*huma.Param {
	flag := &huma.Schema{Type: huma.TypeBoolean}
	attribute := queryParam("attribute", "KEY=VALUE of the device when the alert opened; repeat a key for alternatives",
		&huma.Schema{Type: huma.TypeArray, Items: stringSchema()})
	attribute.Explode = new(true)
	return []*huma.Param{
		deviceParam(),
		queryParam("sensor", "sensor name", stringSchema()),
		queryParam("rule", "rule name", stringSchema()),
		queryParam("kind", "detector, rule, model, gateway or external", stringSchema()),
		queryParam("source", "program that posted the alert, or sluice for the built-in detectors and rules", stringSchema()),
		queryParam("severity", "minimum severity: notice, warning, critical, or a number up to 100", stringSchema()),
		attribute,
		queryParam("group", "group of the device when the alert opened", stringSchema()),
		queryParam("open", "true for open alerts, false for closed ones", flag),
		queryParam("acknowledged", "true for acknowledged alerts, false for the others", flag),
		queryParam("from", "omit alerts that closed before this time: RFC 3339, or milliseconds since the epoch", stringSchema()),
		queryParam("opened_from", "omit alerts that opened before this time", stringSchema()),
		queryParam("to", "omit alerts that opened at or after this time", stringSchema()),
	}
}

func (p *params) alertQuery() alertquery.Query {
	text := func(name string) string { return p.storable(name, p.query.Get(name)) }
	q := alertquery.All(0)
	q.Device, q.Sensor, q.Rule, q.Group = p.device(), text("sensor"), text("rule"), text("group")
	q.Open, q.Acknowledged = p.boolean("open"), p.boolean("acknowledged")
	q.ClosedFrom, q.OpenedTo = p.period()
	q.OpenedFrom = p.time("opened_from", q.OpenedFrom)
	q.Source = p.source()
	q.SeverityMin = p.minimumSeverity()
	q.Kind = telemetry.AlertKind(strings.ToLower(text("kind")))
	kinds := []telemetry.AlertKind{
		"", telemetry.AlertDetector, telemetry.AlertRule, telemetry.AlertModel, telemetry.AlertGateway, telemetry.AlertExternal,
	}
	if !slices.Contains(kinds, q.Kind) {
		p.problem("kind is %.40q: must be detector, rule, model, gateway or external; cluster alarms are in the status", q.Kind)
	}
	q.Attributes = map[string][]string{}
	for _, pair := range p.query["attribute"] {
		key, value, ok := strings.Cut(p.storable("attribute", pair), "=")
		if !ok || key == "" {
			p.problem("attribute is %.140q: must be KEY=VALUE, such as site=berlin", pair)
		}
		key = strings.TrimSpace(key)
		q.Attributes[key] = append(q.Attributes[key], value, strings.TrimSpace(value))
	}
	return q
}

func (p *params) openAlertQuery() alertquery.Query {
	q := p.alertQuery()
	if q.Open != nil && !*q.Open {
		p.problem("open is false, but this route covers only open alerts")
	}
	q.Open = new(true)
	return q
}

// storable refuses a text that a database cannot compare.
func (p *params) storable(name, text string) string {
	if !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
		p.problem("%s is %.140q: must be UTF-8 without NUL characters", name, text)
	}
	return text
}

func (p *params) minimumSeverity() float64 {
	text := strings.ToLower(cmp.Or(p.query.Get("severity"), "0"))
	for severity := 0.0; severity <= 100; severity++ {
		if anomaly.Grade(severity) == text {
			return severity
		}
	}
	severity, err := strconv.ParseFloat(text, 64)
	if err != nil || !(severity >= 0 && severity <= 100) {
		p.problem("severity is %.40q: must be notice, warning, critical, or a number from 0 to 100", text)
	}
	return severity
}

// alertCursor is a Position. In order of severity, the severity and a space precede its ID.
func alertCursor(q *alertquery.Query, a *telemetry.Anomaly) string {
	if q.BySeverity {
		return encodePosition(Position{Time: a.Opened, ID: fmt.Sprint(a.Severity, " ", a.ID)})
	}
	return encodePosition(Position{Time: a.Opened, ID: a.ID})
}

func (p *params) alertPaging(q *alertquery.Query) {
	q.Limit = p.limit(v1.ReadingsLimitMax)
	at := p.position()
	if at == nil {
		return
	}
	q.After = &alertquery.Position{Opened: at.Time, ID: at.ID}
	if _, err := fmt.Sscanf(at.ID, "%g %s", &q.After.Severity, &q.After.ID); (err == nil) != q.BySeverity {
		p.problem("the cursor belongs to another order")
	}
}
