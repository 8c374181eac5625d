package anomalies

import (
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// This file runs the earlier detectors, which only levels below feature.Minimum reach. See anomaly/EARLIER.md.

// Convert replaces the detectors with those of feature.Detection, which keep their history. Raise calls it. The edge agent, whose
// other state stays at an earlier level, calls it itself.
func (s *State) Convert() {
	if !s.replaysEarlierDetectors() {
		return
	}
	s.series.pack()
	s.trends.begin(s.devices)
	packed := s.series.packed
	joints, trends := s.joints, s.trends.devices
	s.allocate(true)
	var sensors []anomaly.Sensor
	var newest []anomaly.Newest
	for dev := range s.devices.Devices.Len() {
		if s.devices.Devices.Peek(dev).ID == "" { // deleted
			continue
		}
		sensors, newest = s.sensorsOf(dev).AppendSensors(sensors[:0]), newest[:0]
		for i := range sensors {
			series := s.devices.Series.Peek(sensors[i].ID)
			sensors[i].Packed = packed.Peek(sensors[i].ID)
			newest = append(newest, anomaly.Newest{Time: series.Time, Value: series.Value})
		}
		*s.incidents.At(dev) = s.detector.Convert(joints.Peek(dev), trends.Peek(dev), sensors, newest)
	}
}

// allocate replaces the detectors with fresh ones, converted or packed. A view keeps the columns that it was taken of.
func (s *State) allocate(converted bool) {
	devices, series := s.devices.Devices.Len(), s.devices.Series.Len()
	s.trends.begin(s.devices)
	if converted {
		s.joints.Column, s.trends.devices.Column = nil, nil
		s.incidents.begin(devices)
		s.series = detectors{current: newColumn[anomaly.Series](series)}
	} else {
		s.incidents.Column = nil
		s.grading = grading{}
		s.joints.begin(devices)
		s.trends.devices.begin(devices)
		s.series = detectors{earlierColumns: earlierColumns{packed: newColumn[anomaly.Packed](series)}}
	}
	s.setDetector(s.detector.Params())
}

// earlierColumns are packed from feature.Packed on. Below it, the detectors keep all their digits.
type earlierColumns struct {
	packed    *device.Column[anomaly.Packed]
	unrounded *device.Column[anomaly.State]
}

// earlierJoint is the detector of a device as a whole.
type earlierJoint = anomaly.DeviceState

// beginEarlierDetectors allocates the detectors of level 0, at which every log begins.
func (s *State) beginEarlierDetectors() {
	s.series.unrounded = new(device.Column[anomaly.State])
	s.joints.begin(0)
}

// earlierDetector returns the detector with the rules of a level without grading.
func (s *State) earlierDetector() *anomaly.Detector {
	switch {
	case s.level < feature.Edge:
		return s.detector.Level13()
	case s.replaysEarlierDetectors():
		return s.detector.Level18()
	case s.level < feature.Version11:
		return s.detector.Level19()
	}
	return s.detector.Level20()
}

func (d *detectors) earlierColumn() column {
	if d.packed != nil {
		return d.packed
	}
	return d.unrounded
}

// pack packs all of them. A view keeps the column that it was taken of.
func (d *detectors) pack() {
	if d.unrounded == nil {
		return
	}
	packed := new(device.Column[anomaly.Packed])
	for n := range d.unrounded.Len() {
		packed.At(packed.Add()).Pack(d.unrounded.Peek(n))
	}
	*d = detectors{earlierColumns: earlierColumns{packed: packed}}
}

// detector is one of them, in either form.
type detector interface {
	SetSensors(n int)
	Excuse(anomaly.Cause)
}

// at returns a detector to be changed.
func (d *detectors) at(n uint32) detector {
	if d.packed != nil {
		return d.packed.At(n)
	}
	return d.unrounded.At(n)
}

// putBack makes now the time of the newest reading. A packed detector takes that from the registry.
func (d *detectors) putBack(n uint32, now int64) {
	if d.unrounded != nil {
		d.unrounded.At(n).PutBack(now)
	}
}

// read reads the detector of a series.
func (d *detectors) read(in *wire.Reader, n uint32) (err error) {
	var rest []byte
	if d.packed != nil {
		rest, err = anomaly.DecodePacked(in.Rest(), d.packed.At(n))
	} else {
		rest, err = anomaly.DecodeState(in.Rest(), d.unrounded.At(n))
	}
	if err != nil {
		return err
	}
	in.Bytes(in.Len() - len(rest))
	return in.Err()
}

func (d *detectors) earlierView() device.View {
	if d.packed != nil {
		return &columnView[anomaly.Packed]{d.packed, d.packed.View(), anomaly.AppendPacked}
	}
	var state anomaly.State // a copy, because encoding writes back what it has read
	return &columnView[anomaly.State]{d.unrounded, d.unrounded.View(), func(b []byte, s *anomaly.State) []byte {
		state = *s
		return anomaly.AppendState(b, &state)
	}}
}

func (s *State) earlierAcute(dev uint32) bool {
	return s.joints.Peek(dev).Open()
}

func (s *State) earlierDetecting(dev uint32) bool {
	return s.joints.Peek(dev).Open() || s.trends.on() && s.trends.devices.Peek(dev).Open()
}

func (s *State) earlierPutBack(dev uint32, now int64, series []uint32) {
	s.joints.At(dev).PutBack(now)
	if s.trends.on() {
		s.trends.devices.At(dev).PutBack(now)
	}
	for _, n := range series {
		s.series.putBack(n, now)
	}
}

func (s *State) earlierPrefetch(dev uint32) {
	device.Prefetch(s.joints.Peek(dev))
	if s.trends.on() {
		device.Prefetch(s.trends.devices.Peek(dev))
	}
}

func (s *State) earlierSensor(n uint32) anomaly.Sensor {
	return anomaly.Sensor{ID: n, Packed: s.series.packed.At(n), Trend: s.trends.series.At(n)}
}

func (s *State) earlierAdd(n uint32, newest anomaly.Newest, time int64, x float64) *anomaly.Verdict {
	switch {
	case s.trends.on():
		return s.detector.AddLasting(&s.row, s.sensor(n), newest, time, x)
	case s.series.packed != nil:
		return s.detector.AddPacked(&s.row, s.series.packed.At(n), newest, time, x)
	default:
		return s.detector.Add(&s.row, s.series.unrounded.At(n), time, x)
	}
}

// earlierVerdict keeps at most two anomalies for a device, which have no keys.
func (s *State) earlierVerdict(at device.At, pos int, dev uint32, e *block.Entry) {
	var v anomaly.DeviceVerdict
	if s.trends.on() {
		v = s.finishLasting(at, dev, e)
	} else {
		v = s.detector.Finish(s.joints.At(dev), &s.row, e.Time)
	}
	if e.Quiet { // the row has no late readings, so these are the latest values
		s.watches.At(dev).rhythm |= importedBit
	} else if v.Open {
		s.supersede(at, dev, e, &v)
		if v.Alert != anomaly.None || s.acute(dev) { // a fault that merely lasts is not new
			s.tellListener(dev, &v, e.Received)
		}
	}
	w := s.watches.At(dev)
	switch a := s.alerts.at(w.alert); v.Alert {
	case anomaly.Opened:
		s.raise(at, pos, dev, e, &v)
	case anomaly.Updated:
		if a != nil { // not under maintenance, nor older than the list reaches: then the store has its opening
			severity := a.Severity
			s.describeIncident(&a.Anomaly, &v)
			a.escalated(at, severity)
			s.changedFor(at, a, anomaly.Updated, audienceOf(e))
		} else if !s.replaysEarlierDetectors() { // its anomaly has been merged into an event
			s.raise(at, pos, dev, e, &v)
		}
	case anomaly.Closed:
		s.closeAt(at, w.alert, e.Time)
		s.promote(dev)
	}
	if v.Open && !e.Quiet && s.trends.on() && len(s.parts) > 0 {
		s.prolong(dev, e.Received)
	}
}

func (s *State) earlierExcuse(dev uint32, sensor string, cause anomaly.Cause) {
	s.joints.At(dev).Excuse(cause)
	for n := range s.devices.EachSeries(dev) {
		if s.sensorName(n) == sensor {
			s.series.at(n).Excuse(cause)
		}
	}
}

func (s *State) earlierWithhold(dev uint32) {
	if s.trends.on() {
		s.trends.devices.At(dev).Withhold(s.sensorsOf(dev))
		s.promote(dev)
	}
}

// finishLasting ends a message, and sees to the earlier anomaly of its device.
func (s *State) finishLasting(at device.At, dev uint32, e *block.Entry) (v anomaly.DeviceVerdict) {
	if s.replaysEarlierDetectors() {
		v = s.detector.FinishLasting(s.joints.At(dev), s.trends.devices.At(dev), &s.row, s.sensorsOf(dev), e.Time)
	} else {
		v = s.detector.FinishIncident(s.incidents.At(dev), &s.row, s.sensorsOf(dev), e.Time)
	}
	if v.Alert == anomaly.None && v.Earlier == anomaly.None {
		return v
	}
	w := s.watches.At(dev)
	s.explainEnd(s.alerts.at(w.alert), v.End)
	if v.Earlier != anomaly.None {
		s.explainEnd(s.alerts.at(s.trends.earlier[dev]), v.EarlierEnd)
		s.closeAt(at, s.trends.earlier[dev], e.Time)
		delete(s.trends.earlier, dev)
	}
	if v.Earlier == anomaly.Opened && w.alert != 0 {
		s.trends.earlier[dev], w.alert = w.alert, 0
	}
	if v.Alert == anomaly.Opened { // it replaces one that is still open
		s.closeAt(at, w.alert, e.Time)
		w.alert = 0
	}
	return v
}

func ofGroup(a *telemetry.Anomaly) bool { return strings.HasPrefix(a.Device, groupPrefix) }

// beginTypes converts the alerts of earlier levels.
func (s *State) beginTypes() {
	for a := range s.alerts.all {
		if a.Kind != "" {
			continue
		}
		s.alerts.count(a, false, false)
		a.Anomaly = a.Typed()
		if dev, known := s.devices.Find(a.Device); known && a.Closed == 0 {
			a.Attributes = s.attributesFor(dev, a)
		}
		s.alerts.account(a)
	}
}

// oldestDone returns up to n alerts of a section that may leave the list.
func (l *alerts) oldestDone(in section, n int) []*alert {
	return l.oldestDoneExcept(in, n, func(*alert) bool { return false })
}

// supersede closes the device's quiet anomaly if a live message is anomalous too, and makes the verdict open a new one.
// The detector sees a single incident, so receivers would otherwise never be notified.
func (s *State) supersede(at device.At, dev uint32, e *block.Entry, v *anomaly.DeviceVerdict) {
	a := s.alerts.at(s.watches.Peek(dev).alert)
	if a == nil || !a.quiet {
		return
	}
	switch {
	case v.Lasting && v.Alert == anomaly.None: // the detector opens it again, with what lasts
		s.closeAt(at, s.watches.Peek(dev).alert, e.Time)
		s.watches.At(dev).alert = 0
		s.withhold(dev)
	case v.Alert == anomaly.Closed && !s.replaysWithoutTrends(): // an earlier alert keeps the device open
	case v.Alert == anomaly.Updated || v.Score >= alertScore || v.Top >= 0 && s.unusual(v.Top):
		s.closeAt(at, s.watches.Peek(dev).alert, e.Time)
		s.watches.At(dev).alert = 0
		if !s.replaysWithoutTrends() && v.Alert == anomaly.None {
			s.row.Explain(v)
		}
		v.Alert, v.Score = anomaly.Opened, max(v.Score, alertScore)
	}
}

// raise opens the anomaly of a device, unless that is suppressed or part of a group.
func (s *State) raise(at device.At, pos int, dev uint32, e *block.Entry, v *anomaly.DeviceVerdict) {
	if e.Monitored || s.suppressed(dev, e.Received) {
		s.withhold(dev)
		return
	}
	if !e.Quiet && !s.replaysWithoutSummaries() {
		s.counted(at, pos, dev, e, v)
	}
	groupable := !e.Quiet && s.replaysWithoutTypes()
	if groupable && s.counted(at, pos, dev, e, v) {
		return
	}
	w := s.watches.At(dev)
	w.alert = s.openNumbered(telemetry.Anomaly{ID: fmt.Sprintf("%d-%d-%d", s.shard, at.Index, pos), Device: s.devices.Devices.Peek(dev).ID, Opened: e.Time}, e.Quiet)
	a := s.alerts.at(w.alert)
	s.describeIncident(&a.Anomaly, v)
	if groupable {
		s.precedes(dev, w.alert, e.Received)
	}
	s.awaitPeers(a, v.Cause, e.Received)
	s.changed(at, a, anomaly.Opened)
}

// precedes notes the anomaly of a device that may turn out to be the beginning of a part. Until that
// is likely to be known, only event streams hear of it.
func (s *State) precedes(dev uint32, seq uint64, received int64) {
	p := s.partOf(s.modelOf(dev))
	if p == nil || len(p.first) == partFirst {
		return
	}
	p.first = append(p.first, seq)
	if s.grouping {
		s.hold(seq, Receivers, received+holdFor)
	}
}
