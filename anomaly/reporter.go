package anomaly

// reporter turns the verdict of the merger into that of the reported alerts, for one message.
type reporter struct {
	reported
	d          *Detector
	w          *Incident
	row        *Row
	out        *DeviceVerdict
	departures *Departures
	replaced   bool // the latest alert has taken over a fault of the earlier one
}

// runReported is run for sensors with a Range.
func (m *merger) runReported(departures *Departures, windowDue bool) {
	r := reporter{reported: m.w.takeReported(), d: m.d, w: m.w, row: m.r, out: m.out, departures: departures}
	if windowDue {
		r.endWindow(m.all())
	}
	m.run(windowDue)
	changed := m.out.Alert != None || m.out.Earlier != None
	if changed || r.open[atLatest] || r.withheld {
		if r.follow(m.t) || changed || windowDue {
			r.update(m.all())
		}
	}
	out := m.out
	out.Open = r.open[atLatest]
	if out.Open && !r.hasEpisode(m.w, atLatest) {
		out.Lasting = true
		out.Severity = larger(out.Severity, lastingSeverity)
	}
	m.w.putReported(&r.reported)
}

func (r *reporter) endWindow(sensors []Sensor) {
	for i := range sensors {
		if p := r.departures.get(sensors[i].ID); p != nil {
			p.silent = min(p.silent+1, silentMost)
		} else {
			sensors[i].learnRange()
		}
	}
}

// follow adds the readings to their departures, and reports whether one of those begins, ends or becomes critical.
func (r *reporter) follow(t int64) (changed bool) {
	for i := range r.row.sensors {
		y := &r.row.sensors[i]
		p := r.departures.get(y.id)
		if p == nil {
			changed = changed || y.series.is(seriesAnnounced)
			continue
		}
		p.follow(y, t)
		if !implicated(y.series, y.trend) && p.needsOperator() {
			p.set(departureLearned, true)
		}
		changed = changed || p.untold() || p.repaired() || !implicated(y.series, y.trend) && p.end() != EndUnknown
	}
	return changed
}

func (p *departure) untold() bool {
	return p.is(departureCritical) && !p.is(departureTold) && p.inside == 0 && !p.returned()
}

// update replaces the transitions of the episodes in the verdict with those of the alerts.
func (r *reporter) update(sensors []Sensor) {
	out := r.out
	episodes := *out
	out.Alert, out.Earlier = None, None
	out.End, out.EarlierEnd = EndUnknown, EndUnknown
	r.followEpisodes(&episodes)
	r.conclude(sensors, episodes.Alert == None && episodes.Earlier == None)
	switch episodes.Alert {
	case Opened:
		r.openAlert(sensors)
	case Updated:
		r.replaced = r.alertOf[atLatest] == atEarlier
		r.alertOf[atLatest] = atLatest
		out.Alert = Updated
	}
	r.begin(sensors)
	r.grade(sensors)
	r.closeEarlier(sensors)
	if r.open[atLatest] && out.Alert == None && !r.needed(sensors, atLatest) {
		out.Alert = Closed
		out.End = endOf(r.accepted[atLatest])
		r.close(atLatest, sensors)
	}
}

// followEpisodes notes the episodes that have ended or changed places.
func (r *reporter) followEpisodes(v *DeviceVerdict) {
	if v.EarlierEnd == EndAccepted {
		r.accepted[r.alertOf[atEarlier]] = true
	}
	if v.End == EndAccepted {
		r.accepted[r.alertOf[atLatest]] = true
	}
	if v.Earlier == Opened {
		r.alertOf[atEarlier] = r.alertOf[atLatest]
	} else if v.Alert == Closed {
		r.alertOf[atLatest] = r.alertOf[atEarlier]
	}
}

// conclude ends the departures that are over. later says that no episode ends with them.
func (r *reporter) conclude(sensors []Sensor, later bool) {
	var ends [2]End
	r.withheld = false
	for i := range sensors {
		s := &sensors[i]
		p := r.departures.get(s.ID)
		if p == nil {
			continue
		}
		end := p.end()
		if p.repaired() && s.Series.is(seriesAnnounced) { // the return is no fault
			r.d.acceptFault(s)
			r.w.review(sensors)
		}
		if end == EndUnknown || implicated(s.Series, s.Trend) && !p.repaired() {
			r.withheld = r.withheld || p.is(departureWithheld)
			continue
		}
		// The recovery of a minor fault does not show that the accepted fault of another sensor is over.
		decides := end == EndAccepted || p.is(departureCritical) || later && len(sensors) == 1
		if decides && p.distance != 0 && !p.is(departureWithheld) {
			ends[p.alert()] = max(ends[p.alert()], end)
		}
		p.conclude(s, end)
	}
	for alert, end := range ends {
		if end != EndUnknown {
			r.accepted[alert] = end == EndAccepted
		}
	}
}

// needed reports whether anything keeps an alert open.
func (r *reporter) needed(sensors []Sensor, alert int) bool {
	needed := r.hasEpisode(r.w, alert)
	eachDeparture(sensors, alert, func(*Sensor, *departure) { needed = true })
	return needed
}

func (r *reporter) closeEarlier(sensors []Sensor) {
	if !r.open[atEarlier] || r.out.Earlier != None || r.needed(sensors, atEarlier) {
		return
	}
	r.out.Earlier = Closed
	r.out.EarlierEnd = endOf(r.accepted[atEarlier])
	if r.replaced {
		r.out.EarlierEnd = EndReplaced
	}
	r.close(atEarlier, sensors)
}

// openAlert opens the alert of a new episode. The latest alert becomes the earlier one if it has a fault of its own and that
// place is free. Otherwise the new alert replaces it.
func (r *reporter) openAlert(sensors []Sensor) {
	r.out.Alert = Opened
	r.replaced = r.open[atEarlier] && r.alertOf[atLatest] == atEarlier
	r.alertOf[atLatest] = atLatest
	r.closeEarlier(sensors)
	if r.open[atLatest] && !r.open[atEarlier] && r.moveLasting(sensors) {
		r.out.Earlier = Opened
		r.open[atEarlier] = true
		r.accepted[atEarlier] = r.accepted[atLatest]
	} else if r.open[atLatest] {
		r.out.End = EndReplaced
	}
	r.open[atLatest] = true
	r.accepted[atLatest] = false
	eachDeparture(sensors, atLatest, func(_ *Sensor, p *departure) { p.set(departureTold, false) })
}

// moveLasting moves the faults that the new episode does not continue to the earlier alert, and reports whether there are any.
func (r *reporter) moveLasting(sensors []Sensor) (moved bool) {
	r.alertOf[atEarlier] = atEarlier
	eachDeparture(sensors, atLatest, func(s *Sensor, p *departure) {
		if episode, ok := s.episode(r.w); !ok || episode == atEarlier || p.is(departureTold) {
			p.moveTo(atEarlier)
			moved = true
		}
	})
	return moved || r.w.is(alertEarlier)
}

// begin gives each sensor of an episode a departure.
func (r *reporter) begin(sensors []Sensor) {
	for i := range sensors {
		s := &sensors[i]
		episode, ok := s.episode(r.w)
		if !ok {
			continue
		}
		if p := r.departures.get(s.ID); p == nil {
			r.departures.put(s.ID, newDeparture(s)).moveTo(r.alertOf[episode])
		} else if p.is(departureWithheld) {
			p.moveTo(r.alertOf[episode])
		}
	}
}

// grade makes the latest alert critical for a departure that has become so. A verdict cannot change the earlier alert, so the
// departure leaves that.
func (r *reporter) grade(sensors []Sensor) {
	critical := r.out.Alert != None && r.out.Score >= criticalScore
	eachDeparture(sensors, atLatest, func(_ *Sensor, p *departure) {
		critical = critical || p.is(departureTold) && !p.is(departureShared)
	})
	for i := range sensors {
		p := r.departures.get(sensors[i].ID)
		if p == nil || !p.untold() {
			continue
		}
		r.replaced = r.replaced || p.is(departureEarlier)
		p.moveTo(atLatest)
		p.set(departureTold, true)
		if !critical {
			r.reportCritical(p.explain(&sensors[i]))
			critical = true
		}
	}
}

func (r *reporter) reportCritical(e Evidence) {
	out := r.out
	if !r.open[atLatest] {
		out.Alert = Opened
		r.open[atLatest] = true
	} else if out.Alert == None {
		out.Alert = Updated
	}
	r.row.evidence = e
	out.Cause = e.Cause
	out.Score = larger32(out.Score, criticalScore)
	for i := range r.row.sensors {
		y := &r.row.sensors[i]
		y.part = 0
		if y.id == e.Sensor {
			out.Top = i
			y.part = 1
		}
	}
}
