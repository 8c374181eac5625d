package notify

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/alerting"
	"github.com/sluice-iot/sluice/internal/alerting/alertapi"
	"github.com/sluice-iot/sluice/internal/alerting/alertlog"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	statusFiring   = "firing"
	statusResolved = "resolved"

	linesMax        = 50  // alerts that a text lists; the rest are counted
	summaryBytesMax = 250 // keeps an escaped text within Slack's 50 blocks
)

// message is one notification: the data of a template, and the default body of a webhook.
type message struct {
	Receiver string  `json:"receiver"`
	Status   string  `json:"status"` // firing if any alert is
	Title    string  `json:"title"`
	Text     string  `json:"text"`
	Firing   int     `json:"firing"`
	Resolved int     `json:"resolved"`
	Alerts   []alert `json:"alerts"`
}

type alert struct {
	Status  string   `json:"status"`
	Summary string   `json:"summary"`
	Groups  []string `json:"groups,omitempty"`
	alertapi.Anomaly
}

func alertOf(a *alertlog.Alert) alert {
	out := alert{Status: statusFiring, Summary: summary(a), Groups: slices.Collect(telemetry.Items(a.Groups)), Anomaly: alerting.AnomalyOf(&a.Anomaly)}
	if a.Ended != 0 {
		out.Status = statusResolved
	}
	return out
}

// summary is one line: "freezer-7: too-warm, temperature is -12.5 (> -15)".
func summary(a *alertlog.Alert) string {
	text := a.Device + ": " + cmp.Or(a.Rule(), a.Cause, "finding")
	if a.Past() {
		text += " (past)"
	}
	if typed := a.Typed(); typed.Kind != telemetry.AlertDetector && typed.Detail != "" {
		text += ", " + typed.Detail
	} else if _, detail := a.Description(); detail != "" {
		text += ", " + a.Sensor + ": " + detail
	} else if a.Sensor != "" {
		if text += ", " + a.Sensor; !math.IsNaN(a.Value) {
			text += fmt.Sprintf(" = %.8g", a.Value)
		}
	}
	if a.IsGroup() && a.Shares != "" {
		text += " (" + a.Shares + ")"
	}
	return oneLine(text)
}

func newMessage(receiver string, items []alertlog.Item) *message {
	m := &message{Receiver: receiver, Status: statusFiring}
	for i := range items {
		if m.Alerts = append(m.Alerts, alertOf(&items[i].Alert)); items[i].Ended == 0 {
			m.Firing++
		} else {
			m.Resolved++
		}
	}
	if m.Firing == 0 {
		m.Status = statusResolved
	}
	worst := slices.Clone(m.Alerts)
	slices.SortStableFunc(worst, func(a, b alert) int {
		return cmp.Or(strings.Compare(a.Status, b.Status), cmp.Compare(b.Severity, a.Severity))
	})
	m.Title, m.Text = m.title(&worst[0]), listText(worst)
	return m
}

func (m *message) title(worst *alert) string {
	var counts []string
	if m.Firing > 0 {
		counts = append(counts, fmt.Sprintf("FIRING:%d", m.Firing))
	}
	if m.Resolved > 0 {
		counts = append(counts, fmt.Sprintf("RESOLVED:%d", m.Resolved))
	}
	title := "[" + strings.Join(counts, ", ") + "] " + clip(worst.Summary, 150)
	if more := len(m.Alerts) - 1; more > 0 {
		title += fmt.Sprintf(" and %d more", more)
	}
	return title
}

func listText(alerts []alert) string {
	var b strings.Builder
	for _, a := range alerts[:min(len(alerts), linesMax)] {
		state, period := a.Grade, "since "+a.Opened.Time().Format(time.RFC3339)
		if a.Closed != nil {
			state, period = a.Status, a.Opened.Time().Format(time.RFC3339)+" to "+a.Closed.Time().Format(time.RFC3339)
		}
		if a.Acknowledged != nil {
			period += ", acknowledged by " + oneLine(a.Acknowledged.By)
		}
		fmt.Fprintf(&b, "%s %s\n  %s, id %s\n", strings.ToUpper(state), clip(a.Summary, summaryBytesMax), period, a.ID)
	}
	if more := len(alerts) - linesMax; more > 0 {
		fmt.Fprintf(&b, "%d more are not shown. List them with: sluice anomalies\n", more)
	}
	return b.String()
}

// testItem is the alert of a test notification.
func testItem(now time.Time) alertlog.Item {
	const cause, severity = "test notification", 50
	nan := math.NaN()
	return alertlog.Item{Action: alertlog.Send, Alert: alertlog.Alert{FirstCause: cause, Raised: now.UnixMicro(), Anomaly: telemetry.Anomaly{
		ID: fmt.Sprintf("test-%d", now.UnixMilli()), Device: "sluice-test", Cause: cause, Opened: now.UnixMicro(), Severity: severity, Value: nan, Expected: nan, Low: nan, High: nan,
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
