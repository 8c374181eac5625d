package anomaly

import "math"

// The features of a device's message, in the order of DeviceState.q and ex.
const (
	jointSum    = 0 // sum of the sensors' surprises, nats
	jointEnergy = 1 // short mean of the sensors' mean |deviation|
	jointBroken = 2 // largest strain of a relation between two sensors, see partner
	jointFeats  = 3

	jointAfter  = 200  // messages before the features are judged
	jointCap    = 12.0 // nats of one sensor that count
	partnersMin = 2    // sensors in a message below which there is no joint view
	partFrom    = 2.0  // nats from which a sensor takes part in a surprise: one reading in seven has so many
	jointWarmup = 200  // messages more before its tail is believed
	jointMore   = 0.5  // of ln(sensors), that the joint view counts more than one sensor

	oddMost   = 45.0 // severity, see odd: below an alert's 50, since what lasts is no news
	oddStrain = 1.5  // strain of a relation that gives half of it
	oddEnergy = 2.0  // mean deviation beyond the usual one that does
)

// DeviceState is what the detector knows of a device as a whole: how surprising
// its sensors are together, and its alert. The zero value is a fresh device. The order of
// the fields leaves no gaps between them.
//
// DeviceState belongs to the earlier detector (EARLIER.md), and is not part of the supported API. Use Incident or Monitor.
type DeviceState struct {
	last    int64
	cadence float64 // mean time between messages with two sensors and more, us
	n       uint32  // such messages since all their sensors were warm, saturating

	energy float32 // short mean
	q, ex  [jointFeats]float32
	tail   tail  // of the sensors together
	whole  crest // of the most surprising of sensors and joint view
	alarm        // of the whole

	related uint32  // messages with a relation that is believed, saturating
	held    float32 // messages that relations have been broken for, see learnBroken

	top  float32 // worst score of the device's alert
	calm uint16  // messages without an open sensor while that is open
	any  bool    // it is open: that of the whole, or of a sensor that reports alone

	excused [jointFeats]uint8 // as in State
	partners
}

// Open reports whether the alert of the device is open.
func (s *DeviceState) Open() bool { return s.any }

// DeviceVerdict is what a message is worth.
type DeviceVerdict struct {
	// Score and Severity are as in Verdict, for the message as a whole: the most
	// surprising of its sensors, or the sensors together, if that is rarer. While relations
	// are broken, or the sensors far from their levels, Severity is up to 45 without any news.
	Score    float32
	Severity float64
	Cause    Cause
	// Top is the index (in the order of Row.Add) of the sensor with the largest
	// share, -1 for an empty row.
	Top int
	// Alert is the transition of the device's alert: opened by the first sensor or
	// by the joint view, updated when it gets worse, closed when all is quiet. One
	// incident of a device is one alert, however many sensors it has.
	Alert  Transition
	Open   bool
	Warmup bool
	// Lasting says that the alert is open because a fault persists, whether or not the message is surprising. Only
	// FinishLasting sets it.
	Lasting bool
	// Earlier lets a second fault have its own alert while the first one lasts. Opened comes with the opening of that alert:
	// the one that was open is now the earlier one. Closed closes the earlier one, before Alert applies. When Alert is Closed,
	// the earlier one takes its place. An alert that is still open when Alert is Opened has ended. Only FinishLasting sets it.
	// From feature level 22 on, a device can have more alerts; see Row.Changes.
	Earlier Transition
	// End and EarlierEnd say why the latest and the earlier alert have ended, if they have. Only FinishIncident sets them.
	End, EarlierEnd End

	nats float64 // -ln of the rate of devices' messages at least this surprising
}

// Probability estimates how often, per message of this device on stationary
// data, a separate episode at least this surprising begins.
func (v *DeviceVerdict) Probability() float64 { return exp(-v.nats) }

// Row gathers the verdicts of one message. It is scratch memory: reuse it from
// message to message, for one goroutine at a time.
type Row struct {
	sensors []rowSensor
	limit   int     // of the first sensor out of its physical range, counted from 1; 0 for none
	apart   Verdict // of the newest reading that is no part of the message
	time    int64   // of the newest reading, whose place in the day all sensors share
	reading
	unpacked []*State // of the sensors that are packed, by their places

	shared   bool          // slow faults of some sensor are judged, from feature level 14 on
	held     bool          // some sensor has flagHeld
	evidence Evidence      // see FinishLasting
	device   []Sensor      // scratch for Sensors.Append
	verdict  DeviceVerdict // scratch for FinishLasting

	sample   sample // of AddSeries
	eventful bool   // some series has a finding
	changes  []AlertChange

	all     summary
	ordered bool                    // the sensors are the first ones of the device, in the order of their numbers
	places  [numbersMost + 1]uint16 // of the others by their number, from 1 on; all 0 but in relate
}

type rowSensor struct {
	state   *State
	packed  *Packed // where the state is kept between messages; nil if that is the state itself
	was     slot    // of the state before the reading
	taught  bool    // see reading
	v       Verdict
	part    float64 // of the surprise
	rest    float64 // strain of the relation to its partner
	partner uint16  // place of that, from 1 on; 0 for none
	traced
}

// Reset empties the row for the next message.
func (r *Row) Reset() {
	r.sensors, r.limit = r.sensors[:0], 0
	r.held, r.shared, r.eventful = false, false, false
	r.changes = r.changes[:0]
}

// next appends a sensor whose fields are stale.
func (r *Row) next() *rowSensor {
	n := len(r.sensors)
	if n < cap(r.sensors) {
		r.sensors = r.sensors[:n+1]
	} else {
		r.sensors = append(r.sensors, rowSensor{})
	}
	return &r.sensors[n]
}

// Add scores a reading as Step does and makes it part of the message. Severity and alert
// are the device's, see Finish. The verdict is the row's: it is good until the next Add or
// Reset.
func (d *Detector) Add(r *Row, s *State, t int64, x float64) *Verdict {
	r.at(t)
	return d.add(r, s, nil, t, x)
}

// at makes t the time of the next reading.
func (r *Row) at(t int64) {
	if t != r.time || len(r.sensors) == 0 {
		r.time = t
		r.now.clock(t)
	}
}

func (d *Detector) add(r *Row, s *State, p *Packed, t int64, x float64) *Verdict {
	n := len(r.sensors)
	if n == 0 {
		r.all, r.ordered = summary{}, true
	}
	y := r.next()
	y.state, y.packed, y.was, y.part, y.rest, y.partner = s, p, s.slot(), 0, 0, 0
	if !d.step(s, t, x, &r.reading, &y.v) { // late, or no number
		r.apart, r.sensors = y.v, r.sensors[:n]
		return &r.apart
	}
	y.taught = r.taught
	r.ordered = r.ordered && int(s.number) == n+1
	r.all.add(s, &y.v)
	return &y.v
}

// Exceed says that the i-th sensor is outside of its physical range, low to high:
// Finish then raises the device's alert, whatever the detectors know or think.
func (r *Row) Exceed(i int, low, high float64) {
	if i < 0 || i >= len(r.sensors) {
		return
	}
	r.sensors[i].v.Low, r.sensors[i].v.High = low, high
	r.sensors[i].invalid = true
	if r.limit == 0 {
		r.limit = i + 1
	}
}

// Share is the part of the i-th sensor in the surprise of the message, 0 to 1;
// the shares add up to 1 when anything was surprising at all.
func (r *Row) Share(i int) float64 {
	sum := 0.0
	for k := range r.sensors {
		sum += r.sensors[k].part
	}
	if sum == 0 || i < 0 || i >= len(r.sensors) {
		return 0
	}
	return r.sensors[i].part / sum
}

// Len is the number of sensors in the row.
func (r *Row) Len() int { return len(r.sensors) }

// Verdict is that of the i-th sensor added.
func (r *Row) Verdict(i int) *Verdict { return &r.sensors[i].v }

// State is the state of the i-th sensor added; of a packed one, only the parts that the reading has used. Of a Series, it has
// only the number of readings, the cadence and whether an excursion is open.
func (r *Row) State(i int) *State {
	y := &r.sensors[i]
	if y.state != nil {
		return y.state
	}
	return &State{counts: counts{n: y.series.n}, cadence: float64(y.series.cadence), alarm: alarm{open: y.series.quiet > 0, causeOf: y.v.Cause}}
}

// Finish scores the message as a whole and moves the device's alert. A sensor that is
// alone in its message has an alert of its own, which may raise its verdict's score.
func (d *Detector) Finish(s *DeviceState, r *Row, t int64) (out DeviceVerdict) {
	out.Top = -1
	if len(r.sensors) == 0 {
		out.Open = s.any
		return out
	}
	var tr Transition
	s.tick(t)
	if len(r.sensors) >= partnersMin {
		all := &r.all
		jointNats := 0.0
		if !all.warm { // else a sensor's tails are not known: its surprise means nothing yet
			jointNats = d.together(s, r, all, &out)
		}
		r.parts(&out, all.surprise, jointNats)
		tr = d.judgeWhole(s, r, &out, all, jointNats)
	} else {
		r.parts(&out, r.sensors[0].v.nats, 0)
		tr = d.alone(r, &out)
	}
	if r.limit > 0 {
		r.exceeded(&out)
	}
	d.incident(s, r, &out, tr)
	d.keep(r)
	return out
}

// summary is what the sensors of a message say, each by itself.
type summary struct {
	warm      bool    // one of them is still warming up
	learned   uint32  // readings that the best known one has learned from
	surprise  float64 // sum, nats
	deviation float64 // sum, scales
	fit, most float64 // largest surprise without and with the doubt of young tails, nats
	fitCause  Cause
	mostCause Cause
}

func (a *summary) add(s *State, v *Verdict) {
	a.warm = a.warm || v.Warmup
	a.learned = max(a.learned, s.n)
	a.deviation += math.Abs(float64(v.dev))
	if v.nats > 0 || v.fit > 0 { // as few are
		a.surprised(v)
	}
}

func (a *summary) surprised(v *Verdict) {
	a.surprise += smaller(v.nats, jointCap)
	if v.fit > a.fit {
		a.fit, a.fitCause = v.fit, v.Cause
	}
	if v.nats > a.most && !v.Warmup {
		a.most, a.mostCause = v.nats, v.Cause
	}
}

// exceeded makes the message as severe as can be.
func (r *Row) exceeded(out *DeviceVerdict) {
	out.Cause, out.Top, out.Score, out.Severity = CauseLimit, r.limit-1, 1, 100
	r.sensors[out.Top].part += jointCap
}

// tick learns the cadence of the messages.
func (s *DeviceState) tick(t int64) {
	if dt := float64(t - s.last); s.last != 0 && dt > 0 {
		if s.cadence == 0 {
			s.cadence = dt
		}
		s.cadence = toward(s.cadence, smaller(dt, mul(gapFactor, s.cadence)), 1.0/64)
	}
	s.last = max(s.last, t)
}

// judgeWhole turns the most surprising of the message's sensors and their joint
// view into score, severity and alert. That maximum has a tail of its own: how
// many sensors there are, how far they move as one, and what all their tails
// have wrong in common is in it, and needs no formula.
func (d *Detector) judgeWhole(s *DeviceState, r *Row, out *DeviceVerdict, all *summary, jointNats float64) Transition {
	if jointNats > 0 { // there is one joint view, and the largest surprise of many sensors
		jointNats += mul(jointMore, lnCount(len(r.sensors)))
	}
	u, cause := jointNats, out.Cause
	if all.fit > u {
		u, cause = all.fit, all.fitCause
	}
	most, learned := all.most, int(all.learned)
	sensors := max(int(r.sensors[0].state.sensors), len(r.sensors))
	own := 0.0
	if most > 0 {
		own = larger(most-lnCount(sensors), 0) // as if all sensors went their own ways
	}
	nats := own
	if s.whole.count >= crestReady {
		nats = s.whole.nats(u)
	} else {
		cause = all.mostCause
	}
	if learned > d.p.Warmup+crestAfter {
		s.whole.learn(u, sensors)
	}
	if s.target == 0 || s.whole.count%renew == 0 {
		d.aimDevice(s, learned)
	}
	aim := float64(s.aim)
	peak := s.faded(s.cadence)
	s.peak = float32(peak)
	out.Warmup, out.Cause = learned <= d.p.Warmup, cause
	if out.Warmup {
		return None
	}
	surprise := nats
	if r.shared && s.open && s.whole.count >= crestReady && u <= s.whole.q {
		surprise = 0 // below the threshold, nats overstates how rare a message is, and would keep the alert open for weeks
	}
	tr := d.alertStep(&s.alarm, surprise, aim, peak, habitDevice, cause, r.shared)
	s.show(out, larger(own, nats), nats >= float64(s.target), nats > peak+worseBy)
	if nats > peak+worseBy {
		s.peak = float32(nats)
	}
	if tr == Opened {
		out.Score, out.Severity = larger32(out.Score, alertScore), larger(out.Severity, 100*alertScore)
	}
	return tr
}

// show writes score and severity: the order of messages follows the sensors'
// own account, which stays comparable over years, and the half of the scale the
// device's tail, which says how rare such a message is.
func (s *DeviceState) show(out *DeviceVerdict, nats float64, rare, news bool) {
	out.nats = nats
	score, whole := 0.0, 0.0
	if nats > 0 {
		score = 1 - exp(-mul(math.Ln2, nats)/float64(s.target))
		whole = score
		if !rare {
			score *= 0.5
		}
		out.Score = grade(score)
	}
	lasting := s.recent(whole)
	if news {
		out.Severity = max(out.Severity, mul(100, score))
	} else {
		out.Severity = max(out.Severity, told(s.open, score, lasting))
	}
}

// together is the joint view of a message with several sensors.
func (d *Detector) together(s *DeviceState, r *Row, all *summary, out *DeviceVerdict) float64 {
	if s.ex[0] == 0 {
		s.begin()
	}
	if s.n < countCap {
		s.n++
	}
	energy := toward(float64(s.energy), all.deviation/float64(len(r.sensors)), shortMean)
	s.energy = float32(energy)
	v := [jointFeats]float64{all.surprise, energy, s.relate(r)}
	out.Severity = odd(energy, v[jointBroken]) // at least
	if s.n <= jointAfter {
		return 0
	}
	u, top := s.surprise(&v)
	nats := 0.0
	if u > 0 {
		nats = s.tail.nats(u, 0, 1)
	}
	if u > 0 || !s.tail.pass() {
		s.tail.learn(u, squareDevice)
	}
	if s.tail.count < jointWarmup {
		return 0
	}
	out.Cause = CauseJoint
	if top == jointBroken {
		out.Cause = CauseDecoupled
	}
	return nats
}

// odd is the severity of how far the sensors are from how they usually are, whether or not
// that is news: a valve that stays closed is as wrong in its hundredth message as in its first.
func odd(energy, strain float64) float64 {
	// which is larger is random here and in show: no branch
	e, t := mul(max(energy-1, 0), 1/oddEnergy), mul(strain, 1/oddStrain)
	far := mul(e, e) + mul(t, t)
	return mul(oddMost, far) / (1 + far)
}

var jointExcessMin = [jointFeats]float32{0.3, 0.03, 0.03}

// surprise combines the features of a message, and teaches them to their tails.
func (s *DeviceState) surprise(v *[jointFeats]float64) (u float64, top int) {
	var m mixture
	for j := range v {
		if over := v[j] - float64(s.q[j]); over > 0 {
			m.add(j, over/float64(s.ex[j]), 1, 1, s.excused[j])
		}
	}
	if v[jointBroken] > 0 { // a relation is known
		s.learnBroken(v[jointBroken])
	}
	n, fall := s.n-jointAfter+learnTailsAfter, 1.0
	if n > lowerEach { // see lower
		fall = 0
		if n%lowerEvery == 0 {
			fall = lowerEvery
		}
	}
	if m.sum == 0 && fall == 0 {
		return 0, 0
	}
	l := usual.of(young(n))
	for j := range jointBroken {
		gain := 1.0
		if v[j] <= float64(s.q[j]) {
			gain = fall
		}
		l.learn(v[j], gain, &s.q[j], &s.ex[j], jointExcessMin[j])
	}
	return m.surprise(), m.top
}

func (s *DeviceState) begin() {
	for j := range s.q {
		s.q[j], s.ex[j] = 1, larger32(0.5, jointExcessMin[j])
	}
}

func larger32(a, b float32) float32 {
	if a > b {
		return a
	}
	return b
}

// aimDevice is aim for the message as a whole, the n-th.
func (d *Detector) aimDevice(s *DeviceState, n int) {
	c := s.cadence
	if !(c > 0) {
		c = second
	}
	s.target = float32(larger(ln(larger(month/c, 1)/d.p.AlarmsPerDeviceMonth), aimMin))
	aim := larger(smaller(float64(s.target), ln(d.young(uint32(n), 1))), aimMin)
	s.aim, s.earn, s.bar = float32(aim), float32(exp(-aim)), 1
}

// parts shares the surprise out over the sensors.
func (r *Row) parts(out *DeviceVerdict, surprise, jointNats float64) {
	out.Top = 0
	broken := out.Cause == CauseDecoupled && jointNats > 0
	if surprise == 0 && !broken {
		return
	}
	for i := range r.sensors {
		x := &r.sensors[i]
		x.part = larger(x.v.nats-partFrom, 0) + mul(0.05, x.v.nats) // the little keeps shares where no sensor stands out
	}
	if broken {
		r.blame()
	}
	best := -1.0
	for i := range r.sensors {
		if p := r.sensors[i].part; p > best {
			best, out.Top = p, i
		}
	}
}

// alone takes over what the only sensor of a message says.
func (d *Detector) alone(r *Row, out *DeviceVerdict) Transition {
	x := &r.sensors[0]
	v := &x.v
	if x.packed != nil {
		x.packed.unpackAlert(x.state)
	}
	if !v.Warmup {
		d.alert(x.state, v, r.shared)
	}
	out.Warmup, out.Cause, out.Score, out.Severity = v.Warmup, v.Cause, v.Score, v.Severity
	if !v.Warmup {
		out.nats = v.nats
	}
	return v.Alert
}

// incident moves the device's alert: one for all its sensors, whether they
// report together or each by itself.
func (d *Detector) incident(s *DeviceState, r *Row, out *DeviceVerdict, tr Transition) {
	first := r.sensors[0].state
	lone := len(r.sensors) < partnersMin && first.sensors > 1
	switch {
	case !s.any:
		if tr == Opened || r.limit > 0 {
			s.any, s.calm, s.top = true, 0, out.Score
			out.Alert = Opened
		}
	case s.open || lone && first.open || r.limit > 0:
		s.calm = 0
		if (tr == Opened || tr == Updated || r.limit > 0) && out.Score > s.top {
			s.top = out.Score
			out.Alert = Updated
		}
	default:
		s.calm++
		if int(s.calm) >= d.p.CloseAfter || tr == Closed && (!lone || first.sensors < partnersMin) {
			s.any, s.calm, s.top = false, 0, 0
			out.Alert = Closed
		}
	}
	out.Open = s.any
}
