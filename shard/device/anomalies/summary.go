package anomalies

import "github.com/sluice-iot/sluice/telemetry"

// Alert groups and their parts are summaries. A summary replaces no alert of a device, is neither
// listed nor stored, and only MQTT subscribers get its events.

// openGroup lists the anomaly of an alert group or of a part.
func (s *State) openGroup(a telemetry.Anomaly, summary bool) uint64 {
	if summary {
		a.Wave = a.ID // see alert.hasRow
	}
	return s.openNumbered(a, summary)
}

func (a *alert) isSummary() bool { return a.quiet && !a.hasRow() }

func (p *Part) isSummary() bool {
	return p.told == toldNothing && p.Finding.Wave != "" && p.Finding.Wave == p.Finding.ID
}

// audience returns those who get an event of the alert that is meant for who.
func (a *alert) audience(who Audience) Audience {
	if who != 0 && a.isSummary() {
		return Subscribers
	}
	return who
}

// belongsTo reports whether the open alert of a device's detectors keeps a part open.
func (s *State) belongsTo(dev uint32, p *part) bool {
	seq := s.watches.Peek(dev).alert
	own, group := s.alerts.at(seq), s.alerts.at(p.alert)
	if group == nil || !group.isSummary() {
		return seq == 0
	}
	return own != nil && own.Opened >= group.Opened-partCalm && own.Opened < p.last+partCalm
}
