package pushdown

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/sluice-iot/sluice/internal/background"
	"github.com/sluice-iot/sluice/telemetry"
)

// Kind selects the result of a ListRequest.
type Kind byte

// The kinds.
const (
	ListSeries Kind = iota
	ListLabelNames
	ListLabelValues
)

// pageBytes is the size at which a response ends and the rest is left to the next request.
const pageBytes = 1 << 20

// pageTime also ends a response. A remote shard learns that a client has left only because no further request follows.
const pageTime = 2 * time.Second

// metricsCached bounds the parsed sensor names of a request, because each device can have different ones.
const metricsCached = 1 << 14

// ListRequest asks for the series that match, or for their distinct label names or values.
type ListRequest struct {
	Kind     Kind
	Label    string // of ListLabelValues
	Matchers []*labels.Matcher
	Named    []string // labels that ListSeries includes even if they are omitted by default
	Since    int64    // omit series whose latest reading is older
	Cursor   uint32   // 0, or Next of the previous page
}

// ListResponse is one page of the result.
type ListResponse struct {
	Next     uint32 // 0 on the last page
	Unlisted string // a device that may have further matching series, because it has reached its limit of sensors
	Strings  []string
	Devices  []Match
}

// Match is a device with its matching sensors.
type Match struct {
	ID      string
	Labels  []labels.Label
	Sensors []Sensor
}

// Sensor is a numeric sensor of a device.
type Sensor struct {
	Name  string
	Known bool // whether Time and Value are those of its latest reading
	Time  int64
	Value float64
}

// Device is a copy of the state of a device.
type Device struct {
	ID         string
	Attributes []Attribute
	Sensors    []Sensor
	Full       bool // the shard does not track further sensors
}

// Inventory gives access to the devices of a shard. Both methods overwrite and reuse the memory of buf.
type Inventory interface {
	// ScanDevices copies a few devices, starting at a cursor. next is 0 after the last.
	ScanDevices(buf []Device, cursor uint32) (devices []Device, next uint32)
	// FindDevice copies the device with an ID, if there is one.
	FindDevice(buf []Device, id string) []Device
}

// List answers a request with one page.
func List(ctx context.Context, inventory Inventory, r *ListRequest) (*ListResponse, error) {
	l := lister{request: r, metrics: map[string]*Metric{}, strings: map[string]struct{}{}}
	ids, work := DeviceIDs(r.Matchers), background.Query()
	began := time.Now()
	var devices []Device
	for next := r.Cursor; ; {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if ids == nil {
			devices, next = inventory.ScanDevices(devices, next)
		} else { // the cursor is a position in ids
			devices = inventory.FindDevice(devices, ids[int(next)%len(ids)])
			next = (next + 1) % uint32(len(ids))
		}
		for i := range devices {
			if err := l.add(ctx, &devices[i]); err != nil {
				return nil, err
			}
		}
		if next == 0 || l.bytes >= pageBytes || time.Since(began) >= pageTime {
			l.out.Next, l.out.Strings = next, slices.Collect(maps.Keys(l.strings))
			return &l.out, nil
		}
		work.Yield()
	}
}

type lister struct {
	request *ListRequest
	metrics map[string]*Metric // by sensor; nil if the metric name does not match
	strings map[string]struct{}
	out     ListResponse
	bytes   int // approximate size of out

	device, series []labels.Label // reused
}

func (l *lister) named(name string) bool {
	return l.request.Kind != ListSeries || slices.Contains(l.request.Named, name) ||
		slices.ContainsFunc(l.request.Matchers, func(m *labels.Matcher) bool { return m.Name == name })
}

func (l *lister) metric(sensor string) *Metric {
	metric, ok := l.metrics[sensor]
	if !ok {
		metric = new(ParseMetric(sensor))
		if slices.ContainsFunc(l.request.Matchers, func(m *labels.Matcher) bool { return m.Name == model.MetricNameLabel && !m.Matches(metric.name) }) {
			metric = nil
		}
		if len(l.metrics) == metricsCached {
			clear(l.metrics)
		}
		l.metrics[sensor] = metric
	}
	return metric
}

func (l *lister) add(ctx context.Context, d *Device) error {
	if d.Full {
		l.addUntracked(d)
	}
	l.device = l.device[:0]
	var sensors []Sensor
	for _, s := range d.Sensors {
		if err := ctx.Err(); err != nil { // a regular expression can take milliseconds per series
			return err
		}
		metric := l.metric(s.Name)
		if metric == nil || s.Known && s.Time < l.request.Since {
			continue
		}
		if len(l.device) == 0 {
			l.device = appendDeviceLabels(l.device, d.ID, d.Attributes, l.named)
		}
		l.series = metric.AppendLabels(l.series[:0], l.device)
		if slices.ContainsFunc(l.request.Matchers, func(m *labels.Matcher) bool { return m.Name != model.MetricNameLabel && !matches(m, l.series) }) {
			continue
		}
		if l.request.Kind == ListSeries {
			sensors = append(sensors, s)
			l.bytes += len(s.Name) + sampleBytesMax
		} else {
			l.addStrings()
		}
	}
	if len(sensors) > 0 {
		l.out.Devices = append(l.out.Devices, Match{ID: d.ID, Labels: slices.Clone(l.device), Sensors: sensors})
		for _, label := range l.device {
			l.bytes += len(label.Name) + len(label.Value)
		}
	}
	return nil
}

// addUntracked handles a device with more sensors than the shard tracks. The store has their readings, but only a selector with
// the exact name can find them.
func (l *lister) addUntracked(d *Device) {
	l.device = appendDeviceLabels(l.device[:0], d.ID, d.Attributes, l.named)
	for _, m := range l.request.Matchers {
		if (m.Name == GroupLabel || has(l.device, m.Name)) && !matches(m, l.device) {
			return
		}
	}
	l.out.Unlisted = d.ID
	for _, m := range l.request.Matchers {
		exact := m.Name == model.MetricNameLabel && m.Type == labels.MatchEqual && m.Value != "" && !telemetry.IsMarked(m.Value)
		if exact && !slices.ContainsFunc(d.Sensors, func(s Sensor) bool { return s.Name == m.Value }) {
			d.Sensors = append(d.Sensors, Sensor{Name: m.Value})
		}
	}
}

func (l *lister) addStrings() {
	for _, label := range l.series {
		switch {
		case l.request.Kind == ListLabelNames:
			l.addString(label.Name)
		case label.Name != l.request.Label:
		case label.Name == GroupLabel:
			for group := range telemetry.Items(label.Value) {
				l.addString(group)
			}
		default:
			l.addString(label.Value)
		}
	}
}

func (l *lister) addString(s string) {
	if _, ok := l.strings[s]; !ok {
		l.strings[s] = struct{}{}
		l.bytes += len(s) + 1
	}
}
