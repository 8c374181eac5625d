package pushdown

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/store/scan"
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
	Unlisted string // a device that may have further matching series, because the search for its untracked sensors was cut short
	Strings  []string
	Devices  []Match
}

// Match is a device with its matching sensors.
type Match struct {
	ID        string
	Labels    []labels.Label
	Sensors   []Sensor
	FullNames []string // of those whose names are shortened
}

// Sensor is a numeric sensor of a device.
type Sensor struct {
	Name  string
	Known bool // whether Time and Value are those of its latest reading
	Time  int64
	Value float64
	// Declared is nil or empty for a series without a declaration. It is not sent to other nodes.
	Declared *sensor.Declaration
}

// Device is a copy of the state of a device.
type Device struct {
	ID         string
	Attributes []Attribute
	Sensors    []Sensor
	FullNames  []string // of sensors whose names are shortened; read-only
	Newest     int64    // no reading has a later time
	LastSeen   int64    // the receive time of its latest message
	Full       bool     // the shard does not track further sensors
	HasHistory bool     // an attribute has changed
	Untracked  bool     // it has sent messages but has no latest values, as happens if its clock is ahead
}

// Inventory gives access to the devices of a shard. Both methods overwrite and reuse the memory of buf.
type Inventory interface {
	// ScanDevices copies a few devices, starting at a cursor. next is 0 after the last.
	ScanDevices(buf []Device, cursor uint32) (devices []Device, next uint32)
	// FindDevice copies the device with an ID, if there is one.
	FindDevice(buf []Device, id string) []Device
}

// Shard is the data of one shard.
type Shard struct {
	Inventory
	scan.Source
	// Past may be nil.
	Past Past
}

// next is ScanDevices for all devices, or for some IDs. The cursor is then a position in ids.
func (s Shard) next(buf []Device, ids []string, cursor uint32) (devices []Device, next uint32) {
	if ids == nil {
		return s.ScanDevices(buf, cursor)
	}
	return s.FindDevice(buf, ids[cursor%uint32(len(ids))]), (cursor + 1) % uint32(len(ids))
}

// List answers a request with one page.
func List(ctx context.Context, shard Shard, r *ListRequest) (*ListResponse, error) {
	l := newLister(shard, r)
	ids, work := DeviceIDs(r.Matchers), background.Query()
	began := time.Now()
	var devices []Device
	for next := r.Cursor; ; {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		devices, next = shard.next(devices, ids, next)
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
	matcher *matcher
	search  sensorSearch
	strings map[string]struct{}
	out     ListResponse
	bytes   int // approximate size of out
}

func newLister(shard Shard, r *ListRequest) *lister {
	choice := labelChoice{named: append(slices.Clip(r.Named), r.Label), all: r.Kind != ListSeries}
	for _, m := range r.Matchers {
		choice.named = append(choice.named, m.Name)
	}
	return &lister{
		request: r, matcher: newMatcher(r.Matchers, choice),
		search: sensorSearch{source: shard}, strings: map[string]struct{}{},
	}
}

func (l *lister) add(ctx context.Context, d *Device) error {
	m := l.matcher
	if m.begin(d); d.Full && m.mayMatchDevice() {
		complete, err := l.search.addUntracked(ctx, m, micros(l.request.Since), math.MaxInt64)
		if err != nil {
			return err
		}
		if !complete {
			l.out.Unlisted = d.ID
		}
	}
	found := Match{ID: d.ID}
	for _, s := range d.Sensors {
		if err := ctx.Err(); err != nil { // a regular expression can take milliseconds per series
			return err
		}
		if s.Known && s.Time < l.request.Since || !m.match(s.Name) {
			continue
		}
		if l.request.Kind == ListSeries {
			l.addSensor(&found, s)
		} else {
			l.addStrings()
		}
	}
	if len(found.Sensors) > 0 {
		found.Labels = slices.Clone(m.deviceLabels)
		l.out.Devices = append(l.out.Devices, found)
		for _, label := range m.deviceLabels {
			l.bytes += len(label.Name) + len(label.Value)
		}
	}
	return nil
}

func (l *lister) addSensor(found *Match, s Sensor) {
	found.Sensors = append(found.Sensors, s)
	l.bytes += len(s.Name) + sampleBytesMax
	if full := l.matcher.fullName(s.Name); full != "" {
		found.FullNames = append(found.FullNames, full)
		l.bytes += len(full)
	}
}

func (l *lister) addStrings() {
	if l.request.Kind == ListLabelNames && has(l.matcher.series, "job") { // Prometheus sets both labels
		l.addString(InstanceLabel)
	}
	for _, label := range l.matcher.series {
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
