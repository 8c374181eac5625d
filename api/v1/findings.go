package v1

// Finding is what a program posts. Source, device, sensor and opening say which one it is.
type Finding struct {
	Source   string   `json:"source" example:"iforest" doc:"name of the external detector: up to 64 letters, digits and . _ -"`
	DeviceID string   `json:"device_id" example:"pump-7"`
	Sensor   string   `json:"sensor,omitempty" doc:"omit for a finding about the whole device"`
	Opened   *Time    `json:"opened"`
	Closed   *Time    `json:"closed,omitempty"`
	Severity *float64 `json:"severity" minimum:"0" maximum:"100" doc:"notice from 25, warning from 50, critical from 75"`
	Cause    string   `json:"cause,omitempty" doc:"at most 200 bytes"`
	Value    *float64 `json:"value,omitempty"`
	Expected *float64 `json:"expected,omitempty"`
	Low      *float64 `json:"low,omitempty"`
	High     *float64 `json:"high,omitempty"`
}

// The outcomes of a finding.
const (
	FindingOpened     = "opened"
	FindingChanged    = "changed"
	FindingClosed     = "closed"
	FindingRepeated   = "repeated"
	FindingNormal     = "normal"
	FindingSuppressed = "suppressed"
	FindingRefused    = "refused"
)

// FindingResult is what became of a finding.
type FindingResult struct {
	ID      string `json:"id" doc:"anomaly id"`
	Outcome string `json:"outcome" enum:"opened,changed,closed,repeated,normal,suppressed,refused" doc:"normal means that an operator marked the anomaly as normal, so it was not changed"`
	Reason  string `json:"reason,omitempty" doc:"reason the finding was suppressed or refused"`
}

// FindingResults answers POST /api/v1/anomalies.
type FindingResults struct {
	Findings []FindingResult `json:"findings" nullable:"false" doc:"results in request order"`
}

const (
	// FindingsMax is how many one request may hold: a shard applies its part in one step.
	FindingsMax = 1000
)
