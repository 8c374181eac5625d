package anomaly

import "math"

// AcceptAfter is how long a fault lasts, in microseconds of device time, before it is accepted as the new normal.
const AcceptAfter = 7 * day

// DeviceTrend is what the detector knows of the slow and lasting faults of a device. The zero value is a fresh device. Copying it
// forks the device.
type DeviceTrend struct {
	start        int64    // of the current window
	since        int64    // when the latest alert opened
	holds        [2]*hold // of the latest alert and of the earlier one; nil for none
	earlierSince int32    // when the earlier one opened, or else the last one that lasted, in minutes
	top          uint16   // score of the slow fault when it was last reported, in 1/1024
	flags        uint16
}

// DeviceTrend.flags
const (
	alertOpen    = 1 << iota
	alertSlow    // some sensor has flagFaulty without flagEarlier
	alertLasted  // the alert has described a lasting fault
	alertRoutine // it began a week after the one before: it may be a schedule, and is learned
	alertEarlier // an earlier alert is open as well, see DeviceVerdict.Earlier

	// Only an Incident has these, from feature level 20 on.
	alertCritical
	alertAccepted // a fault of the latest alert has become normal
	alertEarlierAccepted
)

const minute = 60 * second

func (w *DeviceTrend) is(flags uint16) bool { return w.flags&flags != 0 }

// Open reports whether an alert of the device is open.
func (w *DeviceTrend) Open() bool { return w.is(alertOpen) }

// PutBack is State.PutBack.
func (w *DeviceTrend) PutBack(t int64) {
	w.start, w.since, w.earlierSince = min(w.start, t), min(w.since, t), min(w.earlierSince, int32(t/minute))
}

// Sensor is one series of a device.
type Sensor struct {
	ID     uint32 // the caller's, for Evidence
	Packed *Packed
	Trend  *Trend

	Series *Series // replaces Packed from feature level 19 on
	// MinChange is the smallest deviation that may alert, in the unit of the sensor. It needs Series.
	MinChange float64
	// Candidates has the candidate of the series under its ID. With nil, an accepted fault only moves the level.
	Candidates *Candidates
	// Departures is the same for all sensors of a device. With nil, alerts are graded and end as at feature level 20.
	Departures *Departures
	// Range must accompany Departures in the result of Sensors.AppendSensors. AddSeries does not use it.
	Range *Range
}

func (s *Sensor) cadence() float64 {
	if s.Series != nil {
		return float64(s.Series.cadence)
	}
	return s.Packed.cadence()
}

// resolution returns the smallest step of the sensor, and the number of its steps.
func (s *Sensor) resolution() (grain float64, moves uint8) {
	if s.Series != nil {
		return float64(s.Series.grain), s.Series.moves
	}
	return float64(get24(s.Packed.means[atGrain:])), s.Packed.moves
}

func (s *Sensor) boolean() bool {
	if s.Series != nil {
		return s.Series.boolean()
	}
	var state State
	s.Packed.unpackModel(&state, Newest{})
	return state.grain > 0.99 && state.boolean(0)
}

// Sensors are all series of a device. They are asked for about once an hour.
type Sensors interface {
	// AppendSensors appends them to dst. The detector changes them.
	AppendSensors(dst []Sensor) []Sensor
}

// traced is what AddLasting knows of a sensor beyond Add.
type traced struct {
	id    uint32
	kind  kind
	trend *Trend
	prev  float64
	why   Evidence // if the reading has a cause

	// AddSeries sets these instead of rowSensor.state, and prev to the reading itself.
	series *Series
	newest Newest // before the reading
	finding
}

// AddLasting is AddPacked for a device whose messages end with FinishLasting. It also tells counters and booleans from gauges.
func (d *Detector) AddLasting(r *Row, sensor Sensor, newest Newest, t int64, x float64) *Verdict {
	s, trend, n := r.unpack(sensor.Packed, newest, t), sensor.Trend, len(r.sensors)
	if !trend.is(flagBegun) {
		trend.inherit(s)
	}
	k, known, prev := trend.kind(s, x), s.n > 0, s.prev
	jump, spread := !d.level13 && trend.routineJump(s, k, t, x), s.spread
	r.kind, r.jump = k, jump
	v := d.add(r, s, sensor.Packed, t, x)
	r.kind, r.masked, r.jump = kindUnknown, 0, false
	if len(r.sensors) == n { // late, or no number
		if k == kindCounter { // its level says nothing
			*v = Verdict{Warmup: v.Warmup, Expected: x, Low: x, High: x}
		}
		return v
	}
	y := &r.sensors[n]
	y.id, y.kind, y.trend, y.prev = sensor.ID, k, trend, prev
	if !known {
		return v
	}
	if jump {
		s.spread = spread // a long refill must not look like a loss of noise
	} else if !k.gauge() {
		k.restrict(v, prev)
	}
	if v.Cause != CauseNone {
		y.explain(&r.reading)
	}
	if dt := t - newest.Time; dt >= 0 && (s.n > firstIgnored+1 || d.level13) {
		trend.add(d.level13, k, prev, s.prev, dt, s.cadence)
	}
	r.shared = r.shared || trend.age >= judgeAfter && !d.level13
	if trend.is(flagHeld) {
		r.held = true
	}
	return v
}

// FinishLasting is Finish for a device whose readings were added with AddLasting. The alert also opens for slow faults, and stays
// open while a fault lasts. If it opens or is updated, Row.Evidence says why.
func (d *Detector) FinishLasting(s *DeviceState, w *DeviceTrend, r *Row, sensors Sensors, t int64) DeviceVerdict {
	out := d.Finish(s, r, t)
	if len(r.sensors) == 0 {
		out.Open = out.Open || w.Open()
		return out
	}
	if w.start == 0 {
		w.start = t
	}
	due := t-w.start >= windowLength
	if !due && out.Alert == None && w.flags == 0 && !r.held {
		return out
	}
	r.verdict = out // a pointer to out would move it to the heap for every message
	a := alerting{d: d, s: s, w: w, r: r, sensors: sensors, t: t, out: &r.verdict}
	a.expire()
	a.sudden()
	for i := 0; r.held && i < len(r.sensors); i++ {
		if x := &r.sensors[i]; x.trend.is(flagHeld) {
			a.hold(x)
		}
	}
	if due {
		a.slow()
	}
	a.conclude()
	r.evidence.precise = !d.level13
	return r.verdict
}

// Evidence says why the alert of the message has opened or changed. It is valid until the next message.
func (r *Row) Evidence() *Evidence { return &r.evidence }

// Exempt as Sensor.MinChange also ignores flat lines. It is above the limit of configured values.
const Exempt = 2 * math.MaxFloat32
