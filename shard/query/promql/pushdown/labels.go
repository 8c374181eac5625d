package pushdown

import (
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/series"
)

// Labels that Sluice sets. An attribute or sensor label with such a name gets the prefix exported_, as in a Prometheus scrape.
const (
	DeviceLabel = "device_id"
	GroupLabel  = "group" // all groups of the device, sorted and separated by commas
	// InstanceLabel is the name from which remote write made the device ID. A series has it only in queries that name it,
	// and an attribute or sensor label with this name takes precedence.
	InstanceLabel = "instance"

	exportedPrefix = "exported_"
)

// defaultValueBytesMax bounds the attributes that are labels by default. Longer ones are documents rather than dimensions.
const defaultValueBytesMax = 128

// Attribute is an attribute of a device.
type Attribute struct {
	Key, Value string
	Volatile   bool // it is a label only in queries that name it
}

func reserved(name string) bool {
	return name == DeviceLabel || name == GroupLabel || name == model.MetricNameLabel
}

func has(list []labels.Label, name string) bool {
	return slices.ContainsFunc(list, func(l labels.Label) bool { return l.Name == name })
}

// labelChoice selects the labels of devices.
type labelChoice struct {
	named     []string // included even if they are omitted by default
	all       bool     // every attribute counts as named
	onlyNamed bool     // no attribute is included by default
}

// appendDeviceLabels appends the labels of a device to an empty list.
func (c *labelChoice) appendDeviceLabels(out []labels.Label, id string, attributes []Attribute) []labels.Label {
	out = append(out, labels.Label{Name: DeviceLabel, Value: id})
	for _, a := range attributes {
		l := labels.Label{Name: a.Key, Value: a.Value}
		if a.Key == telemetry.FleetGroup {
			l.Name = GroupLabel
		} else if reserved(a.Key) {
			for l.Name = exportedPrefix + l.Name; slices.ContainsFunc(attributes, func(a Attribute) bool { return a.Key == l.Name }); {
				l.Name = exportedPrefix + l.Name
			}
		}
		optional := c.onlyNamed || l.Name != GroupLabel && (a.Volatile || len(a.Value) > defaultValueBytesMax)
		if optional && !c.all && !slices.Contains(c.named, l.Name) {
			continue
		}
		if l.Name == GroupLabel {
			l.Value = strings.Join(slices.Compact(slices.Sorted(telemetry.Items(l.Value))), ",")
		}
		if l.Value != "" {
			out = append(out, l)
		}
	}
	return out
}

// Metric is the parsed name of a sensor. Remote write and line protocol put labels into it.
type Metric struct {
	name      string
	labels    []series.Label
	shortened bool // further labels are unknown
}

// ParseMetric parses the name of a sensor.
func ParseMetric(sensor string) Metric {
	name, list := series.Parse(sensor)
	return Metric{name: name, labels: list}
}

// AppendLabels appends the unsorted labels of the metric's series on a device to an empty list.
func (m Metric) AppendLabels(out, device []labels.Label) []labels.Label {
	out = append(out, labels.Label{Name: model.MetricNameLabel, Value: m.name})
	if len(m.labels) == 0 {
		return append(out, device...)
	}
	for _, l := range m.labels {
		for reserved(l.Name) || has(out, l.Name) {
			l.Name = exportedPrefix + l.Name
		}
		out = append(out, labels.Label{Name: l.Name, Value: l.Value})
	}
	for _, l := range device {
		for has(out, l.Name) {
			l.Name = exportedPrefix + l.Name
		}
		out = append(out, l)
	}
	return out
}

func valueOf(list []labels.Label, name string) string {
	for _, l := range list {
		if l.Name == name {
			return l.Value
		}
	}
	return ""
}

// matches applies a matcher to a series. A device is one series however many groups it has, so that sums count it once; a matcher
// of the group label therefore tests each group as well as the whole list.
func matches(m *labels.Matcher, list []labels.Label) bool {
	value := valueOf(list, m.Name)
	if m.Name != GroupLabel {
		return m.Matches(value)
	}
	positive := m.Type == labels.MatchEqual || m.Type == labels.MatchRegexp
	for group := range telemetry.Items(value) {
		if m.Matches(group) == positive {
			return positive
		}
	}
	return m.Matches(value)
}

// DeviceIDs returns the sorted IDs of the only devices that can match, or nil if the matchers do not enumerate them.
func DeviceIDs(matchers []*labels.Matcher) []string {
	for _, m := range matchers {
		switch {
		case m.Name != DeviceLabel:
		case m.Type == labels.MatchEqual:
			return []string{m.Value}
		case m.Type == labels.MatchRegexp && len(m.SetMatches()) > 0:
			return slices.Compact(slices.Sorted(slices.Values(m.SetMatches())))
		}
	}
	return nil
}

// MetricName returns the only metric that can match, or "".
func MetricName(matchers []*labels.Matcher) string {
	for _, m := range matchers {
		if m.Name == model.MetricNameLabel && m.Type == labels.MatchEqual {
			return m.Value
		}
	}
	return ""
}

// DependsOnOtherLabels reports whether a label can result from a conflict, so that Query.OnlyNamed could change it.
func DependsOnOtherLabels(name string) bool {
	return strings.HasPrefix(name, exportedPrefix) || strings.TrimRight(name, "_") == sensorLabel
}
