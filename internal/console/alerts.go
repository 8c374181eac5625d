package console

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/lib/duration"
)

const alertsShown = 50

func alertPages() []page {
	return []page{
		{pattern: "GET /alerts", role: rbac.Viewer, title: "Alerts", handle: listAlerts},
		{pattern: "POST /alerts", role: rbac.Operator, title: "Alerts", handle: acknowledgeAlerts},
		{pattern: "GET /alerts/{id}", role: rbac.Viewer, title: "Alert", handle: showAlert},
		{pattern: "POST /alerts/{id}/ack", role: rbac.Operator, title: "Alert", handle: acknowledge},
		{pattern: "POST /alerts/{id}/normal", role: rbac.Operator, title: "Alert", handle: markNormal},

		// Notifications that have been sent link to this address.
		{pattern: "GET /anomalies/{id}", role: rbac.Viewer, title: "Alert", section: "/alerts", handle: redirectToAlert},
	}
}

// alertStates are the values of the parameter "state".
var alertStates = map[string]client.AlertQuery{
	"open":           {Open: new(true)},
	"unacknowledged": {Open: new(true), Acknowledged: new(false)},
	"acknowledged":   {Open: new(true), Acknowledged: new(true)},
	"closed":         {Open: new(false)},
	"all":            {},
}

func onlyOpen(q *client.AlertQuery) bool { return q.Open != nil && *q.Open }

// alertQueryOf reads the filters of the list. Attributes are repeated parameters, because a value may contain any separator.
func alertQueryOf(query url.Values) (client.AlertQuery, error) {
	query = withoutEmpty(query)
	field := func(name string) string { return strings.TrimSpace(query.Get(name)) }
	q, ok := alertStates[cmp.Or(field("state"), "open")]
	if !ok {
		return q, failure(http.StatusBadRequest, "state is %.40q: use open, unacknowledged, acknowledged, closed or all", field("state"))
	}
	q.Device, q.Sensor, q.Group = field("device"), field("sensor"), field("group")
	q.Kind, q.Rule, q.Source = field("kind"), field("rule"), field("source")
	q.Severity = field("severity")
	q.Attributes = query["attribute"]
	q.BySeverity = onlyOpen(&q) && field("order") != "time"
	q.Page = alertsShown

	from, fromErr := timeOf(query, "from")
	to, toErr := timeOf(query, "to")
	q.From, q.To = instant(from), instant(to)
	if period := field("period"); period != "" && from == nil && to == nil {
		length, err := duration.Parse(period)
		if err != nil || length <= 0 {
			return q, failure(http.StatusBadRequest, "invalid period %.40q: use a duration such as 6h or 7d", period)
		}
		q.From = time.Now().Add(-length)
	}
	return q, cmp.Or(fromErr, toErr)
}

type alertList struct {
	v1.AlertList
	Filter   client.AlertQuery
	Summary  section[v1.AlertSummary]
	OnlyOpen bool // only such a list is live: the history is read from the store
	Query    string
	Problem  string // with the filters

	Present map[string]*v1.Reading // by alert
}

func querySuffix(v *visit) string {
	query := withoutEmpty(v.r.URL.Query())
	for _, name := range []string{"period", "from", "to"} {
		query.Del(alertPlotPrefix + name)
	}
	if len(query) > 0 {
		return "?" + query.Encode()
	}
	return ""
}

func listAlerts(v *visit) (answer, error) {
	query := v.r.URL.Query()
	q, err := alertQueryOf(query)
	data := alertList{Filter: q, OnlyOpen: onlyOpen(&q), Query: querySuffix(v)}
	if err == nil {
		together(
			func() { data.AlertList, err = v.api.AlertPage(v.ctx(), q, query.Get("cursor")) },
			func() {
				if q.Open == nil || *q.Open {
					data.Summary.take(v.api.AlertSummary(v.ctx(), q))
				}
			})
	}
	if mistyped(err) {
		data.Problem = detail(err)
		return view{template: "alerts", data: data, status: http.StatusBadRequest}, nil
	}
	data.Present = presentOfAlerts(v, data.Alerts)
	return view{template: "alerts", data: data}, err
}

func redirectToAlert(v *visit) (answer, error) {
	return seeOther{to: "/alerts/" + url.PathEscape(v.r.PathValue("id"))}, nil
}

// acknowledgeAlerts acts on the selected rows, or on all open alerts that match the filters in the URL.
func acknowledgeAlerts(v *visit) (_ answer, err error) {
	var q client.AlertQuery
	var req v1.AcknowledgeRequest
	back := v.with()
	switch act := v.r.PostForm.Get("do"); act {
	case "all":
		if q, err = alertQueryOf(v.r.URL.Query()); err != nil {
			return nil, err
		}
		q.Acknowledged = cmp.Or(q.Acknowledged, new(false))
		req.All = true
		back = v.with("cursor", "")
	case "normal":
		return markSelectedNormal(v)
	case "selected", "undo":
		req = v1.AcknowledgeRequest{IDs: v.r.PostForm["id"], Undo: act == "undo"}
		if len(req.IDs) == 0 {
			return nil, failure(http.StatusBadRequest, "nothing was done: go back and select at least one alert")
		}
	default:
		return nil, unknownAct(act, "selected, all, undo or normal")
	}
	result, err := v.api.AcknowledgeAlerts(v.ctx(), q, req)
	notice := "Acknowledged " + plural(result.Alerts, "alert") + "."
	if req.Undo {
		notice = "Withdrew the acknowledgement of " + plural(result.Alerts, "alert") + "."
	}
	if n := len(result.Unknown); n > 0 {
		notice += " " + plural(n, "alert") + " could no longer be changed."
	}
	return seeOther{to: back, notice: notice}, err
}

func markSelectedNormal(v *visit) (answer, error) {
	ids := v.r.PostForm["id"]
	if len(ids) == 0 {
		return nil, failure(http.StatusBadRequest, "nothing was done: go back and select at least one alert")
	}
	result, err := v.api.MarkAlertsNormal(v.ctx(), client.AlertQuery{}, v1.NormalRequest{IDs: ids})
	notice := "Marked " + plural(result.Alerts, "alert") + " as normal."
	if n := len(result.Unknown); n > 0 {
		notice += " " + plural(n, "alert") + " could no longer be changed."
	}
	return seeOther{to: v.with(), notice: notice}, err
}

// Unacknowledged counts the matching open alerts that nobody has acknowledged.
func (l alertList) Unacknowledged() int { return l.Summary.Value.Open - l.Summary.Value.Acknowledged }

// selection is a select element for a URL parameter.
type selection struct {
	Name, Value string
	Default     string // label of the empty value
	Options     []string
}

// Select describes a select element. It also offers the value in the URL, so that submitting the form keeps that value.
func (f *frame) Select(name, unset string, options ...string) selection {
	s := selection{Name: name, Value: f.Query(name), Default: unset, Options: options}
	if s.Value != "" && s.Value != unset && !slices.Contains(options, s.Value) {
		s.Options = append(s.Options, s.Value)
	}
	return s
}

// anomalyPage is a page of alerts without the attributes of their devices, for plots and the page of a device.
type anomalyPage struct {
	Anomalies []v1.Anomaly // never nil
	Next      string
}

// readAnomalies takes the parameters of GET /api/v1/alerts.
func readAnomalies(v *visit, query url.Values) (anomalyPage, error) {
	list, err := get[v1.AlertList](v, "/api/v1/alerts", query)
	page := anomalyPage{Anomalies: make([]v1.Anomaly, len(list.Alerts)), Next: list.Next}
	for i := range list.Alerts {
		page.Anomalies[i] = list.Alerts[i].Anomaly
	}
	return page, err
}
