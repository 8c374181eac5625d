package machine

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/telemetry"
)

// Devices is the kind of the component that knows the devices themselves.
const Devices device.Kind = 7

// Device is a device with its latest readings.
type Device struct {
	ID         string
	FirstSeen  int64 // receive time, microseconds
	LastSeen   int64
	Attributes []telemetry.Attribute
	Latest     []Latest
	States     []State             `json:",omitempty"` // sensors whose latest good reading is a text; they are not in Latest
	Open       []telemetry.Anomaly // open anomalies
	// MaintenanceUntil is the end of the latest maintenance, in receive time; 0 for none.
	MaintenanceUntil int64
	Life             *Life `json:",omitempty"` // nil with TellLatest, and from earlier versions
	Imported         bool  `json:",omitempty"` // with TellAll: it has sent nothing but imported history
	// Monitored is the period in which an edge agent has run the models; only with TellAll.
	Monitored *anomalies.Period `json:",omitempty"`
	// Position is set if the query has Sort; see DeviceOrder.Position.
	Position string `json:",omitempty"`
	// Deleted marks a result of DeviceQuery.WithDeleted, which has only the ID. It is Barred if it had credentials.
	Deleted bool `json:",omitempty"`
	Barred  bool `json:",omitempty"`
}

// Latest is the latest reading of a sensor by event time.
type Latest struct {
	Sensor  string
	Time    int64
	Value   float64
	Score   float32
	Quality telemetry.Quality
	Derived bool `json:",omitempty"` // the series is the output of a model
	Meaning
}

// Meaning is what the declaration of a sensor says about its latest value.
type Meaning struct {
	Condition interpret.Condition `json:",omitempty"`
	Unit      string              `json:",omitempty"`
}

func meaningOf(d *sensor.Declaration, latest interpret.Latest, now int64) Meaning {
	return Meaning{interpret.ConditionOf(d, latest, now), d.Unit}
}

// State is the latest text of a sensor by event time.
type State struct {
	Sensor   string
	Time     int64
	Text     string
	Quality  telemetry.Quality
	Overflow bool `json:",omitempty"` // the sensor has had more than telemetry.StatesMax texts
	Meaning
}

// DeviceQuery selects devices: those of IDs that are known, or, without any, those behind After in ascending
// order that Where selects.
type DeviceQuery struct {
	IDs   []string `json:",omitempty"`
	After string
	Limit int
	Where string // see package shard/device/filter; "" is all
	Now   int64  // microseconds, what times before now in Where refer to
	Tell  Tell
	// Registered asks for those, too, that have nothing but credentials. A Where that looks at the state does so as well.
	Registered bool `json:",omitempty"`
	// Search is a filter.Search that they fulfil as well, and Count asks for nothing but their number.
	Search string `json:",omitempty"`
	Count  bool   `json:",omitempty"`
	// Sort is a DeviceOrder, and AfterPosition then replaces After. Earlier versions ignore both and return no positions.
	Sort          string `json:",omitempty"`
	AfterPosition string `json:",omitempty"`
	// Lag, in microseconds, selects the devices with a measurement that is so much older than their latest one.
	Lag int64 `json:",omitempty"`
	// Silent selects the active devices that are silent at Now.
	Silent bool `json:",omitempty"`
	// WithoutLogins omits the IDs that are no devices, and Without those in a sorted list. Earlier versions overlook both.
	WithoutLogins bool     `json:",omitempty"`
	Without       []string `json:",omitempty"`
	// WithDeleted adds those of IDs that were deleted and have not returned. Earlier versions overlook it.
	WithDeleted bool `json:",omitempty"`
	// Deleted asks for those that were deleted with their data: the response is a list of [telemetry.Deletion].
	Deleted bool `json:",omitempty"`

	// A Viewer sets these; see subject.
	viewer []string
	former bool
}

// Tell says what is wanted of a device, beside when it was seen.
type Tell byte

// What can be wanted.
const (
	TellAttributes Tell = 0
	TellLatest     Tell = 1
	TellAll        Tell = 2 // with its open anomalies
	TellGroups     Tell = 3 // only the ID and the attribute with the groups; earlier versions return more
)

// devices is the component that has the registry. It describes devices with what the other components
// know of them.
type devices struct{ *state }

// Due implements device.Component.
func (d devices) Due(now, _ int64) bool { return d.devices.Deleted.Due(now) }

// Tick implements device.Component.
func (d devices) Tick(at device.At, _ int64) { d.devices.Deleted.Expire(at.Now) }

// View implements device.Component.
func (d devices) View(sync.Locker, uint32) (device.View, uint64) {
	return d.devices.View(), d.devices.Version()
}

// Restore implements device.Component.
func (d devices) Restore(version uint64, r device.Reader) error {
	return d.devices.Restore(version, r)
}

// Query implements device.Component: the request is a [DeviceQuery] as JSON, the response a list of devices. fleet.go has the others.
func (d devices) Query(lock sync.Locker, request []byte) ([]byte, error) {
	return d.query(lock, request, nil)
}

func (d devices) query(lock sync.Locker, request []byte, viewer []string) ([]byte, error) {
	if len(request) > 0 && request[0] != '{' {
		return d.queryFleet(lock, request)
	}
	q := DeviceQuery{viewer: viewer}
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, fmt.Errorf("decode device query: %w", err)
	}
	if q.Deleted {
		return json.Marshal(d.deletions(lock, &q))
	}
	sel, err := q.selection()
	switch {
	case err != nil:
		return nil, err
	case q.Count:
		return json.Marshal(d.count(lock, &sel))
	case q.Sort != "" && len(q.IDs) == 0:
		found, err := d.sorted(lock, &q, &sel)
		if err != nil {
			return nil, err
		}
		return json.Marshal(found)
	case q.Tell == TellGroups:
		return json.Marshal(members(d.list(lock, &q, &sel)))
	}
	return json.Marshal(d.list(lock, &q, &sel))
}

// member decodes as a Device. It lacks the empty fields, because decoding dominates the time to list a fleet.
type member struct {
	ID         string
	Attributes []telemetry.Attribute `json:",omitempty"`
}

func members(list []Device) []member {
	out := make([]member, len(list))
	for i := range list {
		out[i].ID = list[i].ID
		for _, a := range list[i].Attributes {
			if a.Key == telemetry.FleetGroup {
				out[i].Attributes = []telemetry.Attribute{a}
			}
		}
	}
	return out
}

func (d devices) list(lock sync.Locker, q *DeviceQuery, sel *selection) (out []Device) {
	if len(q.IDs) > 0 {
		return d.appendSelected(nil, lock, q.IDs, q, sel)
	}
	for after := q.After; len(out) < q.Limit; { // again for those that have changed meanwhile: a short list is the last one
		want := q.Limit - len(out)
		ids := d.first(lock, sel, after, want)
		if out = d.appendSelected(out, lock, ids, q, sel); len(ids) < want {
			break
		}
		after = ids[len(ids)-1]
	}
	return out
}

func (d devices) appendSelected(out []Device, lock sync.Locker, ids []string, q *DeviceQuery, sel *selection) []Device {
	x := sel.subject(d.state)
	for part := range slices.Chunk(ids, devicesAtOnce) {
		lock.Lock()
		for _, id := range part {
			if x.find(id) && sel.has(x) {
				out = append(out, d.describe(x, q))
			} else if q.WithDeleted && (&fleet{s: d.state}).Deleted(id) {
				out = append(out, Device{ID: id, Deleted: true, Barred: d.credentials.Deleted(id)})
			}
		}
		lock.Unlock()
	}
	return out
}

func (d devices) describe(x *subject, q *DeviceQuery) Device {
	dev, tell, out := x.dev, q.Tell, Device{ID: x.id}
	if tell != TellLatest && tell != TellGroups {
		out.Life = x.life(q.Now)
	}
	if dev == device.None {
		return out
	}
	out.FirstSeen, out.LastSeen = x.Seen()
	if tell != TellLatest {
		out.Attributes = x.attributes()
	}
	if tell == TellAttributes || tell == TellGroups {
		return out
	}
	for n := range d.devices.EachSeries(dev) {
		if s := d.devices.Series.Peek(n); s.Known {
			out.Latest = append(out.Latest, Latest{
				Sensor: d.devices.Name(s.Sensor), Time: s.Time, Value: s.Value, Score: s.Score(), Quality: s.Quality, Derived: s.Derived(),
				Meaning: meaningOf(d.sensors.OfSeries(s), interpret.Latest{Time: s.Time, Value: s.Value, Ended: s.Absent()}, q.Now),
			})
		}
	}
	slices.SortFunc(out.Latest, func(a, b Latest) int { return strings.Compare(a.Sensor, b.Sensor) })
	d.addStates(&out, dev, q.Now)
	if periods := x.periods(); periods != nil {
		out.Latest = slices.DeleteFunc(out.Latest, func(l Latest) bool { return !periods.Contains(l.Time) })
		out.States = slices.DeleteFunc(out.States, func(s State) bool { return !periods.Contains(s.Time) })
	}
	if tell == TellAll {
		out.Open, out.MaintenanceUntil = x.open(), d.anomalies.MaintenanceUntil(dev)
		out.Imported, out.Monitored = d.anomalies.Imported(dev), d.anomalies.Edge.Period(dev)
	}
	return out
}

// addStates adds the latest texts. Of a sensor's number and text, the later one remains; at equal times the text, which also
// comes last in the history.
func (d devices) addStates(out *Device, dev uint32, now int64) {
	for _, x := range d.readings.States.Of(dev) {
		i, hasNumber := slices.BinarySearchFunc(out.Latest, x.Name, func(l Latest, name string) int { return strings.Compare(l.Sensor, name) })
		if !x.Known || hasNumber && out.Latest[i].Time > x.Time {
			continue
		}
		if hasNumber {
			out.Latest = slices.Delete(out.Latest, i, i+1)
		}
		meaning := meaningOf(d.sensors.Of(dev, x.Name), interpret.Latest{Time: x.Time, IsText: true, Ended: x.Interrupted()}, now)
		out.States = append(out.States, State{Sensor: x.Name, Time: x.Time, Text: x.Text, Quality: x.Quality, Overflow: d.readings.States.Overflows(&x), Meaning: meaning})
	}
}
