package reduce

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
)

// Output receives messages, and keeps no reference to them.
type Output interface{ Message(*edgeproto.Message) }

// Reducer has the state of all devices. The zero value passes everything.
type Reducer struct {
	cfg        Config
	sensorsMax int
	devices    map[string]*device
	sensors    int // of all devices
	holders    int // devices that have held a reading back
	full       bool

	held     []byte // readings of the current message
	released edgeproto.Message
}

type device struct {
	id         string
	sensors    []sensor
	attributes uint64 // hash of the last ones sent
	anomalous  bool
	fullUntil  int64  // device time up to which nothing is dropped
	lookBack   []byte // see lookback.go; nil until first used
}

type sensor struct {
	name  string
	rule  *Rule // nil if it is not reduced
	known bool  // time and value are those of the last reading sent, which was good
	time  int64
	value float64
}

// Configure changes the settings. Sensors beyond sensorsMax are not reduced.
func (r *Reducer) Configure(cfg Config, sensorsMax int) {
	if len(cfg.Rules) == 0 || r.devices == nil || sensorsMax < r.sensors {
		*r = Reducer{devices: map[string]*device{}}
	}
	r.cfg, r.sensorsMax, r.full = cfg, sensorsMax, r.full && sensorsMax <= r.sensors
	for _, d := range r.devices {
		for i := range d.sensors {
			d.sensors[i].rule = r.ruleFor(d.id, d.sensors[i].name)
		}
	}
	r.trimAll()
}

// Full reports whether a sensor was not reduced because of the limit.
func (r *Reducer) Full() bool { return r.full }

// Forget drops the state of a device.
func (r *Reducer) Forget(id string) {
	if d := r.devices[id]; d != nil {
		if r.sensors, r.full = r.sensors-len(d.sensors), false; d.lookBack != nil {
			r.holders--
		}
		delete(r.devices, id)
	}
}

func (r *Reducer) ruleFor(device, sensor string) *Rule {
	i := slices.IndexFunc(r.cfg.Rules, func(x Rule) bool {
		return filter.Like(cmp.Or(x.Device, "*"), device) && filter.Like(cmp.Or(x.Sensor, "*"), sensor)
	})
	if i < 0 || !r.cfg.Rules[i].hasDeadband() && r.cfg.Rules[i].Interval.Duration == 0 {
		return nil
	}
	return &r.cfg.Rules[i]
}

func (r *Reducer) hasRoom() bool {
	r.full = r.sensors >= r.sensorsMax
	return !r.full
}

// find returns the index of a sensor, or -1 if there is no room for it. Messages tend to repeat their order.
func (r *Reducer) find(d *device, name string, hint int) int {
	if hint < len(d.sensors) && d.sensors[hint].name == name {
		return hint
	}
	if i := slices.IndexFunc(d.sensors, func(s sensor) bool { return s.name == name }); i >= 0 || !r.hasRoom() {
		return i
	}
	r.sensors++
	d.sensors = append(d.sensors, sensor{name: strings.Clone(name), rule: r.ruleFor(d.id, name)})
	return len(d.sensors) - 1
}

// Add removes readings from a message, and passes it on unless nothing new remains. anomalous is set while the device has an
// open anomaly. repeated, if not nil, reports whether the reading with an index was added before.
func (r *Reducer) Add(m *edgeproto.Message, anomalous bool, repeated func(int) bool, out Output) {
	d := r.devices[m.Device]
	if len(r.cfg.Rules) == 0 || len(m.Readings) == 0 || d == nil && !r.hasRoom() {
		if d != nil {
			d.attributesChanged(m)
		}
		out.Message(m)
		return
	}
	if d == nil {
		d = &device{id: strings.Clone(m.Device), fullUntil: math.MinInt64}
		r.devices[d.id] = d
	}
	everything, kept, n := d.advance(m.Time, anomalous, r.cfg.FullResolution.After.Microseconds()), m.Readings[:0], -1
	r.held = r.held[:0]
	for i, reading := range m.Readings {
		switch n = r.find(d, telemetry.SensorOf(reading.Sensor), n+1); {
		case n < 0 || d.sensors[n].rule == nil:
		case repeated != nil && repeated(i):
			continue
		case d.sensors[n].repeatsAbsence(m.Time, reading):
			continue
		case !d.sensors[n].send(m.Time, reading, everything):
			r.held = appendReading(r.held, n, reading.Value)
			continue
		}
		kept = append(kept, reading)
	}
	if m.Readings = kept; len(r.held) > 0 && m.Monitored { // otherwise no anomaly would release them
		r.hold(d, m)
	}
	if d.attributesChanged(m) || len(kept) > 0 {
		out.Message(m)
	}
}

// advance reports whether a message of the device needs full resolution.
func (d *device) advance(time int64, anomalous bool, after int64) bool {
	if anomalous || d.anomalous {
		d.fullUntil = time + after
	} else if time > d.fullUntil {
		d.fullUntil = math.MinInt64
	}
	d.anomalous, d.fullUntil = anomalous, min(d.fullUntil, time+after) // the clock may have been put back
	return time <= d.fullUntil
}

func (d *device) attributesChanged(m *edgeproto.Message) bool {
	if len(m.Attributes) == 0 {
		return false
	}
	before := d.attributes
	d.attributes = 0
	for _, a := range m.Attributes {
		d.attributes += (xxhash.Sum64String(a.Key) | 1) * xxhash.Sum64String(a.Value)
	}
	return d.attributes != before
}

// repeatsAbsence reports whether a reading only says again that the sensor has no value.
func (s *sensor) repeatsAbsence(time int64, r telemetry.Reading) bool {
	return !s.known && s.time != 0 && time >= s.time && strings.HasSuffix(r.Sensor, telemetry.AbsentSuffix)
}

// send decides whether a reading is sent, and if so makes it the reference for the next ones.
func (s *sensor) send(time int64, r telemetry.Reading, always bool) bool {
	x, good := r.Value.Float64(), len(r.Sensor) == len(s.name)
	switched := r.Value.Kind == telemetry.KindBool && x != s.value
	if !always && good && s.known && !switched && time >= s.time && s.redundant(time, x) {
		return false
	}
	s.known, s.time, s.value = good, time, x
	return true
}

// rounding is a few units in the last place, so that 20.1 lies within 0.1 of 20.
const rounding = 4e-16

func (s *sensor) redundant(time int64, x float64) bool {
	rule := s.rule
	if interval := rule.Interval.Microseconds(); interval > 0 && time/interval == s.time/interval {
		return true
	}
	if !rule.hasDeadband() || time-s.time >= cmp.Or(rule.Heartbeat.Duration, defaultHeartbeat).Microseconds() {
		return false
	}
	band := math.Abs(s.value) / 100 * rule.DeadbandPercent
	if rule.Deadband != nil {
		band = max(band, *rule.Deadband)
	}
	return math.Abs(x-s.value) <= band+min(band/1000, rounding*max(math.Abs(x), math.Abs(s.value)))
}
