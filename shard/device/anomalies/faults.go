package anomalies

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// A device has an anomaly for each of its faults. alert.fault is the key by which the detectors refer to
// it, so it moves and ends with the alert. watch.alert is the newest of them.

// tracked reports whether the open anomalies of a device have keys. After an upgrade, they get them with its next message.
func (s *State) tracked(dev uint32) bool {
	return !s.replaysWithoutFaultKeys() && s.incidents.Peek(dev).Tracked()
}

// faults returns the anomalies of a device that have a key, oldest first: those of its backlog, or the others.
func (s *State) faults(id string, past bool) (list []*alert) {
	for _, a := range s.alerts.devices[id] {
		if a.fault != 0 && a.Past() == past {
			list = append(list, a)
		}
	}
	slices.SortFunc(list, func(a, b *alert) int { return cmp.Compare(a.fault, b.fault) })
	return list
}

func (s *State) currentFaults(dev uint32) []*alert {
	return s.faults(s.devices.Devices.Peek(dev).ID, false)
}

func withKey(list []*alert, key anomaly.AlertKey) *alert {
	if i := slices.IndexFunc(list, func(a *alert) bool { return a.fault == key }); i >= 0 {
		return list[i]
	}
	return nil
}

// assignKey gives a key to an anomaly of an earlier feature level.
func (s *State) assignKey(seq uint64, key anomaly.AlertKey) {
	if a := s.alerts.at(seq); a != nil && a.fault == 0 {
		a.fault = key
	}
}

// noteNewest updates watch.alert.
func (s *State) noteNewest(dev uint32) {
	w := s.watches.At(dev)
	w.alert = 0
	if list := s.currentFaults(dev); len(list) > 0 {
		w.alert = list[len(list)-1].number
	}
}

// message is the message that the row holds, and its verdict.
type message struct {
	*block.Entry
	at      device.At
	pos     int
	dev     uint32
	verdict anomaly.DeviceVerdict
	raised  int // anomalies
}

// nextID returns the ID of an anomaly that the message opens. mark precedes its position.
func (m *message) nextID(shard telemetry.ShardID, mark string) string {
	id := fmt.Sprintf("%d-%d-%s%d", shard, m.at.Index, mark, m.pos)
	m.raised++
	if m.raised > 1 {
		id += fmt.Sprintf("-f%d", m.raised)
	}
	return id
}

// trackFaults ends a message, and applies its changes to the anomalies of its device.
func (s *State) trackFaults(at device.At, pos int, dev uint32, e *block.Entry) {
	if w := s.watches.Peek(dev); w.alert != 0 && !s.tracked(dev) || s.trends.earlier[dev] != 0 {
		s.assignKey(w.alert, anomaly.KeyOfLatest)
		s.assignKey(s.trends.earlier[dev], anomaly.KeyOfEarlier)
		delete(s.trends.earlier, dev)
		s.noteNewest(dev)
	}
	m := message{Entry: e, at: at, pos: pos, dev: dev}
	m.verdict = s.detector.FinishIncident(s.incidents.At(dev), &s.row, s.sensorsOf(dev), e.Time)
	v, changes := &m.verdict, s.row.Changes()
	if e.Quiet { // the row has no late readings, so these are the latest values
		s.watches.At(dev).rhythm |= importedBit
	} else if v.Open && (len(changes) > 0 || s.acute(dev)) { // a fault that merely lasts is not new
		s.tellListener(dev, v, e.Received)
	}
	for i := range changes {
		s.applyChange(&m, &changes[i])
	}
	if newest := s.alerts.at(s.watches.Peek(dev).alert); newest != nil && (!v.Open || newest.quiet && !e.Quiet) {
		s.reviewFaults(&m)
	}
	if v.Open && !e.Quiet && len(s.parts) > 0 {
		s.prolong(dev, e.Received)
	}
}

func (s *State) applyChange(m *message, c *anomaly.AlertChange) {
	switch a := withKey(s.currentFaults(m.dev), c.Key); {
	case c.Transition == anomaly.Closed:
		s.closeFault(m, a, c.End)
	case a == nil: // it is new, or its anomaly has been merged into an event
		s.raiseFault(m, c)
	case c.Transition == anomaly.Opened: // the series of the earlier holder of the key has been deleted
		s.closeFault(m, a, anomaly.EndUnknown)
		s.raiseFault(m, c)
	case a.quiet && !m.Quiet:
		s.announceFault(m, a, *c)
	default:
		severity := a.Severity
		s.describeChange(&a.Anomaly, c)
		a.escalated(m.at, severity)
		s.changedFor(m.at, a, anomaly.Updated, audienceOf(m.Entry))
	}
}

// closeFault ends an anomaly, which may be nil.
func (s *State) closeFault(m *message, a *alert, end anomaly.End) {
	if a == nil {
		return
	}
	a.fault = 0
	s.explainEnd(a, end)
	s.closeAt(m.at, a.number, m.Time)
	s.noteNewest(m.dev)
}

// raiseFault opens an anomaly, unless the device raises none.
func (s *State) raiseFault(m *message, c *anomaly.AlertChange) {
	if m.Monitored || s.suppressed(m.dev, m.Received) {
		s.incidents.At(m.dev).WithholdAlert(s.sensorsOf(m.dev), c.Key)
		return
	}
	if !m.Quiet && !s.replaysWithoutSummaries() && m.raised == 0 {
		s.counted(m.at, m.pos, m.dev, m.Entry, &m.verdict)
	}
	opening := telemetry.Anomaly{ID: m.nextID(s.shard, ""), Device: s.devices.Devices.Peek(m.dev).ID, Opened: m.Time}
	a := s.open(alert{Anomaly: opening, quiet: m.Quiet, fault: c.Key})
	s.noteNewest(m.dev)
	s.describeChange(&a.Anomaly, c)
	s.awaitPeers(a, c.Evidence.Cause, m.Received)
	s.changed(m.at, a, anomaly.Opened)
}

// announceFault replaces a quiet anomaly that live data continues with one that receivers hear of.
func (s *State) announceFault(m *message, quiet *alert, c anomaly.AlertChange) {
	c.Score = max(c.Score, float32(quiet.Severity/100), alertScore)
	s.closeFault(m, quiet, anomaly.EndUnknown)
	s.raiseFault(m, &c)
}

// reviewFaults ends the anomalies that the detectors no longer have, and is supersede for the quiet ones.
func (s *State) reviewFaults(m *message) {
	v, list := &m.verdict, s.currentFaults(m.dev)
	for i, a := range list {
		switch key := a.fault; {
		case !v.Open:
			s.closeFault(m, a, anomaly.EndUnknown)
		case !a.quiet:
		case v.Lasting: // the detector opens it again if the fault lasts
			s.closeFault(m, a, anomaly.EndUnknown)
			s.incidents.At(m.dev).WithholdAlert(s.sensorsOf(m.dev), key)
		case i == len(list)-1 && (v.Score >= alertScore || v.Top >= 0 && s.unusual(v.Top)):
			s.row.Explain(v)
			s.announceFault(m, a, anomaly.AlertChange{Key: key, Score: v.Score, Evidence: *s.row.Evidence()})
		}
	}
}

func (s *State) describeChange(a *telemetry.Anomaly, c *anomaly.AlertChange) {
	DescribeChange(a, c, &s.row, s.sensorName(c.Evidence.Sensor), func(i int) string { return s.sensorName(s.members[i]) })
}

// DescribeChange is Describe for one of the changes of a row. name is that of the i-th sensor of the row.
func DescribeChange(a *telemetry.Anomaly, c *anomaly.AlertChange, row *anomaly.Row, sensor string, name func(i int) string) {
	shares := ""
	if c.Evidence.Sensor == row.Evidence().Sensor { // the shares are those of the main change
		shares = SharesOf(row, name)
	}
	Describe(a, &anomaly.DeviceVerdict{Score: c.Score, Cause: c.Evidence.Cause}, &c.Evidence, sensor, shares)
}

// releaseFault takes the key from a current anomaly of a device, and returns it. It returns 0 if the anomaly has none.
func (s *State) releaseFault(dev uint32, a *alert) anomaly.AlertKey {
	if a == nil || a.fault == 0 || a.Past() {
		return 0
	}
	key := a.fault
	a.fault = 0
	s.noteNewest(dev)
	return key
}

// muteFaults ends the current anomalies of a device. They open again if their faults outlast the muting.
func (s *State) muteFaults(at device.At, dev uint32) {
	for _, a := range s.currentFaults(dev) {
		s.incidents.At(dev).WithholdAlert(s.sensorsOf(dev), s.releaseFault(dev, a))
		s.Close(at, a.number)
	}
}

// trackPast is trackFaults for a message of a backlog.
func (s *State) trackPast(m *message, b *backlog) {
	s.assignKey(b.open[0], anomaly.KeyOfLatest)
	s.assignKey(b.open[1], anomaly.KeyOfEarlier)
	b.open = [2]uint64{}
	changes := s.row.Changes()
	for i := range changes {
		c := &changes[i]
		a := withKey(s.faults(b.device, true), c.Key)
		sensor := b.sensors[c.Evidence.Sensor]
		describe := func(a *alert) {
			DescribeChange(&a.Anomaly, c, &s.row, sensor, func(i int) string { return b.sensors[s.backlogs.message[i].Sensor] })
		}
		switch {
		case c.Transition == anomaly.Opened && !m.Monitored && !s.suppressed(m.dev, m.Received) && !s.covered(b):
			opening := telemetry.Anomaly{ID: m.nextID(s.shard, "p"), Device: b.device, Opened: m.Time}
			a = s.open(alert{Anomaly: opening, quiet: m.Quiet, fault: c.Key})
			describe(a)
			s.changed(m.at, a, anomaly.Opened)
		case a == nil:
		case c.Transition == anomaly.Closed:
			s.explainEnd(a, c.End)
			s.settle(m.at, b, a)
			a.fault = 0
		case a.Closed == 0:
			describe(a)
			s.changedFor(m.at, a, anomaly.Updated, audienceOf(m.Entry))
		case s.extensible(a):
			describe(a)
			s.changedFor(m.at, a, anomaly.Updated, Streams)
		}
	}
}
