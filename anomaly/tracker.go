package anomaly

import (
	"iter"
	"slices"
)

// A device has an alert for each of its faults. An alert is the set of departures with the same key, and
// ends with the last of them. The merger only finds episodes. The tracker decides to which alert the news of an episode belongs.

// tracker turns the verdict of the merger into changes of the alerts, for one message.
type tracker struct {
	d          *Detector
	w          *Incident
	row        *Row
	out        *DeviceVerdict
	departures *Departures
	sensors    []Sensor
	time       int64

	before []AlertKey // open before the message
	opened AlertKey   // by the message, which opens at most one alert
	ends   []AlertChange
	paired bool // see reportedPair
}

// runTracked is run for sensors with a Range.
func (m *merger) runTracked(departures *Departures, windowDue bool) {
	w := m.w
	t := tracker{d: m.d, w: w, row: m.r, out: m.out, departures: departures, time: m.t}
	if w.flags != 0 && !w.Tracked() {
		t.convert(m.all())
	}
	held := w.flags & reportedAll
	w.flags &^= reportedAll
	t.paired = held&reportedPair != 0
	if windowDue {
		t.endWindow(m.all())
	}
	limit := m.r.limit
	m.r.limit = 0 // a sensor that stays invalid must not hide the faults of the others
	m.run(windowDue)
	m.r.limit = limit
	changed := m.out.Alert != None || m.out.Earlier != None || limit > 0 || t.before != nil
	if changed || held&(reportedLatest|reportedWithheld) != 0 || w.Open() {
		if t.follow() || changed || windowDue {
			t.update(m.all())
			held = heldFlags(t.sensors) | reportedPair*bit(t.paired)
		}
	}
	out := m.out
	out.Open = held&reportedLatest != 0
	out.Lasting = out.Open && (out.Lasting || !w.Open() && limit == 0)
	if out.Lasting {
		out.Severity = larger(out.Severity, lastingSeverity)
	}
	w.putHeld(held)
}

// heldFlags returns the upper byte of Incident.flags for the departures of a device.
func heldFlags(sensors []Sensor) (held uint16) {
	for _, p := range everyDeparture(sensors) {
		held |= reportedLatest*bit(p.key != 0) | reportedWithheld*bit(p.key == 0) | reportedInvalid*bit(p.invalid > 0)
	}
	return held
}

func (w *Incident) putHeld(held uint16) {
	w.flags = w.flags&^reportedAll | held&^reportedTracked
	w.flags |= reportedTracked * bit(w.flags != 0)
}

// everyDeparture yields the departures of the sensors, of all roles.
func everyDeparture(sensors []Sensor) iter.Seq2[*Sensor, *departure] {
	return func(yield func(*Sensor, *departure) bool) {
		for i := range sensors {
			s := &sensors[i]
			for r := range roles {
				if p := s.Departures.in(r, s.ID); p != nil && !yield(s, p) {
					return
				}
			}
		}
	}
}

// members yields the departures of an alert.
func members(sensors []Sensor, key AlertKey) iter.Seq2[*Sensor, *departure] {
	return func(yield func(*Sensor, *departure) bool) {
		for s, p := range everyDeparture(sensors) {
			if p.key == key && !yield(s, p) {
				return
			}
		}
	}
}

func (t *tracker) endWindow(sensors []Sensor) {
	for i := range sensors {
		p := t.departures.get(sensors[i].ID)
		if p != nil {
			p.silent = min(p.silent+1, silentMost)
		}
		if p == nil || p.has(courseBare) && p.invalid == 0 {
			sensors[i].learnRange()
		}
	}
}

// involved reports whether the detector still sees the fault of a series.
func (d *Detector) involved(s *Series, t *Trend) bool {
	return t.is(flagsAlert) || s.is(seriesAnnounced) && !d.over(s)
}

// follow adds the readings to their departures, and reports whether one of those begins, ends or becomes critical.
func (t *tracker) follow() (changed bool) {
	for i := range t.row.sensors {
		y := &t.row.sensors[i]
		if p := t.departures.in(roleStanding, y.id); p != nil {
			p.follow(y, t.time)
		}
		if p := t.departures.in(roleSurge, y.id); p != nil {
			changed = p.followSurge(y, t.time) || changed
		}
		p := t.departures.get(y.id)
		involved := t.d.involved(y.series, y.trend)
		if p == nil {
			changed = changed || involved && y.series.is(seriesAnnounced)
			continue
		}
		if p.invalid > 0 && !y.invalid {
			p.invalid--
			changed = changed || p.invalid == 0
		}
		if p.has(courseAcute) && t.w.grace == 0 {
			changed = true
		}
		if p.has(courseBare) {
			continue
		}
		steady := p.steady
		p.follow(y, t.time)
		if p.steady == 0 && steady >= day { // the candidate has learned another state
			t.row.sample.Candidates.Remove(y.id)
		}
		if y.accepted != 0 {
			p.mark(courseAccepted, true)
		}
		if !implicated(y.series, y.trend) && p.needsOperator() {
			p.set(departureLearned, true)
		}
		changed = changed || p.key != 0 && p.steadyFor(t.d.learnAfter())
		changed = changed || p.untold() || p.repaired() || !involved && p.trackedEnd() != EndUnknown
	}
	return changed
}

// update replaces the transitions of the episodes in the verdict with those of the alerts.
func (t *tracker) update(sensors []Sensor) {
	t.sensors = sensors
	t.before = appendKeys(t.before, sensors)
	out := t.out
	episode := out.Alert
	out.Alert, out.Earlier = None, None
	out.End, out.EarlierEnd = EndUnknown, EndUnknown
	for _, p := range everyDeparture(sensors) {
		if episode == Opened || episode == Closed {
			p.marks = p.marks&^courseAcute | courseRepeated*bit(p.key != 0)
		} else if t.w.grace == 0 {
			p.mark(courseAcute, false)
		}
	}
	t.conclude()
	if episode == Opened || episode == Updated {
		t.reportEpisode(episode)
	}
	t.reportViolations()
	t.begin()
	t.grade()
	t.closeAlerts()
	t.paired = out.present(t.before, t.row.changes, t.paired)
	t.describe(episode == Opened || episode == Updated)
}

// conclude ends the departures that are over, and learns the states that have become steady.
func (t *tracker) conclude() {
	for i := range t.sensors {
		s := &t.sensors[i]
		if p := t.departures.get(s.ID); p != nil {
			t.concludeDeparture(s, p)
		}
		if p := t.departures.in(roleStanding, s.ID); p != nil {
			t.concludeStanding(s, p)
		}
		if p := t.departures.in(roleSurge, s.ID); p != nil {
			t.concludeSurge(s, p)
		}
	}
}

func (t *tracker) concludeDeparture(s *Sensor, p *departure) {
	if y := t.reading(s.ID); y != nil && !y.news && p.key != 0 && p.steadyFor(t.d.learnAfter()) {
		t.settle(s, p)
		return
	}
	if p.returned() && p.inside < day && t.accompanies(p) {
		return
	}
	if p.repaired() && s.Series.is(seriesAnnounced) { // the return is no fault
		t.d.acceptFault(s)
		t.w.review(t.sensors)
		p.mark(courseAcute, false)
	}
	if t.d.involved(s.Series, s.Trend) && !p.repaired() && !p.has(courseBare) {
		return
	}
	if end := p.trackedEnd(); end != EndUnknown {
		t.finish(s, p, end)
	} else if p.distance != 0 && !p.has(courseAcute) { // its own end decides
		p.mark(courseAccepted, false)
	}
}

// accompanies reports whether a critical departure shares its alert with one that lasts. It must then stay back for a day: the
// power of a heating returns every night, and would have a further alert the next morning.
func (t *tracker) accompanies(p *departure) bool {
	if p.key == 0 || !p.is(departureCritical) {
		return false
	}
	for _, other := range members(t.sensors, p.key) {
		if other.role == roleFault && other.needsOperator() {
			return true
		}
	}
	return false
}

// finish ends a departure.
func (t *tracker) finish(s *Sensor, p *departure, end End) {
	t.leave(p, end)
	if p.has(courseBare) {
		t.departures.end(p.role, s.ID)
	} else {
		p.conclude(s, end)
	}
}

// leave takes a departure out of its alert.
func (t *tracker) leave(p *departure, end End) {
	key := p.key
	if key == 0 {
		return
	}
	result := max(p.outcome, p.outcomeOf(end))
	p.detach()
	remains := false
	for _, other := range members(t.sensors, key) {
		other.outcome = max(other.outcome, result)
		remains = true
	}
	if !remains {
		t.ends = append(t.ends, AlertChange{Key: key, Transition: Closed, End: result.end()})
	}
}

func (p *departure) detach() {
	p.key = 0
	p.outcome = outcomeRecovered
	p.marks &^= courseAcute | courseRepeated | courseCritical | courseViolation
	p.flags &^= departureTold
}

// closeAlerts puts the ends before the other changes.
func (t *tracker) closeAlerts() {
	t.row.changes = slices.Insert(t.row.changes, 0, t.ends...)
}

// convert gives keys to the alerts of an earlier feature level.
func (t *tracker) convert(sensors []Sensor) {
	t.sensors = sensors
	w := t.w
	a := w.takeReported()
	keys := [2]AlertKey{atLatest: KeyOfLatest, atEarlier: KeyOfEarlier}
	for i := range sensors {
		s := &sensors[i]
		p := t.departures.get(s.ID)
		if episode, ok := s.episode(w); p == nil && ok {
			p = t.departures.put(s.ID, newDeparture(s))
			p.moveTo(a.alertOf[episode])
		}
		if p == nil {
			continue
		}
		if alert := p.alert(); a.open[alert] && !p.is(departureWithheld) {
			p.key = keys[alert]
			p.outcome = outcome(bit(a.accepted[alert])) * outcomeAccepted
			p.reported = p.farthest
		}
		p.track(s.Series)
		p.shift = 0 // the level before the alert is unknown
	}
	for _, alert := range [...]int{atEarlier, atLatest} {
		if a.open[alert] {
			t.before = append(t.before, keys[alert])
			t.convertAlert(keys[alert], a.accepted[alert], w.is(alertOpen) && a.alertOf[atLatest] == alert)
		}
	}
	w.putHeld(heldFlags(sensors) | reportedPair*bit(len(t.before) == 2))
}

// convertAlert restores the grade of an alert, and gives it a departure. latest says that it has the latest episode.
func (t *tracker) convertAlert(key AlertKey, accepted, latest bool) {
	violated := latest && t.w.top == magnitudeMax
	if violated && t.row.limit > 0 {
		s := t.sensor(t.row.sensors[t.row.limit-1].id)
		if t.departures.get(s.ID) == nil {
			t.departBare(s).key = key
		}
	}
	found := false
	critical := violated || latest && t.w.is(alertCritical)
	for _, p := range members(t.sensors, key) {
		found = true
		critical = critical || p.is(departureTold)
	}
	if i := slices.IndexFunc(t.sensors, func(s Sensor) bool { return t.departures.get(s.ID) == nil }); !found && i >= 0 {
		t.departBare(&t.sensors[i]).key = key
	} else if !found {
		t.ends = append(t.ends, AlertChange{Key: key, Transition: Closed, End: endOf(accepted)})
	}
	for _, p := range members(t.sensors, key) {
		p.mark(courseCritical, critical)
		p.mark(courseViolation, violated)
		p.mark(courseAcute, latest)
	}
	if violated { // no later episode could exceed it
		t.w.top = barMax
	}
}

func (t *tracker) sensor(id uint32) *Sensor {
	return &t.sensors[slices.IndexFunc(t.sensors, func(s Sensor) bool { return s.ID == id })]
}
