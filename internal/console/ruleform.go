package console

import (
	"encoding/json"
	"math"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/duration"
)

// ruleForm is a rule as it is typed. The fields have the names of v1.RuleDefinition, but "where" is the condition
// and "rule" names a saved rule.
type ruleForm struct{ url.Values }

var ruleFieldInError = regexp.MustCompile(
	`\b(name|where|condition|schedule|time_zone|no_data|clear_after|clear|devices|for|within|severity|on_open|on_clear)(?:, character|:| is -?\d)`)

// noDataSteps are the values that the form of a new rule proposes.
var noDataSteps = []time.Duration{
	5 * time.Minute, 15 * time.Minute, 30 * time.Minute, time.Hour, 2 * time.Hour, 4 * time.Hour, 8 * time.Hour, 12 * time.Hour,
	24 * time.Hour, 48 * time.Hour, 4 * 24 * time.Hour, 7 * 24 * time.Hour, 14 * 24 * time.Hour, 30 * 24 * time.Hour,
}

// noDataSample is the number of devices by which no_data is proposed.
const noDataSample = 500

// proposeNoData returns the first step after which nine in ten of the devices are silent, or an hour if none has a known rate.
func proposeNoData(devices []v1.DeviceHealth) string {
	var waits []float64
	for i := range devices {
		if d := &devices[i]; d.Rate != nil && d.SilentAfter > 0 {
			waits = append(waits, float64(d.SilentAfter))
		}
	}
	if len(waits) == 0 {
		return duration.Format(time.Hour)
	}
	slices.Sort(waits)
	wait := waits[len(waits)*9/10]
	for _, step := range noDataSteps {
		if step.Seconds() >= wait {
			return duration.Format(step)
		}
	}
	return duration.Format(noDataSteps[len(noDataSteps)-1])
}

func formOfRule(r *v1.Rule) ruleForm {
	f := url.Values{
		"rule": {r.Name}, "where": {r.Condition}, "for": {r.For}, "within": {r.Within}, "clear": {r.Clear}, "clear_after": {r.ClearAfter},
		"devices": {r.Devices}, "schedule": {r.Schedule}, "time_zone": {r.TimeZone}, "no_data": {r.NoData},
	}
	if r.Severity != 0 {
		f.Set("severity", strconv.FormatFloat(r.Severity, 'f', -1, 64))
	}
	for name, a := range map[string]*v1.RuleAction{"on_open": r.OnOpen, "on_clear": r.OnClear} {
		if a != nil {
			for field, value := range map[string]string{"command": a.Command, "payload": string(a.Payload), "timeout": a.Timeout, "desired": string(a.Desired), "shadow": a.Shadow} {
				f.Set(name+"."+field, value)
			}
		}
	}
	return ruleForm{f}
}

func (f ruleForm) text(name string) string { return strings.TrimSpace(f.Get(name)) }

// request leaves expressions as they are, so that the positions in errors refer to what was typed.
func (f ruleForm) request() (r v1.RuleDefinition, err error) {
	r = v1.RuleDefinition{
		Condition: f.Get("where"), For: f.text("for"), Within: f.text("within"), ClearAfter: f.text("clear_after"),
		Schedule: f.text("schedule"), TimeZone: f.text("time_zone"), NoData: f.text("no_data"),
	}
	if f.text("clear") != "" {
		r.Clear = f.Get("clear")
	}
	if f.text("devices") != "" {
		r.Devices = f.Get("devices")
	}
	if text := f.text("severity"); text != "" {
		if r.Severity, err = strconv.ParseFloat(text, 64); err != nil || math.IsNaN(r.Severity) || r.Severity < 1 || r.Severity > 100 {
			return r, failure(http.StatusBadRequest, "severity: %.40q is not a number from 1 to 100", text)
		}
	}
	if r.OnOpen, err = f.action("on_open"); err == nil {
		r.OnClear, err = f.action("on_clear")
	}
	return r, err
}

func (f ruleForm) action(name string) (*v1.RuleAction, error) {
	if !f.Action(name).Used {
		return nil, nil
	}
	a := &v1.RuleAction{Command: f.text(name + ".command"), Timeout: f.text(name + ".timeout"), Shadow: f.text(name + ".shadow")}
	for field, to := range map[string]*json.RawMessage{"payload": &a.Payload, "desired": &a.Desired} {
		if text := f.text(name + "." + field); text != "" {
			if err := json.Unmarshal([]byte(text), to); err != nil {
				return nil, failure(http.StatusBadRequest, "%s: %s is not valid JSON (%v)", name, field, err)
			}
		}
	}
	return a, nil
}

// actionFields is the part of the form for one action.
type actionFields struct {
	ruleForm
	Name string
	Used bool
}

// Action returns the fields of on_open or on_clear.
func (f ruleForm) Action(name string) actionFields {
	a := actionFields{ruleForm: f, Name: name}
	for field := range f.Values {
		a.Used = a.Used || strings.HasPrefix(field, name+".") && f.text(field) != ""
	}
	return a
}
