package rules

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/telemetry"
)

// DurationMax bounds Spec.For and Spec.ClearAfter.
const DurationMax = 30 * 24 * time.Hour

// noDataMin covers two polls.
const noDataMin = 10 * time.Second

// CurrentVersion is the Spec.Version of new rules.
const CurrentVersion = 2

// ConvertingVersion also converts quoted literals as ingest converts readings. Only rules with such
// literals get it, because earlier edge agents leave them to the cluster.
const ConvertingVersion = 3

// Spec is a rule as a settings document.
type Spec struct {
	Condition  string        `json:"condition"` // health rules have "where" instead
	Clear      string        `json:"clear,omitempty"`
	Devices    string        `json:"devices,omitempty"`
	For        time.Duration `json:"for_ns,omitempty"`
	ClearAfter time.Duration `json:"clear_after_ns,omitempty"`
	Within     time.Duration `json:"within_ns,omitempty"` // see forecast.go
	Severity   float64       `json:"severity"`
	OnOpen     *Action       `json:"on_open,omitempty"`
	OnClear    *Action       `json:"on_clear,omitempty"`

	// Version is 0 for a rule in which every name is a sensor, and which is evaluated only on readings.
	Version  int      `json:"version,omitempty"`
	Schedule string   `json:"schedule,omitempty"`
	TimeZone string   `json:"time_zone,omitempty"`
	Offsets  []Offset `json:"offsets,omitempty"` // of TimeZone

	// NoData is the time without a valid input after which an alert opens. With 0, only failed probes and sensors with a
	// declared interval are watched, from feature.Version14.
	NoData time.Duration `json:"no_data_ns,omitempty"`
	// IgnoresNoData turns that default off.
	IgnoresNoData bool `json:"ignores_no_data,omitempty"`

	Origin string `json:"origin,omitempty"` // see package origin

	// Predates lists the ways in which the rule is evaluated differently than when it was saved; from feature.Version14.
	Predates []Reinterpretation `json:"predates,omitempty"`
}

// Rule is a valid, compiled Spec. It is immutable.
type Rule struct {
	Spec
	Name string
	Text string // the document
	// Health marks a health rule. Its Condition is a filter expression.
	Health bool

	condition *filter.Condition
	clear     *filter.Condition  // may be nil
	devices   *filter.Expression // nil selects all
	sensors   []string           // the names of inputs
	inputs    []input            // those of condition, then those of clear
	schedule  *schedule          // nil is always

	indexed    bool // its result depends only on latest values, attributes and shadows
	polled     bool // its result depends on the time
	usesChange bool
	converts   bool  // it has a converted literal
	portable   bool  // it means the same with Version 0
	grace      int64 // how long a new leader waits before it polls the rule
}

// Compile validates a rule. An error in an expression names the field, the position and the cause.
func Compile(name string, spec Spec) (*Rule, error) {
	r := &Rule{Spec: spec, Name: name}
	if err := cmp.Or(r.parseExpressions(), r.check(), r.parseSchedule()); err != nil {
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
	parse, field := filter.ParseCondition, "where"
	if r.Health {
		parse = filter.ParseFilterCondition
	} else if r.Version != 0 {
		parse, field = filter.ParseRuleCondition, "condition"
	}
	if r.condition, err = parse(r.Condition); err != nil {
		return inField(field, err)
	}
	r.indexed, r.polled, r.portable = !r.Health, r.Health, !r.Health && r.Schedule == ""
	r.addInputs(r.condition, r.Condition)
	if r.Clear != "" {
		if r.clear, err = parse(r.Clear); err != nil {
			return inField("clear", err)
		}
		r.addInputs(r.clear, r.Clear)
	}
	if r.Devices != "" {
		if r.devices, err = filter.ParseSelector(r.Devices); err != nil {
			return inField("devices", err)
		}
	}
	return nil
}

// addInputs adds the inputs of a condition, and classifies the rule by them.
func (r *Rule) addInputs(c *filter.Condition, text string) {
	if r.Version == ConvertingVersion {
		r.converts = c.ConvertLiterals() || r.converts
		r.portable = false
	}
	r.sensors = append(r.sensors, c.Sensors...)
	for _, source := range c.Inputs {
		in := input{Input: source}
		switch {
		case in.Kind == filter.InputSensor:
			in.series = parseSeriesName(in.Key)
		case in.Kind == filter.InputChange:
			in.series = parseSeriesName(in.Key)
			r.indexed, r.usesChange = false, true
		case in.Kind == filter.InputAge:
			in.series = parseSeriesName(in.Key)
			r.indexed, r.polled = false, true
			r.grace = reconnectGrace
		case !in.isStatic():
			r.indexed, r.polled = false, r.polled || !in.isGauge()
		}
		r.inputs = append(r.inputs, in)
		r.portable = r.portable && in.Kind == filter.InputSensor
	}
	for _, t := range c.Tests {
		if r.portable = r.portable && t.Left == nil; c.Inputs[t.Sensor].Kind == filter.InputSilence {
			r.grace = max(r.grace, min(int64(t.Number)*second, reconnectGrace))
		}
	}
	if r.portable && r.Version != 0 {
		_, err := filter.ParseCondition(text)
		r.portable = err == nil
	}
}

// Portable reports whether edge agents without typed alerts understand the rule.
func (r *Rule) Portable() bool { return r.portable }

// Converts reports whether the rule needs ConvertingVersion.
func (r *Rule) Converts() bool { return r.converts }

// Polled reports whether the rule depends on the time or on statistics that only a shard has. Agents and replays cannot run it.
func (r *Rule) Polled() bool { return r.polled }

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
	case r.Version != CurrentVersion && r.Version != ConvertingVersion && (r.Version != 0 || r.Schedule != ""):
		return fmt.Errorf("the rule has version %d, but this program reads version %d", r.Version, ConvertingVersion)
	case !(r.Severity >= 1 && r.Severity <= 100):
		return fmt.Errorf("severity is %v: must be 1 to 100", r.Severity)
	case r.For < 0 || r.For > DurationMax:
		return fmt.Errorf("for is %v: must be 0 to 30 days", r.For)
	case r.ClearAfter < 0 || r.ClearAfter > DurationMax:
		return fmt.Errorf("clear_after is %v: must be 0 to 30 days", r.ClearAfter)
	case r.NoData != 0 && (r.NoData < noDataMin || r.NoData > DurationMax):
		return fmt.Errorf("no_data is %v: must be %v to 30 days", r.NoData, noDataMin)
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
func (r *Rule) Sensors() (names []string) {
	for _, in := range r.inputs {
		if in.series != nil {
			names = append(names, in.Key)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// ReadsSensor reports whether the rule reads all series of a sensor, by its name or as the level of the battery or the signal.
func (r *Rule) ReadsSensor(name string) bool { return r.reads(parseSeriesName(name)) }

// describes reports whether the condition can have a cause with a sensor.
func (r *Rule) describes(sensor string) bool {
	if r.Health || slices.Contains(r.condition.Sensors, sensor) {
		return true
	}
	n := parseSeriesName(sensor)
	return slices.ContainsFunc(r.inputs[:len(r.condition.Inputs)], func(in input) bool {
		return in.reads(n) || in.Kind == filter.InputFilter && sensor == filterSensor
	})
}

// eachTest calls visit for the comparisons of both conditions. offset is the position of the condition's first input.
func (r *Rule) eachTest(visit func(offset int, t *filter.Test)) {
	for _, t := range r.condition.Tests {
		visit(0, t)
	}
	for i := 0; r.clear != nil && i < len(r.clear.Tests); i++ {
		visit(len(r.condition.Inputs), r.clear.Tests[i])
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
