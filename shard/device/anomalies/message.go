package anomalies

import (
	"encoding/json"
	"math"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/telemetry"
)

// Explain returns the shares and the detail of an anomaly for display, and whether Expected is a rule's threshold.
func Explain(a *telemetry.Anomaly) (shares, detail string, threshold bool) {
	typed := a.Typed()
	return DescribeShares(a.Device, typed.Shares), typed.Detail, typed.Compared && !math.IsNaN(a.Expected)
}

// published has the JSON of the API's anomaly, whose package is too large for the edge agent.
type published struct {
	ID           string            `json:"id"`
	Device       string            `json:"device_id"`
	Sensor       string            `json:"sensor"`
	Opened       string            `json:"opened"`
	Closed       *string           `json:"closed"`
	Severity     *float64          `json:"severity"`
	Cause        string            `json:"cause"`
	Value        *float64          `json:"value"`
	Expected     *float64          `json:"expected"`
	Low          *float64          `json:"low"`
	High         *float64          `json:"high"`
	Grade        string            `json:"grade"`
	Shares       string            `json:"shares,omitempty"`
	Normal       bool              `json:"normal,omitempty"`
	Source       string            `json:"source,omitempty"`
	Rule         string            `json:"rule,omitempty"`
	Threshold    *float64          `json:"threshold,omitempty"`
	Detail       string            `json:"detail,omitempty"`
	Past         bool              `json:"past,omitempty"`
	Acknowledged map[string]string `json:"acknowledged,omitempty"`

	EndReason telemetry.EndReason `json:"end_reason,omitempty"`
}

func finite(x float64) *float64 {
	if math.IsNaN(x) || math.IsInf(x, 0) {
		return nil
	}
	return &x
}

func formatTime(micros int64) string {
	return time.UnixMicro(micros).UTC().Format("2006-01-02T15:04:05.000000Z")
}

// Message returns the MQTT message that announces a change of an anomaly.
func Message(a *telemetry.Anomaly, t anomaly.Transition) (topic string, payload []byte) {
	shares, detail, threshold := Explain(a)
	p := published{
		ID: a.ID, Device: a.Device, Sensor: a.Sensor, Opened: formatTime(a.Opened), Severity: finite(a.Severity), Cause: a.Cause,
		Value: finite(a.Value), Expected: finite(a.Expected), Low: finite(a.Low), High: finite(a.High), Grade: anomaly.Grade(a.Severity),
		Shares: shares, Normal: a.Normal, Source: a.Source(), Rule: RuleOf(a), Detail: detail, Past: a.Past(), EndReason: a.EndReason,
	}
	if threshold {
		p.Threshold = p.Expected
	}
	if a.Closed != 0 {
		p.Closed = new(formatTime(a.Closed))
	}
	if a.AckedBy != "" {
		p.Acknowledged = map[string]string{"by": a.AckedBy, "time": formatTime(a.Acked)}
	}
	event := "opened"
	switch t {
	case anomaly.Updated:
		event = "changed"
	case anomaly.Closed:
		event = "closed"
	}
	payload, _ = json.Marshal(struct { // all numbers are finite
		Event   string    `json:"event"`
		Anomaly published `json:"anomaly"`
	}{event, p})
	return "anomalies/" + a.Device, payload
}
