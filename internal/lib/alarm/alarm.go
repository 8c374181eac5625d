package alarm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	manualURL  = "https://github.com/sluice-iot/sluice/blob/main/docs/"
	nodePrefix = "node/"
)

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

	remaining time.Duration // see Lasting
}

func kindOf(code Code) kind {
	if i := slices.IndexFunc(catalog, func(k kind) bool { return k.code == code }); i >= 0 {
		return catalog[i]
	}
	return kindOf(Other) // a code of a later release
}

// New returns an alarm with the severity and runbook of its code. The subject must not change while the problem lasts.
func New(code Code, subject, text string) Alarm {
	k := kindOf(code)
	return Alarm{Code: code, Severity: k.severity, Subject: subject, Text: text, Runbook: manualURL + k.page}
}

// Newf is New with a formatted text.
func Newf(code Code, subject, format string, args ...any) Alarm {
	return New(code, subject, fmt.Sprintf(format, args...))
}

// FromTexts returns an alarm for each text that is not empty.
func FromTexts(code Code, subject string, texts ...string) (out []Alarm) {
	for _, text := range texts {
		if text != "" {
			out = append(out, New(code, subject, text))
		}
	}
	return out
}

// Node returns the subject for a node.
func Node[ID ~string](id ID) string { return nodePrefix + string(id) }

// OnNode adds the reporting node to the subject, if alarms with this code concern a single node.
func (a Alarm) OnNode(id string) Alarm {
	if strings.HasPrefix(kindOf(a.Code).subject, nodePrefix) && !strings.HasPrefix(a.Subject, nodePrefix) {
		a.Subject = strings.TrimSuffix(Node(id)+"/"+a.Subject, "/")
	}
	return a
}

// Remedy returns advice in addition to the text, or "".
func (a Alarm) Remedy() string {
	return strings.ReplaceAll(kindOf(a.Code).remedy, "NODE", strings.TrimPrefix(a.Subject, nodePrefix))
}

// Texts returns the text of each alarm.
func Texts(list []Alarm) (out []string) {
	for _, a := range list {
		out = append(out, a.Text)
	}
	return out
}

// Sort orders alarms by text.
func Sort(list []Alarm) {
	slices.SortFunc(list, func(a, b Alarm) int { return cmp.Compare(a.Text, b.Text) })
}

// Merge returns one alarm per code and subject, critical ones first. It joins the different texts of one problem.
func Merge(list []Alarm) (out []Alarm) {
	index, seen := map[Alarm]int{}, map[Alarm]bool{}
	for _, a := range list {
		key := Alarm{Code: a.Code, Subject: a.Subject}
		if i, ok := index[key]; !ok {
			index[key] = len(out)
			out = append(out, a)
		} else if !seen[a] {
			out[i].Text += "; " + a.Text
		}
		seen[a] = true
	}
	order := []Severity{Critical, Warning}
	slices.SortStableFunc(out, func(a, b Alarm) int { return slices.Index(order, a.Severity) - slices.Index(order, b.Severity) })
	return out
}
