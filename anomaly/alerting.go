package anomaly

import "math"

const (
	lastingSeverity = 30.0     // of a message while a fault lasts: a notice, since it is no news
	familiarAfter   = day      // a hold ends after this time if its windows are within their envelopes
	separateAfter   = day      // a slow fault of another sensor that begins sooner has the same alert
	overAfter       = 6 * hour // a sudden fault that has not lasted is over, although with few readings its alert is still open
	routineSlack    = 8 * hour // within which two alerts count as a week apart
	worseScore      = 0.1      // by which a slow fault must get worse to be reported again

	// The margins of the envelopes grow with the logarithm of the number of sensors, and fall with that of the target.
	cautionSensors = 0.1
	cautionTarget  = 0.15
	cautionLeast   = 0.4
	cautionMany    = 0.2 // in addition, beyond manySensors
	manySensors    = 5

	// acceptedMemory is the weight, in windows, that the past of a series keeps when a slow fault is accepted. A scale from the next
	// three days alone would be too small for a series that wanders, and would cause the next alert.
	acceptedMemory = 48
)

// alerting merges the alert of Finish, the hold and the windows, for one message.
type alerting struct {
	d       *Detector
	s       *DeviceState
	w       *DeviceTrend
	r       *Row
	sensors Sensors
	t       int64
	out     *DeviceVerdict
	news    bool // Row.evidence is to be reported
}

func (a *alerting) all() []Sensor {
	a.r.device = a.sensors.AppendSensors(a.r.device[:0])
	return a.r.device
}

// lasting reports whether the latest alert has a lasting fault.
func (d *Detector) lasting(w *DeviceTrend) bool {
	return w.is(alertSlow) || w.holds[0].confirmed(d)
}

// expire accepts what has lasted for AcceptAfter.
func (a *alerting) expire() {
	w := a.w
	if w.is(alertEarlier) && a.t-int64(w.earlierSince)*minute >= AcceptAfter {
		a.d.accept(w, a.all(), true)
		a.review()
	}
	if (w.is(alertSlow) || w.holds[0] != nil) && a.t-w.since >= AcceptAfter {
		a.d.accept(w, a.all(), false)
	}
}

// sudden takes over what Finish has found.
func (a *alerting) sudden() {
	out, w := a.out, a.w
	if out.Alert != Opened && (out.Alert != Updated || !w.Open()) {
		if out.Alert == Updated { // of an alert that was open before the device had a DeviceTrend
			a.r.Explain(out)
		}
		return
	}
	x := &a.r.sensors[out.Top]
	if w.is(alertLasted|alertEarlier) && w.Open() && out.Cause != CauseLimit && a.known(x) {
		return
	}
	if out.Alert == Opened && out.Cause != CauseJoint && out.Cause != CauseDecoupled {
		a.separate(x.trend, false)
	}
	a.r.Explain(out)
	a.news = true
	if w.holds[0] == nil && !x.v.Warmup && !x.trend.is(flagEarlier|flagHeld) {
		w.holds[0], a.r.held = holdOf(x), true
	}
}

// known reports whether the surprise of x belongs to a lasting fault. A detector that has adapted to one is surprised by its end.
func (a *alerting) known(x *rowSensor) bool {
	if a.out.Alert == Updated && a.w.is(alertLasted) {
		return true
	}
	for i := range a.r.sensors {
		y := &a.r.sensors[i]
		if y.trend.is(flagsAlert) && (y == x || y.v.nats > quietNats) && (y.trend.is(flagEarlier) || a.w.is(alertLasted)) {
			return y != x || a.out.Cause != CauseFlat || x.trend.is(flagHeld) || x.trend.still > stillLeast
		}
	}
	return false
}

// separate makes a lasting alert the earlier one, so that the fault of another sensor can open its own. If that
// sensor is stuck, it gets a new alert even if the old one was its own, which then ends with the next window.
func (a *alerting) separate(other *Trend, stuck bool) {
	w := a.w
	if !w.Open() || !w.is(alertLasted) || w.is(alertEarlier) || !a.d.lasting(w) {
		return
	}
	found := stuck
	for _, s := range a.all() {
		if s.Trend != other && s.Trend.is(flagsAlert) {
			s.Trend.flags, found = s.Trend.flags|flagEarlier, true
		}
	}
	if !found {
		return
	}
	w.flags, w.earlierSince, w.top = alertEarlier, int32(w.since/minute), 0
	if !other.is(flagHeld) {
		w.holds = [2]*hold{nil, w.holds[0]}
	}
	if other.is(flagFaulty) {
		w.flags |= alertSlow
	}
	a.out.Earlier = Opened
}

// review updates the flags of the device from those of its sensors.
func (a *alerting) review() {
	if a.w.review(a.all()) {
		a.out.Earlier = Closed
	}
}

// review reports whether the earlier alert has ended.
func (w *DeviceTrend) review(sensors []Sensor) bool {
	had := w.is(alertEarlier)
	w.flags &^= alertSlow | alertEarlier
	for _, s := range sensors {
		t := s.Trend
		if !had || !t.is(flagsAlert) {
			t.flags &^= flagEarlier
		}
		if t.is(flagEarlier) {
			w.flags |= alertEarlier
		} else if t.is(flagFaulty) {
			w.flags |= alertSlow
		}
	}
	return had && !w.is(alertEarlier)
}

// hold compares a reading of a held sensor with its past.
func (a *alerting) hold(x *rowSensor) {
	w, which := a.w, x.trend.alert()
	if w.holds[which] == nil {
		x.trend.flags &^= flagHeld
		return
	}
	h := *w.holds[which]
	w.holds[which] = &h
	var e Evidence
	size := h.compare(x, a.r.now, &e)
	if size == 0 {
		if h.calm++; int(h.calm) >= a.d.p.CloseAfter || h.away == 0 && mul(float64(h.calm), x.state.cadence) >= overAfter {
			w.holds[which] = nil
			a.release(x, &h)
		}
		return
	}
	h.calm, h.away = 0, min(h.away, math.MaxUint16-1)+1
	if !h.confirmed(a.d) {
		h.told = larger32(h.told, float32(smaller(size, valueMax)/(holdFaint*holdWorse)))
		return
	}
	described := w.is(alertLasted) || int(h.away) < holdFaintAfter*a.d.p.CloseAfter
	if a.r.limit > 0 || x.trend.is(flagEarlier) || w.Open() && described && size < mul(holdWorse, float64(h.told)) {
		return
	}
	h.told, e.Sensor = float32(smaller(size, valueMax)), x.id
	a.report(&e, alertScore)
}

// release ends the hold of a sensor whose readings are as before. What it had is not learned, unless it is routine, and is no
// longer a slow fault either.
func (a *alerting) release(x *rowSensor, h *hold) {
	t := x.trend
	switch {
	case !h.confirmed(a.d):
	case a.w.is(alertRoutine):
		for j := range t.bands {
			t.bands[j].settle()
		}
		t.recover()
	default:
		if h.away > sideAdopt { // before that it has learned little
			h.restore(x)
		}
		t.recover()
		for _, s := range a.all() {
			if s.Trend.group() == t.group() {
				s.Trend.recoverRelation()
			}
		}
	}
	t.discard()
	t.flags &^= flagHeld
	a.review()
}

// caution scales the margins of a device's envelopes.
func (d *Detector) caution(sensors int) float64 {
	caution := 1 + mul(cautionSensors, lnCount(sensors)) - mul(cautionTarget, ln(d.p.AlarmsPerDeviceMonth))
	if sensors > manySensors && !d.level13 {
		caution += mul(cautionMany, lnCount(sensors)-lnCount(manySensors))
	}
	return larger(caution, cautionLeast)
}

// slow ends the window.
func (a *alerting) slow() {
	w, sensors := a.w, a.all()
	w.start = a.t
	e := examination{caution: a.d.caution(len(sensors)), routine: w.is(alertRoutine), level13: a.d.level13}
	e.settled = w.Open() && !w.is(alertEarlier) && a.t-w.since >= separateAfter && !a.d.level13
	e.run(sensors)
	for _, x := range e.familiar {
		h := &w.holds[x.Trend.alert()]
		if *h != nil && (mul(float64((*h).away), x.Packed.cadence()) >= familiarAfter || (*h).away == math.MaxUint16 && a.t-w.since >= familiarAfter) {
			*h = nil
			x.Trend.flags &^= flagHeld
		}
	}
	if w.review(sensors) {
		a.out.Earlier = Closed
	}
	x := &e.worst
	if x.excess == 0 || a.r.limit > 0 {
		return
	}
	if x.begins && !x.Trend.is(flagHeld) && a.out.Earlier == None {
		age := float64(a.t - w.since)
		if w.Open() && !w.is(alertLasted|alertEarlier) && w.holds[0] == nil && age >= overAfter {
			w.flags, w.top, a.out.Earlier = alertEarlier|alertSlow, 0, Opened // which ends with the next window
			w.earlierSince = int32(w.since / minute)
		} else if stuck := x.worst == trackStill; stuck && age > mul(x.value, x.length()) || !stuck && age >= separateAfter && !(relational(x.worst) && a.d.level13) {
			a.separate(x.Trend, stuck)
		}
	}
	score := 1 - alertScore/math.Sqrt(x.excess)
	described := w.holds[0].confirmed(a.d) && (x.Trend.is(flagHeld) || relational(x.worst))
	if w.Open() && (described || score < mul(float64(w.top), 1.0/1024)+worseScore) {
		return
	}
	w.top = uint16(mul(score, 1024))
	if !w.Open() && !a.news && !a.d.level13 {
		a.charge(x.Packed)
	}
	evidence := x.explain()
	a.report(&evidence, score)
}

// charge counts the alert of a slow fault against the target, as alertStep does with that of a reading.
func (a *alerting) charge(p *Packed) {
	habit, gain := &a.s.habit, habitDevice
	if len(a.r.sensors) < partnersMin {
		habit, gain = &p.habit, habitGain
	}
	*habit = float32(smaller(float64(*habit)+gain, habitMax))
}

// report makes a lasting fault the subject of the alert.
func (a *alerting) report(e *Evidence, score float64) {
	a.r.evidence, a.news = *e, true
	a.w.flags |= alertLasted
	out := a.out
	out.Cause, out.Score = e.Cause, larger32(out.Score, grade(score))
	for i := range a.r.sensors {
		x := &a.r.sensors[i]
		if x.part = 0; x.id == e.Sensor {
			out.Top, x.part = i, 1
			if e.statistic == statisticUnchanged && !a.d.level13 { // the mean of a window has rounding errors
				a.r.evidence.span = x.state.prev
			}
		}
	}
}

// conclude decides on the transition.
func (a *alerting) conclude() {
	out, w := a.out, a.w
	lasting := a.d.lasting(w)
	switch {
	case a.news && !w.Open():
		out.Alert, out.Severity = Opened, larger(out.Severity, mul(100, float64(out.Score)))
		if off := a.t - int64(w.earlierSince)*minute - 7*day; w.earlierSince != 0 && off > -routineSlack && off < routineSlack {
			w.flags |= alertRoutine
		}
		w.since, w.flags = a.t, w.flags|alertOpen
	case a.news:
		out.Alert = Updated
	case !w.Open(): // withheld, accepted, or open since before the device had a DeviceTrend: the transition stands
		if !lasting {
			w.flags = 0
		}
	case out.Open || lasting || w.holds[0] != nil && w.holds[0].away > 0:
		out.Alert = None
	default:
		out.Alert = Closed
		w.close(a.all())
	}
	out.Open = out.Open || w.Open()
	if out.Lasting = w.Open() && a.d.lasting(w); out.Lasting || w.is(alertEarlier) {
		out.Severity = larger(out.Severity, lastingSeverity)
	}
}

// close ends the latest alert. The earlier one, if there is one, takes its place.
func (w *DeviceTrend) close(sensors []Sensor) {
	switch {
	case w.is(alertEarlier):
		w.flags, w.top, w.since = alertOpen|alertLasted, 1024, int64(w.earlierSince)*minute
		for _, s := range sensors {
			if !s.Trend.is(flagEarlier) {
				s.Trend.flags &^= flagHeld
			}
		}
		w.holds = [2]*hold{w.holds[1]}
	case w.is(alertLasted):
		w.flags, w.top, w.earlierSince = 0, 0, int32(w.since/minute)
	default:
		w.flags, w.top = 0, 0
	}
	w.review(sensors)
}

// Withhold says that nobody was told of the latest alert. If its fault lasts, the alert opens again, unless an earlier one takes
// its place.
func (w *DeviceTrend) Withhold(sensors Sensors) {
	if w.is(alertEarlier) {
		w.close(sensors.AppendSensors(nil))
	} else {
		w.flags &^= alertOpen
	}
}

// Accept ends the latest alert of a device, or the earlier one, without a transition. If it has a lasting fault, which Accept
// reports, that becomes the new normal.
func (d *Detector) Accept(w *DeviceTrend, sensors Sensors, earlier bool) (lasting bool) {
	all := sensors.AppendSensors(nil)
	lasting = earlier || d.lasting(w)
	if d.accept(w, all, earlier); earlier {
		w.review(all)
	} else {
		w.close(all)
	}
	return lasting
}

// accept makes the faulty sensors of an alert learn anew, together with the healthy ones that they are related with.
func (d *Detector) accept(w *DeviceTrend, sensors []Sensor, earlier bool) {
	var groups, fresh uint64
	confirmed := w.holds[bit(earlier)].confirmed(d)
	w.holds[bit(earlier)] = nil
	for _, s := range sensors {
		t := s.Trend
		if t.is(flagEarlier) != earlier {
			continue
		}
		if t.is(flagFaulty) || t.is(flagHeld) && confirmed {
			groups |= t.group()
		}
		if t.is(flagHeld) && confirmed || d.level13 { // a step says nothing about the normal variation of a series
			fresh |= t.group()
		}
		t.flags &^= flagsAlert
	}
	for _, s := range sensors {
		if groups&s.Trend.group() != 0 && !s.Trend.is(flagsAlert) {
			s.Trend.relearn(acceptedMemory * bit(fresh&s.Trend.group() == 0))
		}
	}
	if !earlier {
		w.flags &^= alertSlow
	}
}
