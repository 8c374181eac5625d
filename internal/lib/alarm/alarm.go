package alarm

// Code identifies a kind of problem. Codes are stable across releases.
type Code string

// Severity is the urgency of a problem.
type Severity string

// The severities. They are also grades of alerts.
const (
	Warning  Severity = "warning"
	Critical Severity = "critical"
)

// Alarm is a current problem. Code and Subject identify it; Text may change while it lasts.
type Alarm struct {
	Code     Code     `json:"code" example:"node_down" doc:"kind of problem; stable across releases"`
	Severity Severity `json:"severity" enum:"warning,critical"`
	Subject  string   `json:"subject,omitempty" example:"node/n2" doc:"affected part of the cluster; absent for the whole cluster"`
	Text     string   `json:"text"`
	Runbook  string   `json:"runbook" doc:"URL of the instructions"`
}
