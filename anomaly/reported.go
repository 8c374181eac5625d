package anomaly

// The alerts that a device reports can outlast those of its merger, which are called episodes here.
// Every episode opens an alert. The alert stays open while an episode or a departure belongs to it. The merger therefore finds
// the same events, however long an alert waits for an operator.

// The upper byte of Incident.flags. It is 0 while the merger runs.
const (
	reportedLatest          = 1 << (8 + iota) // the latest alert is open
	reportedEarlier                           // and so is the earlier one
	reportedLatestAccepted                    // a fault of the latest alert has become normal
	reportedEarlierAccepted                   // likewise for the earlier alert
	episodeLatestMoved                        // the latest episode belongs to the earlier alert
	episodeEarlierMoved                       // the earlier episode belongs to the latest alert
	reportedWithheld                          // a departure belongs to no alert
	reportedTracked                           // see Incident.Tracked

	// A device that is tracked has only reportedLatest, reportedWithheld, and these.
	reportedPair    = reportedEarlier        // DeviceVerdict presents its oldest alert as the earlier one
	reportedInvalid = reportedLatestAccepted // the violation of a physical range has not ended

	reportedAll = 0xff << 8
)

// The positions of the alerts and the episodes of a device.
const (
	atLatest = iota
	atEarlier
)

// reported is the upper byte of Incident.flags while it changes.
type reported struct {
	open, accepted [2]bool // by alert
	alertOf        [2]int  // by episode
	withheld       bool
}

// takeReported removes the upper byte of the flags. An incident of an earlier feature level has an alert for each episode.
func (w *Incident) takeReported() reported {
	a := reported{
		open:     [2]bool{w.is(reportedLatest), w.is(reportedEarlier)},
		accepted: [2]bool{w.is(reportedLatestAccepted), w.is(reportedEarlierAccepted)},
		alertOf:  [2]int{int(bit(w.is(episodeLatestMoved))), int(bit(!w.is(episodeEarlierMoved)))},
		withheld: w.is(reportedWithheld),
	}
	if !w.is(reportedLatest) {
		a.open = w.episodes()
	}
	w.flags &^= reportedAll
	return a
}

func (w *Incident) putReported(a *reported) {
	w.flags |= reportedWithheld * bit(a.withheld)
	if !a.open[atLatest] {
		return
	}
	w.flags |= reportedLatest |
		reportedEarlier*bit(a.open[atEarlier]) |
		reportedLatestAccepted*bit(a.accepted[atLatest]) |
		reportedEarlierAccepted*bit(a.accepted[atEarlier] && a.open[atEarlier]) |
		episodeLatestMoved*bit(a.alertOf[atLatest] == atEarlier) |
		episodeEarlierMoved*bit(a.alertOf[atEarlier] == atLatest)
}

func (w *Incident) episodes() [2]bool { return [2]bool{w.is(alertOpen), w.is(alertEarlier)} }

// hasEpisode reports whether an open episode belongs to an alert.
func (a *reported) hasEpisode(w *Incident, alert int) bool {
	return w.is(alertOpen) && a.alertOf[atLatest] == alert || w.is(alertEarlier) && a.alertOf[atEarlier] == alert
}

// close ends an alert. The earlier one takes the place of the latest.
func (a *reported) close(alert int, sensors []Sensor) {
	if alert == atLatest {
		a.open[atLatest] = a.open[atEarlier]
		a.accepted[atLatest] = a.accepted[atEarlier]
		a.alertOf = [2]int{atLatest, atLatest}
		eachDeparture(sensors, atEarlier, func(_ *Sensor, p *departure) { p.moveTo(atLatest) })
	}
	a.open[atEarlier] = false
	a.accepted[atEarlier] = false
}

func (p *departure) alert() int { return int(bit(p.is(departureEarlier))) }

func (p *departure) moveTo(alert int) {
	p.set(departureEarlier, alert == atEarlier)
	p.set(departureWithheld, false)
}

// eachDeparture visits the departures that belong to an alert.
func eachDeparture(sensors []Sensor, alert int, visit func(*Sensor, *departure)) {
	for i := range sensors {
		s := &sensors[i]
		if p := s.Departures.get(s.ID); p != nil && !p.is(departureWithheld) && p.alert() == alert {
			visit(s, p)
		}
	}
}

func implicated(s *Series, t *Trend) bool { return s.is(seriesAnnounced) || t.is(flagsAlert) }

// episode returns the episode that the sensor takes part in.
func (s *Sensor) episode(w *Incident) (episode int, ok bool) {
	if s.Trend.is(flagEarlier) && !s.Series.is(seriesAnnounced) {
		return atEarlier, w.is(alertEarlier)
	}
	return atLatest, w.is(alertOpen) && (s.Series.is(seriesAnnounced) || s.Trend.is(flagFaulty))
}

// Withhold says that nobody was told of the latest alert. If its fault lasts, the alert opens again.
func (w *Incident) Withhold(sensors Sensors) {
	all := sensors.AppendSensors(nil)
	if w.Tracked() {
		for _, key := range w.presented(all, false) {
			w.WithholdAlert(sensors, key)
		}
		return
	}
	if !w.is(reportedLatest) {
		w.withholdEpisode(all)
		return
	}
	a := w.takeReported()
	if w.is(alertOpen) && a.alertOf[atLatest] == atLatest {
		w.withholdEpisode(all)
	}
	eachDeparture(all, atLatest, func(_ *Sensor, p *departure) {
		p.flags = p.flags&^departureTold | departureWithheld
		a.withheld = true
	})
	a.close(atLatest, all)
	w.putReported(&a)
}

// Share says that an alert has become part of an event of several devices. No operator can accept it any more, so a critical
// fault of it ends by itself.
func (w *Incident) Share(sensors Sensors, earlier bool) {
	if w.Tracked() {
		for _, key := range w.presented(sensors.AppendSensors(nil), earlier) {
			w.ShareAlert(sensors, key)
		}
		return
	}
	eachDeparture(sensors.AppendSensors(nil), int(bit(earlier)), func(_ *Sensor, p *departure) {
		p.set(departureShared, p.is(departureCritical))
	})
}

// AcceptIncident ends the latest alert of a device, or the earlier one, without a transition. It reports whether the alert had a
// lasting fault, which is now normal.
func (d *Detector) AcceptIncident(w *Incident, sensors Sensors, earlier bool) (lasting bool) {
	all := sensors.AppendSensors(nil)
	if w.Tracked() {
		for _, key := range w.presented(all, earlier) {
			lasting = d.AcceptAlert(w, sensors, key) || lasting
		}
		return lasting
	}
	if !w.is(reportedLatest) {
		return d.acceptEpisode(w, all, earlier)
	}
	a := w.takeReported()
	alert := int(bit(earlier))
	eachDeparture(all, alert, func(s *Sensor, p *departure) {
		lasting = lasting || p.distance != 0 && !p.returned()
		if p.calm == 0 && p.length > 0 {
			p.seen = p.seen.including(p.sum / p.length)
		}
		p.conclude(s, EndAccepted)
	})
	if w.is(alertEarlier) && a.alertOf[atEarlier] == alert {
		lasting = d.acceptEpisode(w, all, true) || lasting
	}
	if w.is(alertOpen) && a.alertOf[atLatest] == alert {
		lasting = d.acceptEpisode(w, all, false) || lasting
		a.alertOf[atLatest] = a.alertOf[atEarlier]
	}
	a.close(alert, all)
	w.putReported(&a)
	return lasting
}
