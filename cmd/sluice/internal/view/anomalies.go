package view

import (
	"io"
	"math"
	"strconv"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
)

// AnomalyTable returns a table with the columns of AnomalyRow.
func AnomalyTable(w io.Writer) *output.Table {
	return output.NewTable(w, "OPENED", "CLOSED", "DEVICE", "SENSOR", "CAUSE", ">SEVERITY", ">VALUE", ">EXPECTED", "BAND", "ID", "ACKNOWLEDGED", "DETAIL")
}

// AnomalyRow returns the cells of an anomaly.
func AnomalyRow(a *v1.Anomaly) []string {
	closed := "open"
	if a.Closed != nil {
		closed = a.Closed.String()
	}
	expected, band := Brief(a.Expected), Brief(a.Low)+" to "+Brief(a.High)
	if a.Detail != "" && a.Rule != "" {
		band = "-" // expected is the threshold
	} else if a.Source == "" && strings.HasPrefix(a.Cause, anomalies.RulePrefix) {
		expected, band = "-", "-"
	} else if band == "- to -" {
		band = "-"
	}
	return []string{a.Opened.String(), closed, a.DeviceID, output.Printable(a.Sensor), CauseOf(a), strconv.FormatFloat(float64(a.Severity), 'f', 0, 64), Brief(a.Value), expected, band, a.ID, acknowledged(a), detail(a)}
}

// detail describes the unusual statistic, or the reading that triggered a rule.
func detail(a *v1.Anomaly) string {
	if a.Detail == "" {
		return "-"
	}
	if why := a.EndReason.WithdrawalOf(a.Normal); why != "" {
		return output.Printable(a.Detail) + " (not recovered: " + why + ")"
	}
	return output.Printable(a.Detail)
}

func acknowledged(a *v1.Anomaly) string {
	if a.Acknowledged == nil {
		return "-"
	}
	return a.Acknowledged.Time.Time().Format(time.RFC3339) + " by " + output.Printable(a.Acknowledged.By)
}

// Brief is a number for the eye.
func Brief(f v1.Float) string {
	if math.IsNaN(float64(f)) {
		return "-"
	}
	return strconv.FormatFloat(float64(f), 'g', 5, 64)
}

// CauseOf has the source of a finding in front, and marks what was found in a backlog.
func CauseOf(a *v1.Anomaly) string {
	if a.Past {
		return a.Cause + " (past)"
	}
	if a.Source == "" {
		return a.Cause
	}
	return "[" + a.Source + "] " + output.Printable(a.Cause)
}
