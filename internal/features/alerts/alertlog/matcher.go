package alertlog

import (
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// Matcher selects alerts. Every list that is not empty needs a matching pattern, in which * stands for any text.
type Matcher struct {
	Devices, Groups, Sensors, Rules, Causes []string            `json:",omitempty"`
	SeverityMin                             float64             `json:",omitempty"`
	Kinds                                   []string            `json:",omitempty"`
	Attributes                              map[string][]string `json:",omitempty"`
}

// Matches reports whether an alert is selected.
func (m *Matcher) Matches(a *Alert) bool {
	return a.Severity >= m.SeverityMin && anyPattern(m.Devices, a.Device) && anyPattern(m.Sensors, a.Sensor) &&
		anyPattern(m.Rules, a.Rule()) && anyPattern(m.Causes, a.Cause) && m.matchesGroup(a) && m.matchesAttributes(a) &&
		(len(m.Kinds) == 0 || slices.Contains(m.Kinds, string(a.Typed().Kind)))
}

func (m *Matcher) matchesAttributes(a *Alert) bool {
	for name, patterns := range m.Attributes {
		if value, _ := a.Attributes.Value(name); !anyPattern(patterns, value) {
			return false
		}
	}
	return true
}

func (m *Matcher) matchesGroup(a *Alert) bool {
	if len(m.Groups) == 0 {
		return true
	}
	for group := range telemetry.Items(a.Groups) {
		if anyPattern(m.Groups, group) {
			return true
		}
	}
	return false
}

// Selects reports whether one list of a Matcher accepts a value.
func Selects(patterns []string, value string) bool { return anyPattern(patterns, value) }

// anyPattern lets no pattern match an absent value, so that the rule * selects only the alerts of rules.
func anyPattern(patterns []string, value string) bool {
	return len(patterns) == 0 || value != "" && slices.ContainsFunc(patterns, func(p string) bool { return glob(p, value) })
}

func glob(pattern, value string) bool {
	part, pattern, more := strings.Cut(pattern, "*")
	if !more {
		return part == value
	}
	value, ok := strings.CutPrefix(value, part)
	for ok {
		if part, pattern, more = strings.Cut(pattern, "*"); !more {
			return strings.HasSuffix(value, part)
		}
		_, value, ok = strings.Cut(value, part)
	}
	return false
}

// Rule returns the name of the rule that raised the alert, or "".
func (a *Alert) Rule() string { return anomalies.RuleOf(&a.Anomaly) }

// IsGroup reports whether the alert stands for many devices of one model.
func (a *Alert) IsGroup() bool { return strings.HasPrefix(a.Device, anomalies.GroupOf("")) }
