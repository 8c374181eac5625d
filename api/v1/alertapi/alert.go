package alertapi

import (
	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/telemetry"
)

// Alert is an alert of any kind. It has all fields of an Anomaly.
type Alert struct {
	Kind telemetry.AlertKind `json:"kind" enum:"detector,rule,model,gateway,external,cluster"`
	Anomaly
	Gateway    string            `json:"gateway,omitempty" doc:"edge gateway whose agent raised the alert"`
	Attributes map[string]string `json:"attributes,omitempty" doc:"attributes of the device when the alert opened"`
	Groups     []string          `json:"groups,omitempty" doc:"groups of the device when the alert opened"`
}

// Anomaly is an alert about a device; the sensor is the one with the largest
// share, empty for missing data.
type Anomaly struct {
	ID       string        `json:"id"`
	DeviceID string        `json:"device_id"`
	Sensor   string        `json:"sensor"`
	Opened   apitype.Time  `json:"opened"`
	Closed   *apitype.Time `json:"closed" doc:"null while open"`
	Severity apitype.Float `json:"severity" doc:"peak severity so far, 0 to 100"`
	Cause    string        `json:"cause" example:"spike"`
	Value    apitype.Float `json:"value" doc:"what was unusual: a reading, or the statistic that detail names"`
	Expected apitype.Float `json:"expected"`
	Low      apitype.Float `json:"low"`
	High     apitype.Float `json:"high"`
	Grade    string        `json:"grade" enum:"normal,notice,warning,critical" doc:"severity level"`
	Shares   string        `json:"shares,omitempty" example:"temperature 0.62, pressure 0.38" doc:"each sensor's contribution to a multi-sensor anomaly; only for listed anomalies from recent weeks"`
	Normal   bool          `json:"normal,omitempty" doc:"an operator marked the anomaly as normal"`
	Source   string        `json:"source,omitempty" doc:"external detector that reported the anomaly; absent for built-in detectors"`

	Rule         string           `json:"rule,omitempty" doc:"name of the rule that raised the anomaly"`
	Threshold    *apitype.Float   `json:"threshold,omitempty" doc:"number with which a rule on readings compared value; also in expected"`
	Detail       string           `json:"detail,omitempty" example:"temperature is -12.5 (> -15)" doc:"the unusual statistic, or the readings that triggered a rule or a trained detector, in words"`
	Past         bool             `json:"past,omitempty" doc:"found in a backlog: in readings that arrived after newer ones"`
	Acknowledged *Acknowledgement `json:"acknowledged,omitempty" doc:"absent unless a user has acknowledged the anomaly"`

	EndReason telemetry.EndReason `json:"end_reason,omitempty" doc:"why it has closed: recovered, or without a recovery new_normal, replaced, rule_deleted, rule_changed or unselected"`
}

// TransformSchema says that closed may be null, which no tag can say of a Time.
func (Anomaly) TransformSchema(_ huma.Registry, s *huma.Schema) *huma.Schema {
	s.Properties["closed"].Nullable = true
	return s
}
