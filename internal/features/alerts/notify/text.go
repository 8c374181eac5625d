package notify

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	linesMax   = 50 // alerts that a text lists; the rest are counted
	worstLines = 15 // of those, the lines that go to the worst alerts whatever their problem
	smallMax   = 5  // a problem with so few alerts is listed in full

	// These keep an escaped text within Slack's 50 blocks.
	summaryBytesMax = 250
	nameBytesMax    = 80
)

// subjectOf returns the device of an alert, or the subject of a cluster alarm.
func subjectOf(a *alertlog.Alert) string {
	if a.Kind == telemetry.AlertCluster {
		return cmp.Or(alarmOf(&a.Anomaly).Subject, "cluster")
	}
	return a.Device
}

// summary is one line: "freezer-7: too-warm, temperature is -12.5 (> -15)".
func summary(a *alertlog.Alert) string {
	text := subjectOf(a) + ": " + problemOf(a).name
	if a.Past() {
		text += " (past)"
	}
	if why := a.EndReason.WithdrawalOf(a.Normal); why != "" {
		text += " (not recovered: " + why + ")"
	}
	typed, verb := a.Typed(), "="
	if a.Ended != 0 { // the readings are those of the alert, not the current ones
		verb = "was"
		if typed.Kind == telemetry.AlertRule {
			typed.Detail = pastTense(typed.Detail, a.Sensor)
		} else if typed.Kind == telemetry.AlertCluster {
			typed.Detail = "was: " + typed.Detail
		}
	}
	switch {
	case typed.Detail != "" && typed.Kind != telemetry.AlertDetector:
		text += ", " + typed.Detail
	case typed.Detail != "":
		text += ", " + a.Sensor + ": " + typed.Detail
	case a.Sensor != "" && math.IsNaN(a.Value):
		text += ", " + a.Sensor
	case a.Sensor != "":
		text += fmt.Sprintf(", %s %s %.8g", a.Sensor, verb, a.Value)
	}
	if a.IsGroup() && a.Shares != "" {
		text += " (" + a.Shares + ")"
	}
	return oneLine(text)
}

// selectLines chooses the alerts that a text names, from a list with the worst first. After the worst devices come a few of
// each problem, and then the sites at which a problem is rare, so that a storm hides no small problem.
func selectLines(alerts []*alertlog.Alert) (lines []*alertlog.Alert) {
	type key struct {
		problem countKey
		place   string
	}
	perSite, perDevice, perProblem := map[key]int{}, map[key]int{}, map[countKey]int{}
	for _, a := range alerts {
		perSite[key{problemOf(a), siteOf(a)}]++
	}
	const rareTier, commonTier, repeatedTier = smallMax + 1, smallMax + 2, smallMax + 3
	var tiers [repeatedTier + 1][]int
	for i, a := range alerts {
		problem, tier := problemOf(a), commonTier
		ofDevice := key{problem, subjectOf(a)}
		if perDevice[ofDevice]++; perDevice[ofDevice] == 1 {
			perProblem[problem]++
		}
		switch {
		case perDevice[ofDevice] > 1:
			tier = repeatedTier
		case len(tiers[0]) < worstLines:
			tier = 0
		case perProblem[problem] <= smallMax:
			tier = perProblem[problem]
		case perSite[key{problem, siteOf(a)}] <= smallMax:
			tier = rareTier
		}
		tiers[tier] = append(tiers[tier], i)
	}
	chosen := slices.Concat(tiers[:]...)[:min(len(alerts), linesMax)]
	slices.Sort(chosen)
	for _, i := range chosen {
		lines = append(lines, alerts[i])
	}
	return lines
}

func (r *receiver) listText(alerts []*alertlog.Alert) string {
	var b strings.Builder
	format := func(us int64) string { return time.UnixMicro(us).In(cmp.Or(r.zone, time.UTC)).Format(time.RFC3339) }
	for _, a := range selectLines(alerts) {
		state, facts := anomaly.Grade(a.Severity), "since "+format(a.Opened)
		if a.Closed != 0 {
			state, facts = statusResolved, format(a.Opened)+" to "+format(a.Closed)
		}
		if isWithdrawn(a) {
			state = "withdrawn"
		}
		if a.AckedBy != "" {
			facts += ", acknowledged by " + oneLine(a.AckedBy)
		}
		for _, name := range [...]string{"name", siteAttribute, "gateway"} {
			if value := field(a, name); value != "" {
				facts += ", " + name + " " + clip(oneLine(value), nameBytesMax/2)
			}
		}
		fmt.Fprintf(&b, "%s %s\n  %s, id %s\n", strings.ToUpper(state), clip(summary(a), summaryBytesMax), facts, a.ID)
		if link := r.link(a); link != "" {
			fmt.Fprintf(&b, "  %s\n", link)
		}
		if a.Kind == telemetry.AlertCluster {
			fmt.Fprintf(&b, "  runbook %s\n", alarmOf(&a.Anomaly).Runbook)
		}
	}
	if more := len(alerts) - linesMax; more > 0 {
		fmt.Fprintf(&b, "%d more are not shown. List them with: sluice alert list\n", more)
	}
	return b.String()
}

// pastTense changes the verbs in the detail of a rule's alert, but not the name of its sensor or a quoted text.
func pastTense(detail, sensor string) string {
	rest := strings.TrimPrefix(detail, sensor)
	parts := strings.Split(rest, `"`)
	for i := 0; i < len(parts); i += 2 {
		parts[i] = strings.ReplaceAll(parts[i], " is ", " was ")
	}
	return detail[:len(detail)-len(rest)] + strings.Join(parts, `"`)
}
