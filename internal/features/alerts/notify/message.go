package notify

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/api/v1/alertapi"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/features/alerts/convert"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	statusFiring   = "firing"
	statusResolved = "resolved"
)

// message is one notification: the data of a template, and the default body of a webhook.
type message struct {
	Receiver     string  `json:"receiver"`
	Status       string  `json:"status"` // firing if any alert is
	Title        string  `json:"title"`
	Text         string  `json:"text"`
	Firing       int     `json:"firing"`
	Resolved     int     `json:"resolved"`
	Alerts       []alert `json:"alerts"`
	DailySummary bool    `json:"daily_summary,omitempty"`

	Group  map[string]string `json:"group,omitempty"` // the values of group_by
	Totals *totals           `json:"totals"`
	URL    string            `json:"url,omitempty"` // of the only alert, or of the list

	withdrawn int // of Resolved
}

type alert struct {
	Status  string `json:"status"`
	Summary string `json:"summary"`
	URL     string `json:"url,omitempty"`
	alertapi.Alert
	Alarm alarm.Alarm `json:"alarm,omitzero"`
}

func statusOf(a *alertlog.Alert) string {
	if a.Ended != 0 {
		return statusResolved
	}
	return statusFiring
}

// isWithdrawn reports whether an alert has closed without a recovery. Its status is still resolved, which ends it at the receiver.
func isWithdrawn(a *alertlog.Alert) bool { return a.EndReason.Withdrawal() != "" }

func alertOf(a *alertlog.Alert) alert {
	out := alert{Status: statusOf(a), Summary: summary(a), Alert: convert.AlertOf(&a.Anomaly)}
	out.Groups = slices.Collect(telemetry.Items(a.Groups))
	if a.Kind == telemetry.AlertCluster {
		out.Alarm = alarmOf(&a.Anomaly)
	}
	return out
}

// newMessage returns the message for a webhook without grouping.
func newMessage(name string, items []alertlog.Item) *message {
	return (&receiver{name: name}).message(&notification{items: items})
}

func (r *receiver) message(n *notification) *message {
	m := &message{Receiver: r.name, Group: map[string]string{}}
	worst := make([]*alertlog.Alert, len(n.items))
	for i := range n.items {
		worst[i] = &n.items[i].Alert
		if isWithdrawn(worst[i]) {
			m.withdrawn++
		}
		if !r.kind.summarizes {
			m.Alerts = append(m.Alerts, alertOf(worst[i]))
			m.Alerts[i].URL = r.link(worst[i])
		}
	}
	slices.SortStableFunc(worst, func(a, b *alertlog.Alert) int {
		return cmp.Or(strings.Compare(statusOf(a), statusOf(b)), cmp.Compare(b.Severity, a.Severity))
	})
	for _, name := range r.GroupBy {
		m.Group[name] = field(worst[0], name)
	}
	if n.summary {
		m.DailySummary = true
		clear(m.Group)
	}
	own := totalsOf(worst)
	m.Firing, m.Resolved, m.Totals = own.Firing, own.Resolved, cmp.Or(n.totals, own)
	m.Status = statusOf(worst[0])
	m.Title = m.title(worst[0])
	m.Text = r.listText(worst)
	m.URL = r.link(worst[0])
	if len(worst) > 1 {
		m.URL = r.consoleLink("/alerts")
	}
	if len(worst) > smallMax {
		m.Text = own.text() + m.Text
	}
	return m
}

func (m *message) title(worst *alertlog.Alert) string {
	var counts []string
	if m.Firing > 0 {
		counts = append(counts, fmt.Sprintf("FIRING:%d", m.Firing))
	}
	if m.Resolved > m.withdrawn {
		counts = append(counts, fmt.Sprintf("RESOLVED:%d", m.Resolved-m.withdrawn))
	}
	if m.withdrawn > 0 {
		counts = append(counts, fmt.Sprintf("WITHDRAWN:%d", m.withdrawn))
	}
	title := "[" + strings.Join(counts, ", ") + "] "
	if m.DailySummary {
		title = "[DAILY SUMMARY] " + title
	}
	var labels []string
	for _, name := range slices.Sorted(maps.Keys(m.Group)) {
		labels = append(labels, name+" "+cmp.Or(m.Group[name], "(none)"))
	}
	if len(labels) > 0 {
		title += "[" + clip(oneLine(strings.Join(labels, ", ")), nameBytesMax) + "] "
	}
	title += clip(summary(worst), 150)
	if more := m.Firing + m.Resolved - 1; more > 0 {
		title += fmt.Sprintf(" and %d more", more)
	}
	return title
}

const testDevice = "sluice-test"

// testItem is the alert of a test notification.
func testItem(now time.Time) alertlog.Item {
	const cause, severity = "test notification", 50
	nan := math.NaN()
	return alertlog.Item{Action: alertlog.Send, Alert: alertlog.Alert{FirstCause: cause, Raised: now.UnixMicro(), Anomaly: telemetry.Anomaly{
		ID: fmt.Sprintf("test-%d", now.UnixMilli()), Device: testDevice, Cause: cause, Opened: now.UnixMicro(), Severity: severity, Value: nan, Expected: nan, Low: nan, High: nan,
	}}}
}

// lastGrade is the grade under which the receiver knows an alert.
func lastGrade(item *alertlog.Item) string {
	if item.Notified {
		return anomaly.Grade(item.Last.Severity)
	}
	return anomaly.Grade(item.Severity)
}

// oneLine replaces line breaks, control characters and invisible formatting with spaces, and repairs invalid UTF-8.
func oneLine(s string) string {
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		if unicode.IsGraphic(r) {
			return r
		}
		return ' '
	}, s))
}

func clip(s string, bytesMax int) string {
	if len(s) <= bytesMax {
		return s
	}
	return strings.ToValidUTF8(s[:bytesMax], "") + "..."
}
