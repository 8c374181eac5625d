package anomaly

import "math"

// Incident merges the excursions and slow faults of a device's sensors into at most two alerts. The zero
// value is a fresh device. It has no pointers and no padding.
type Incident struct {
	last         int64 // time of the newest message
	start        int64 // of the current window
	since        int64 // when the latest alert opened
	earlierSince int64 // when the earlier one opened, or else the last one that lasted

	bar    float32 // strength that the next excursion must exceed: that of the last ones, fading
	habit  float32 // alerts of the last ten days, fading
	peak   float32 // strength of recent messages, fading
	recent float32 // mean score of the last messages

	top   uint16 // strength of the latest alert
	age   uint16 // messages since it opened, saturating
	grace uint16 // messages for which it stays open without a lasting fault
	flags uint16 // see the alert* constants; alertSlow includes held sensors
}

const (
	barMax      = strengthAlert + 5*octave
	barFade     = 2 * hour // at the latest
	barReadings = 80       // for one sensor
	habitFade   = 10 * day
	habitMost   = octave / 2
	sameEvent   = 10 // messages in which a larger excursion only changes the alert
)

func (w *Incident) is(flags uint16) bool { return w.flags&flags != 0 }

// Open reports whether an alert of the device is open.
func (w *Incident) Open() bool { return w.is(reportedLatest) || w.is(alertOpen) && !w.Tracked() }

// Acute reports whether the open alert has recent news, and is not only kept open by a lasting fault.
func (w *Incident) Acute() bool {
	return w.Open() && (w.grace > 0 || w.Tracked() && w.is(reportedInvalid))
}

// PutBack makes t the time of the newest message if that is later.
func (w *Incident) PutBack(t int64) {
	w.last, w.start, w.since, w.earlierSince = min(w.last, t), min(w.start, t), min(w.since, t), min(w.earlierSince, t)
}

// FinishIncident ends a message whose readings were added with AddSeries. If the alert opens or changes, Row.Evidence says why.
func (d *Detector) FinishIncident(w *Incident, r *Row, sensors Sensors, t int64) DeviceVerdict {
	out := &r.verdict
	r.changes = r.changes[:0]
	if *out = (DeviceVerdict{Top: -1, Open: w.Open()}); len(r.sensors) == 0 {
		return *out
	}
	out.Top, out.Warmup = 0, true
	for i := 0; i < len(r.sensors) && out.Warmup; i++ {
		out.Warmup = r.sensors[i].v.Warmup
	}
	d.fade(w, t, r.sensors[0].series.sensors)
	if !w.idle(r, t) {
		m := merger{d: d, w: w, r: r, sensors: sensors, t: t, out: out}
		windowDue := t-w.start >= windowLength
		switch departures := r.sample.Departures; {
		case departures == nil:
			m.run(windowDue)
		case d.level21:
			m.runReported(departures, windowDue)
		default:
			m.tracked = true
			m.runTracked(departures, windowDue)
		}
	}
	return *out
}

// FinishIdle ends a message as FinishIncident does, if it has no score and its device no alert. That is true of most messages, and
// saves their verdict. Otherwise it changes nothing and reports false.
func (d *Detector) FinishIdle(w *Incident, r *Row, t int64) bool {
	if len(r.sensors) == 0 || !w.idle(r, t) {
		return false
	}
	d.fade(w, t, r.sensors[0].series.sensors)
	return true
}

func (w *Incident) idle(r *Row, t int64) bool {
	return t-w.start < windowLength && !r.eventful && r.limit == 0 && w.flags == 0 && w.recent <= 0
}

func (d *Detector) fade(w *Incident, t int64, sensors uint16) {
	if w.start == 0 {
		w.start, w.last = t, t
	}
	dt := larger(float64(t-w.last), 0)
	w.last = max(w.last, t)
	if w.bar > strengthAlert { // a disturbance takes longer to pass through a plant than through one sensor
		spread := lnCount(int(max(sensors, 1)))
		share := larger(1/(barReadings+mul(float64(d.tuning.barReadings), mul(spread, spread))), dt/barFade)
		w.bar = float32(toward(float64(w.bar), 0, smaller(share, 1)))
	}
	if w.peak > 1 {
		w.peak -= w.peak / float32(d.tuning.peakReadings)
	}
}

// merger has the work of FinishIncident for one message.
type merger struct {
	d       *Detector
	w       *Incident
	r       *Row
	sensors Sensors
	t       int64
	out     *DeviceVerdict

	tracked  bool   // see runTracked
	alarming bool   // some reading could open or change an alert
	accepted uint16 // see Sensor.acceptance
}

func (m *merger) all() []Sensor {
	m.r.device = m.sensors.AppendSensors(m.r.device[:0])
	return m.r.device
}

func (m *merger) run(windowDue bool) {
	w, out, top := m.w, m.out, m.w.top
	before := w.flags
	w.age = min(w.age, math.MaxUint16-1) + 1
	w.grace -= min(w.grace, 1)
	strength, changed := m.summarize()
	if changed {
		m.review()
	}
	if m.alarming || m.r.limit > 0 {
		m.sudden()
		m.escalate()
	}
	if windowDue {
		m.expire()
		m.slow()
	}
	if w.Open() && out.Alert == None && w.grace == 0 && !w.is(alertSlow) {
		out.Alert = Closed
		w.close(m.all())
	}
	out.Open, out.Lasting = w.Open(), w.Open() && w.is(alertSlow)
	if !m.d.level19 {
		if before != 0 {
			m.explainEnds(before)
		}
		m.capScore()
	}
	w.severity(out, strength, top)
}

// summarize finds the strongest reading, and reports whether a hold has begun or ended.
func (m *merger) summarize() (strength int, changed bool) {
	for i := range m.r.sensors {
		y := &m.r.sensors[i]
		y.part = float64(y.strength * y.strength)
		if y.strength > strength || strength == 0 && y.lasting {
			strength = y.strength
			m.out.Top, m.out.Score, m.out.Cause, m.out.nats = i, y.v.Score, y.v.Cause, y.v.nats
		}
		announced := y.series.is(seriesAnnounced)
		changed = changed || y.ended || announced && y.trend.is(flagHeld) && !m.w.is(alertSlow)
		m.alarming = m.alarming || y.strength >= strengthAlert || y.lasting || y.critical
		m.accepted |= y.accepted
		if announced && y.series.quiet > 0 && !m.d.over(y.series) {
			m.prolong(y.series)
		}
	}
	return strength, changed
}

// over reports whether an excursion has ended for its alert. With few readings, Params.CloseAfter would keep a spike open for days.
func (d *Detector) over(s *Series) bool {
	const calmLeast = 4
	return !d.level19 && s.calm >= calmLeast && mul(float64(s.calm), float64(s.cadence)) > separateAbove*second
}

// prolong keeps the alert open until the next reading of a series. That takes several messages if sensors report separately.
func (m *merger) prolong(s *Series) {
	grace := uint16(1)
	if len(m.r.sensors) < int(s.sensors) {
		grace = uint16(min(max(m.d.p.CloseAfter, 2*int(s.sensors)/len(m.r.sensors)), math.MaxUint16))
	}
	m.w.grace = max(m.w.grace, grace)
}

// sudden reports the most important excursion of the message.
func (m *merger) sudden() {
	w, r := m.w, m.r
	if r.limit > 0 {
		m.exceeded()
		return
	}
	habit := m.d.bar(w)
	gradualBar := strengthAlert + habit + part(min(habit, habitMost), m.d.tuning.gradualHabit)
	bar, best, grown := max(int(w.bar), strengthAlert+habit-1), -1, -1
	for i := range r.sensors {
		y := &r.sensors[i]
		announced := y.series.is(seriesAnnounced)
		if y.grown && announced {
			grown = i
		}
		if y.series.latched&signalsOfReading == 0 && y.worst() < gradualBar {
			continue
		}
		acute := y.strength >= strengthAlert && !w.Open() && !m.d.over(y.series)
		unreported := !announced && (y.lasting && !y.trend.is(flagEarlier) || acute)
		if (y.news || unreported) && y.worst() > bar && (best < 0 || y.worst() > r.sensors[best].worst()) {
			best = i
		}
	}
	if best >= 0 {
		m.announce(best)
	} else if grown >= 0 && w.Open() && int(r.sensors[grown].series.worst)+octave > int(w.top) {
		m.report(Updated, grown, strengthAlert+int(r.sensors[grown].series.told)-m.d.tuning.hold)
		w.flags |= alertLasted
	}
	for i := range r.sensors { // excursions that begin together are one event
		if y := &r.sensors[i]; y.news && w.Open() && w.age <= sameEvent {
			y.series.flags |= seriesAnnounced
		}
	}
}

func (x *rowSensor) worst() int { return max(x.strength, int(x.series.worst)) }

// announce opens or changes the alert for the excursion of a sensor. A new event gets a new alert if the open one has become
// quiet, or is much smaller.
func (m *merger) announce(sensor int) {
	w, y := m.w, &m.r.sensors[sensor]
	strength := y.worst()
	quiet := w.grace == 0 || y.trend.is(flagHeld)
	switch {
	case !w.Open() || y.fresh && w.age > sameEvent && (quiet || strength > int(w.top)+octave):
		m.open(y.trend)
		m.report(Opened, sensor, strength)
	case strength > int(w.top) || quiet:
		m.report(Updated, sensor, strength)
	}
	y.series.flags |= seriesAnnounced
	if y.trend.is(flagHeld) {
		w.flags |= alertSlow | alertLasted
	}
	w.bar = float32(min(strength+octave, barMax))
	m.prolong(y.series)
}

// exceeded reports a value outside of its physical range.
func (m *merger) exceeded() {
	w, y := m.w, &m.r.sensors[m.r.limit-1]
	m.r.exceeded(m.out)
	y.part += barMax * barMax
	switch {
	case !w.Open() || w.grace == 0 && w.top < magnitudeMax:
		m.open(y.trend)
		m.report(Opened, m.out.Top, magnitudeMax)
	case w.top < magnitudeMax:
		m.report(Updated, m.out.Top, magnitudeMax)
	}
	y.series.set(seriesAnnounced, y.series.quiet > 0 || y.trend.is(flagHeld))
	w.grace = uint16(m.d.p.CloseAfter)
}

func (m *merger) report(t Transition, sensor, strength int) {
	m.out.Alert, m.out.Top = t, sensor
	m.out.Score = larger32(m.out.Score, grade(scoreOfStrength(strength)))
	m.w.top = max(m.w.top, stored(strength))
	y := &m.r.sensors[sensor]
	y.part = larger(y.part, mul(float64(strength), float64(strength)))
	m.r.explainSeries(m.out)
}

// open begins a new alert for a sensor. If the latest one has a lasting fault, that becomes the earlier alert. If there is one
// already, the new alert replaces the latest and takes over its faults.
func (m *merger) open(cause *Trend) {
	w := m.w
	if w.Open() && w.is(alertSlow) && !w.is(alertEarlier) {
		all := m.all()
		for _, s := range all {
			if s.lasting() && (s.Trend != cause || !cause.is(flagHeld)) {
				s.Trend.flags |= flagEarlier
				s.Series.flags &^= seriesAnnounced
				w.flags, w.earlierSince, m.out.Earlier = alertEarlier, w.since, Opened
			}
		}
		w.review(all)
	}
	w.flags = w.flags&(alertEarlier|alertSlow) | alertOpen
	if off := m.t - w.earlierSince - weekdays*day; w.earlierSince != 0 && off > -routineSlack && off < routineSlack {
		w.flags |= alertRoutine
	}
	w.since, w.age, w.top = m.t, 0, 0
	w.habit++
}

// severity is the score of news. Other messages rank lower, as in State. top is Incident.top before the message.
func (w *Incident) severity(out *DeviceVerdict, strength int, top uint16) {
	const newsOver = 28
	score := float64(out.Score)
	if w.recent = float32(toward(float64(w.recent), score, lastShare)); w.recent < 1.0/1024 {
		w.recent = 0
	}
	switch {
	case out.Alert == Opened || out.Alert == Updated && strength > int(top)+2*octave || out.Cause == CauseLimit:
		out.Severity = mul(100, score)
	case float32(min(strength, strengthAlert)) > w.peak+newsOver:
		out.Severity = smaller(mul(100, score), 100*alertScore-0.1)
	default:
		out.Severity = told(false, score, float64(w.recent))
	}
	if out.Lasting || w.is(alertEarlier) {
		out.Severity = larger(out.Severity, lastingSeverity)
	}
	w.peak = larger32(w.peak, float32(min(strength, strengthAlert)))
}
