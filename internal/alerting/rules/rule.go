package rules

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/device/filter"
	"github.com/sluice-iot/sluice/device/health"
	"github.com/sluice-iot/sluice/telemetry"
)

// DurationMax bounds Spec.For and Spec.ClearAfter.
const DurationMax = 30 * 24 * time.Hour

// Spec is a rule as a settings document.
type Spec struct {
	Condition  string        `json:"condition"` // health rules have "where" instead
	Clear      string        `json:"clear,omitempty"`
	Devices    string        `json:"devices,omitempty"`
	For        time.Duration `json:"for_ns,omitempty"`
	ClearAfter time.Duration `json:"clear_after_ns,omitempty"`
	Within     time.Duration `json:"within_ns,omitempty"` // see forecast.go; from feature.Prediction
	Severity   float64       `json:"severity"`
	OnOpen     *Action       `json:"on_open,omitempty"`
	OnClear    *Action       `json:"on_clear,omitempty"`
}

// Rule is a valid, compiled Spec. It is immutable.
type Rule struct {
	Spec
	Name string
	Text string // the document

	condition *filter.Condition
	clear     *filter.Condition  // may be nil
	devices   *filter.Expression // nil selects all
	sensors   []string           // those of condition, then those of clear
}

// Compile validates a rule. An error in an expression names the field, the position and the cause.
func Compile(name string, spec Spec) (*Rule, error) {
	r := &Rule{Spec: spec, Name: name}
	if err := cmp.Or(r.parseExpressions(), r.check()); err != nil {
		return nil, err
	}
	if err := r.checkForecast(); err != nil {
		return nil, err
	}
	text, err := json.Marshal(&spec)
	r.Text = string(text)
	return r, err
}

// Parse compiles a document.
func Parse(name, text string) (*Rule, error) {
	var spec Spec
	if err := json.Unmarshal([]byte(text), &spec); err != nil {
		return nil, fmt.Errorf("decode rule: %w", err)
	}
	r, err := Compile(name, spec)
	if err != nil {
		return nil, err
	}
	r.Text = text
	return r, nil
}

func (r *Rule) parseExpressions() (err error) {
	if r.condition, err = filter.ParseCondition(r.Condition); err != nil {
		return err
	}
	r.sensors = r.condition.Sensors
	if r.Clear != "" {
		if r.clear, err = filter.ParseCondition(r.Clear); err != nil {
			return inField("clear", err)
		}
		r.sensors = slices.Concat(r.sensors, r.clear.Sensors)
	}
	if r.Devices != "" {
		if r.devices, err = filter.ParseSelector(r.Devices); err != nil {
			return inField("devices", err)
		}
	}
	return nil
}

// inField names the field of a syntax error, whose own text always says "where".
func inField(field string, err error) error {
	if syntax, ok := errors.AsType[*filter.Error](err); ok {
		return fmt.Errorf("%s, character %d: %s", field, syntax.At, syntax.Text)
	}
	return err
}

func (r *Rule) check() error {
	switch {
	case !telemetry.ValidDeviceID(r.Name):
		return fmt.Errorf("rule %.140q: the name must be 1 to 128 letters, digits and . _ : @ = ~ -", r.Name)
	case !(r.Severity >= 1 && r.Severity <= 100):
		return fmt.Errorf("severity is %v: must be 1 to 100", r.Severity)
	case r.For < 0 || r.For > DurationMax:
		return fmt.Errorf("for is %v: must be 0 to 30 days", r.For)
	case r.ClearAfter < 0 || r.ClearAfter > DurationMax:
		return fmt.Errorf("clear_after is %v: must be 0 to 30 days", r.ClearAfter)
	}
	if err := r.OnOpen.check(); err != nil {
		return fmt.Errorf("on_open: %w", err)
	}
	if err := r.OnClear.check(); err != nil {
		return fmt.Errorf("on_clear: %w", err)
	}
	return nil
}

// Sensors returns the distinct sensors of the rule, sorted.
func (r *Rule) Sensors() []string { return slices.Compact(slices.Sorted(slices.Values(r.sensors))) }

// eachTest calls visit for the comparisons of both conditions.
func (r *Rule) eachTest(visit func(sensor string, t *filter.Test)) {
	for _, c := range []*filter.Condition{r.condition, r.clear} {
		for i := 0; c != nil && i < len(c.Tests); i++ {
			visit(c.Sensors[c.Tests[i].Sensor], c.Tests[i])
		}
	}
}

// OnReadings reports whether a document of the kind health.Settings is a Spec.
func OnReadings(text string) bool {
	var doc struct{ Condition *string }
	return json.Unmarshal([]byte(text), &doc) == nil && doc.Condition != nil
}

// Split divides the documents of the kind health.Settings into health rules and rules on readings.
func Split(texts map[string]string) (healthRules, readingRules map[string]string) {
	healthRules, readingRules = map[string]string{}, map[string]string{}
	for name, text := range texts {
		if OnReadings(text) {
			readingRules[name] = text
		} else {
			healthRules[name] = text
		}
	}
	return healthRules, readingRules
}

// CheckDocument validates a rule of either kind, for package cluster/settings.
func CheckDocument(texts map[string]string, name string) error {
	if !OnReadings(texts[name]) {
		return health.CheckRule(texts, name)
	}
	_, err := Parse(name, texts[name])
	return err
}
