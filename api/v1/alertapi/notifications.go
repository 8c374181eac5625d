package alertapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/v1/apitype"
)

// The types of receivers.
const (
	ReceiverMail         = "mail"
	ReceiverSlack        = "slack"
	ReceiverAlertmanager = "alertmanager"
	ReceiverWebhook      = "webhook"
)

// AlertMatcher selects alerts for a receiver or a silence. Every list that is not empty needs a matching pattern, in which
// * stands for any text.
type AlertMatcher struct {
	Devices     []string `json:"devices,omitempty" doc:"patterns of device ids; * matches any text"`
	Groups      []string `json:"groups,omitempty" doc:"patterns of device groups"`
	Sensors     []string `json:"sensors,omitempty" doc:"patterns of sensor names"`
	Rules       []string `json:"rules,omitempty" doc:"patterns of rule names"`
	Causes      []string `json:"causes,omitempty" doc:"patterns of causes, such as missing data"`
	SeverityMin float64  `json:"severity_min,omitempty" doc:"0 to 100: notice from 25, warning from 50, critical from 75"`

	Kinds      []string            `json:"kinds,omitempty" doc:"detector, rule, model, external, gateway or cluster; a receiver gets cluster alarms only if it names that kind"`
	Attributes map[string][]string `json:"attributes,omitempty" doc:"patterns of values, by attribute name"`
}

// String describes the matcher for people: "group freezers or coolers, severity at least 75".
func (m AlertMatcher) String() string {
	var parts []string
	names := [...]string{"kind", "device", "group", "sensor", "rule", "cause"}
	for i, patterns := range [...][]string{m.Kinds, m.Devices, m.Groups, m.Sensors, m.Rules, m.Causes} {
		if len(patterns) > 0 {
			parts = append(parts, names[i]+" "+strings.Join(patterns, " or "))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(m.Attributes)) {
		parts = append(parts, name+" = "+strings.Join(m.Attributes[name], " or "))
	}
	if m.SeverityMin > 0 {
		parts = append(parts, fmt.Sprintf("severity at least %g", m.SeverityMin))
	}
	if len(parts) == 0 {
		return "all alerts"
	}
	return strings.Join(parts, ", ")
}

// ReceiverSettings are the settings of a receiver that are not secret.
type ReceiverSettings struct {
	Type     string       `json:"type" enum:"mail,slack,alertmanager,webhook"`
	Match    AlertMatcher `json:"match,omitzero" required:"false" doc:"alerts to send; default: all"`
	Interval string       `json:"interval,omitempty" example:"1m" doc:"minimum time between notifications; default: 1m for mail and slack, otherwise 0s"`
	Repeat   string       `json:"repeat,omitempty" example:"4h" doc:"send open, unacknowledged alerts again after this time; default: 1m for alertmanager, otherwise never"`
	CA       string       `json:"ca,omitempty" doc:"PEM certificates to trust instead of the system's"`

	GroupBy   []string `json:"group_by,omitempty" doc:"send separate notifications by rule, cause, sensor, kind, grade, device, gateway or an attribute; not for alertmanager"`
	GroupWait string   `json:"group_wait,omitempty" example:"30s" doc:"time to wait for related alerts; default: 5s to 30s, and at most the interval; not for alertmanager"`

	ConsoleURL string `json:"console_url,omitempty" example:"https://sluice.example.com" doc:"base of the links to alerts; default: http.advertise of the sending node"`
	TimeZone   string `json:"time_zone,omitempty" example:"Europe/Oslo" doc:"zone of the times in texts; default: UTC"`

	AnomalyBudget int    `json:"anomaly_budget,omitempty" doc:"anomalies a day that are sent at once; the others follow in a daily summary; default: all; not for alertmanager"`
	SummaryAt     string `json:"summary_at,omitempty" example:"07:30" doc:"time of the daily summary in UTC; default: 00:00"`

	Server   string   `json:"server,omitempty" example:"smtp.example.com:587" doc:"mail: SMTP server"`
	TLS      string   `json:"tls,omitempty" doc:"mail: starttls, tls or none; default: tls for port 465, otherwise starttls"`
	Username string   `json:"username,omitempty" doc:"mail: user name for SMTP authentication"`
	From     string   `json:"from,omitempty" doc:"mail: sender address"`
	To       []string `json:"to,omitempty" doc:"mail: recipient addresses"`

	OAuthTokenURL string `json:"oauth_token_url,omitempty" doc:"mail: HTTPS token endpoint for XOAUTH2 with client credentials"`
	OAuthClientID string `json:"oauth_client_id,omitempty" doc:"mail: client ID for XOAUTH2"`
	OAuthScope    string `json:"oauth_scope,omitempty" example:"https://outlook.office365.com/.default" doc:"mail: scopes for XOAUTH2, separated by spaces"`

	ContentType string `json:"content_type,omitempty" doc:"webhook: application/json (default), application/x-www-form-urlencoded or text/plain"`
	MaxAlerts   int    `json:"max_alerts,omitempty" doc:"webhook: alerts per request, 1 to 1000; default: 100"`
}

// ReceiverSecrets are write-only. When a receiver is replaced without any, it keeps its secrets, provided that type, server,
// TLS mode, CA, token URL and user name are unchanged.
type ReceiverSecrets struct {
	URL      string            `json:"url,omitempty" doc:"slack, alertmanager, webhook: destination; may include user and password"`
	Headers  map[string]string `json:"headers,omitempty" doc:"alertmanager, webhook: request headers"`
	Template string            `json:"template,omitempty" doc:"webhook: Go template of the request body; write-only because it may contain keys"`
	Secret   string            `json:"secret,omitempty" doc:"webhook: signing key for X-Sluice-Signature, at least 16 bytes"`
	Password string            `json:"password,omitempty" doc:"mail: password for SMTP authentication"`

	OAuthClientSecret string `json:"oauth_client_secret,omitempty" doc:"mail: client secret for XOAUTH2"`
}

// ReceiverRequest is the body of PUT /api/v1/receivers/{name}.
type ReceiverRequest struct {
	ReceiverSettings
	ReceiverSecrets
}

// Receiver describes a receiver without its secrets.
type Receiver struct {
	Name string `json:"name"`
	ReceiverSettings
	Destination string          `json:"destination" example:"https://hooks.slack.com" doc:"recipients, or the scheme and host of the URL"`
	Status      *ReceiverStatus `json:"status,omitempty" doc:"absent while no node is sending"`
	BuiltIn     bool            `json:"built_in,omitempty" doc:"the receiver is alerts.webhook of the node configuration"`
}

// ReceiverStatus covers the time since its node began to send notifications.
type ReceiverStatus struct {
	Node         string        `json:"node" doc:"the node that sends notifications"`
	Waiting      int           `json:"waiting" doc:"alerts that are due and not yet delivered"`
	Sent         uint64        `json:"sent" doc:"messages and requests that the receiver accepted"`
	LastSent     *apitype.Time `json:"last_sent,omitempty"`
	LastError    string        `json:"last_error,omitempty"`
	LastErrorAt  *apitype.Time `json:"last_error_at,omitempty"`
	FailingSince *apitype.Time `json:"failing_since,omitempty" doc:"absent if the last attempt succeeded"`
	Abandoned    uint64        `json:"abandoned,omitempty" doc:"closed alerts that were still undelivered after a day"`

	Held          int    `json:"held,omitempty" doc:"anomalies that wait for the daily summary"`
	Refused       int    `json:"refused,omitempty" doc:"waiting alerts that the receiver refuses while it accepts others"`
	RefusedAlerts string `json:"refused_alerts,omitempty" doc:"IDs and devices of up to ten of them"`

	Since *apitype.Time `json:"since,omitempty" doc:"when the node began to send; the counters and times cover nothing earlier"`
	// Recent is a pointer so that ReceiverStatus stays comparable.
	Recent *[]Delivery `json:"recent,omitempty" doc:"the latest 20 attempts, newest first; consecutive equal failures are one entry"`
}

// Delivery is an attempt to notify a receiver.
type Delivery struct {
	Time      apitype.Time `json:"time"`
	Delivered bool         `json:"delivered"`
	Alerts    int          `json:"alerts"`
	AlertID   string       `json:"alert_id,omitempty" doc:"the first of the alerts; absent for a cluster alarm"`
	Subject   string       `json:"subject" doc:"its device, or the subject of a cluster alarm"`
	Error     string       `json:"error,omitempty" doc:"also set if only some recipients have accepted a mail"`
	Attempts  int          `json:"attempts"`
}

// ReceiverList answers GET /api/v1/receivers.
type ReceiverList struct {
	Receivers []Receiver `json:"receivers" nullable:"false"`
}

// ReceiverTest answers POST /api/v1/receivers/{name}/test.
type ReceiverTest struct {
	Delivered bool   `json:"delivered"`
	Response  string `json:"response" example:"250 2.0.0 OK: queued" doc:"the receiver's response or the connection error, without secrets"`
	Node      string `json:"node" doc:"the node that sent the test"`
}

// SilenceRequest is the body of POST /api/v1/silences. It needs either Duration or Ends.
type SilenceRequest struct {
	Match    AlertMatcher  `json:"match" doc:"must not be empty; use the device pattern * for all alerts"`
	Starts   *apitype.Time `json:"starts,omitempty" doc:"default: now"`
	Ends     *apitype.Time `json:"ends,omitempty"`
	Duration string        `json:"duration,omitempty" example:"2h" doc:"alternative to ends"`
	Comment  string        `json:"comment,omitempty"`
}

// Silence holds back the notifications of matching alerts for a time.
type Silence struct {
	ID        string       `json:"id"`
	Match     AlertMatcher `json:"match"`
	Starts    apitype.Time `json:"starts"`
	Ends      apitype.Time `json:"ends"`
	Comment   string       `json:"comment,omitempty"`
	CreatedBy string       `json:"created_by"`
}

// SilenceList answers GET /api/v1/silences.
type SilenceList struct {
	Silences []Silence `json:"silences" nullable:"false"`
}

// Acknowledgement says who is handling an anomaly.
type Acknowledgement struct {
	By   string       `json:"by" doc:"user or token name; anonymous without authentication"`
	Time apitype.Time `json:"time"`
}
