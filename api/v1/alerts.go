package v1

import (
	"github.com/sluice-iot/sluice/api/v1/alertapi"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
)

// Alert is an alert of a rule, a detector, a model or another program. It has all fields of an [Anomaly], and Kind,
// Gateway, Attributes and Groups.
type Alert = alertapi.Alert

// Anomaly is an alert as devices and the event stream have it.
type Anomaly = alertapi.Anomaly

// Alarm is a problem of the cluster, with Code, Severity, Subject, Text and Runbook.
type Alarm = alarm.Alarm

// AlertList is the response to GET /api/v1/alerts.
type AlertList struct {
	Alerts   []Alert  `json:"alerts" nullable:"false"`
	Next     string   `json:"next,omitempty" doc:"cursor of the next page; absent on the last page"`
	Warnings []string `json:"warnings,omitempty" doc:"why closed alerts may be missing, such as a database outage"`
}

// AlertSummary is the response to GET /api/v1/alerts/summary. It counts the Open alerts, their Devices and those that are
// Acknowledged, and has the maps Grades and Rules.
type AlertSummary = alertapi.AlertSummary

// AcknowledgeRequest is the body of POST /api/v1/alerts/ack. It needs either IDs or All.
type AcknowledgeRequest struct {
	IDs  []string `json:"ids,omitempty" doc:"at most 10,000"`
	All  bool     `json:"all,omitempty" doc:"select all open alerts that match the query parameters"`
	Undo bool     `json:"undo,omitempty" doc:"withdraw the acknowledgements"`
}

// AcknowledgeResult is the response to POST /api/v1/alerts/ack.
type AcknowledgeResult struct {
	Alerts  int      `json:"alerts" doc:"number of selected alerts, including those that needed no change"`
	Unknown []string `json:"unknown,omitempty" doc:"IDs of alerts that do not exist, or that closed too long ago to be changed"`
}

// NormalRequest is the body of POST /api/v1/alerts/normal. It needs either IDs or All.
type NormalRequest struct {
	IDs  []string `json:"ids,omitempty" doc:"at most 10,000"`
	All  bool     `json:"all,omitempty" doc:"select all open alerts that match the query parameters; only those of the detector, unless kind, rule or source is given"`
	Undo bool     `json:"undo,omitempty" doc:"unmute the rules of the alerts in ids, which then alert again"`
}

// NormalResult is the response to POST /api/v1/alerts/normal.
type NormalResult struct {
	Alerts  int      `json:"alerts" doc:"number of selected alerts, including those that needed no change"`
	Unknown []string `json:"unknown,omitempty" doc:"IDs of alerts that do not exist or closed too long ago; with undo, also of those that mute no rule or that an edge agent has raised"`
}
