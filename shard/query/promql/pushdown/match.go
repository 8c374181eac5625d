package pushdown

import (
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/series"
)

// metricsCached bounds the parsed sensor names of a selector, because each device can have different ones.
const metricsCached = 1 << 12

// matcher applies a selector to the sensors of one device at a time.
type matcher struct {
	ofName, ofLabels []*labels.Matcher
	exactName        string // if the selector has one
	choice           labelChoice
	instance         bool               // InstanceLabel is named
	metrics          map[string]*Metric // by sensor; nil if the metric name does not match
	plain            *Metric            // of the sensor with the exact name
	cacheMax         int

	device       *Device
	deviceLabels []labels.Label    // empty until they are needed
	series       []labels.Label    // of the latest match, unsorted
	fullNames    map[uint64]string // by hash; nil until they are needed
	doubtful     Ref               // a series that may have lost a named label when its name was shortened
}

func newMatcher(matchers []*labels.Matcher, choice labelChoice) *matcher {
	m := &matcher{
		exactName: MetricName(matchers), choice: choice, instance: slices.Contains(choice.named, InstanceLabel),
		metrics: map[string]*Metric{}, cacheMax: metricsCached,
	}
	for _, x := range matchers {
		if x.Name == model.MetricNameLabel {
			m.ofName = append(m.ofName, x)
		} else {
			m.ofLabels = append(m.ofLabels, x)
		}
	}
	m.plain = m.parse(m.exactName)
	return m
}

// begin continues with another device.
func (m *matcher) begin(d *Device) {
	m.device, m.deviceLabels, m.fullNames = d, m.deviceLabels[:0], nil
}

// fullName returns the full name of a shortened sensor of the device, or "".
func (m *matcher) fullName(sensor string) string {
	hash, ok := series.ShortenedHash(sensor)
	if !ok {
		return ""
	}
	if m.fullNames == nil {
		m.fullNames = make(map[uint64]string, len(m.device.FullNames))
		for _, name := range m.device.FullNames {
			m.fullNames[series.Hash(name)] = name
		}
	}
	return m.fullNames[hash]
}

func (m *matcher) labelsOfDevice() []labels.Label {
	if len(m.deviceLabels) == 0 {
		m.deviceLabels = m.choice.appendDeviceLabels(m.deviceLabels, m.device.ID, m.device.Attributes)
	}
	return m.deviceLabels
}

// mayMatchDevice tests the labels that no sensor can override.
func (m *matcher) mayMatchDevice() bool {
	return !slices.ContainsFunc(m.ofLabels, func(x *labels.Matcher) bool { return reserved(x.Name) && !matches(x, m.labelsOfDevice()) })
}

// metric returns nil if the metric name of a sensor does not match.
func (m *matcher) metric(sensor string) *Metric {
	if len(m.device.FullNames) > 0 && strings.HasPrefix(sensor, m.exactName[:min(len(m.exactName), series.KeptBytesMin)]) {
		if full := m.fullName(sensor); full != "" && m.cached(full) != nil {
			sensor = full
		}
	}
	return m.cached(sensor)
}

func (m *matcher) cached(sensor string) *Metric {
	if !strings.HasPrefix(sensor, m.exactName) {
		return nil
	}
	if sensor == m.exactName && m.plain != nil {
		return m.plain
	}
	metric, ok := m.metrics[sensor]
	if !ok {
		if len(m.metrics) >= m.cacheMax {
			clear(m.metrics)
		}
		metric = m.parse(sensor)
		m.metrics[sensor] = metric
	}
	return metric
}

// parse returns nil if the metric name does not match. A shortened sensor can also be selected by its whole name.
func (m *matcher) parse(sensor string) *Metric {
	if name, list, ok := series.ParseShortened(sensor); ok && m.matchesName(name) {
		return &Metric{name: name, labels: append(list, series.Label{Name: sensorLabel, Value: sensor}), shortened: true}
	}
	if metric := ParseMetric(sensor); m.matchesName(metric.name) {
		return &metric
	}
	return nil
}

func (m *matcher) matchesName(name string) bool {
	return !slices.ContainsFunc(m.ofName, func(x *labels.Matcher) bool { return !x.Matches(name) })
}

// label sets the labels of a sensor's series.
func (m *matcher) label(metric *Metric) {
	m.series = metric.AppendLabels(m.series[:0], m.labelsOfDevice())
	if m.instance && !has(m.series, InstanceLabel) {
		m.series = append(m.series, labels.Label{Name: InstanceLabel, Value: telemetry.ForeignName(m.device.ID)})
	}
}

// match reports whether a sensor of the device matches, and sets its labels.
func (m *matcher) match(sensor string) bool {
	metric := m.metric(sensor)
	if metric == nil {
		return false
	}
	m.label(metric)
	unknown := func(name string) bool { return !reserved(name) && !has(m.series, name) }
	if metric.shortened && m.mayMatchDevice() && slices.ContainsFunc(m.choice.named, unknown) {
		m.doubtful = Ref{Device: m.device.ID, Sensor: sensor}
	}
	return !slices.ContainsFunc(m.ofLabels, func(x *labels.Matcher) bool { return !matches(x, m.series) })
}

// sensors returns a selection that includes all matching sensors.
func (m *matcher) sensors() (out scan.Sensors) {
	for _, x := range m.ofName {
		if x.Type == labels.MatchEqual {
			out.Names = []string{x.Value}
		} else if x.Type == labels.MatchRegexp && out.Names == nil {
			out.Names = slices.Sorted(slices.Values(x.SetMatches()))
		}
	}
	for i, name := range out.Names {
		out.Names[i] = strings.ReplaceAll(strings.ToValidUTF8(name, "?"), "\x00", "?") // a database rejects such names
		prefix := out.Names[i] + "{"
		out.Prefixes = append(out.Prefixes, strings.ToValidUTF8(prefix[:min(len(prefix), series.KeptBytesMin)], ""))
	}
	slices.Sort(out.Names)
	return out
}

// Labeler derives the labels of the series in the responses to a ListRequest.
type Labeler struct{ matcher *matcher }

// NewLabeler returns the labeler of a request.
func NewLabeler(r *ListRequest) Labeler {
	return Labeler{newMatcher(r.Matchers, labelChoice{named: r.Named})}
}

// Labels returns the labels of a sensor of a device.
func (l Labeler) Labels(d *Match, sensor string) labels.Labels {
	m := l.matcher
	if m.device == nil || m.device.ID != d.ID {
		m.begin(&Device{ID: d.ID, FullNames: d.FullNames})
		m.deviceLabels = d.Labels
	}
	metric := m.metric(sensor)
	if metric == nil {
		metric = new(ParseMetric(sensor))
	}
	m.label(metric)
	return labels.New(m.series...)
}
