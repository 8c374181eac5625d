package anomalies

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// watch is what is known of a device beside its detectors: its open
// anomalies, how often it reports, and until when it is under maintenance. It
// holds no pointer.
type watch struct {
	alert  uint64 // sequence number of its open anomaly, 0 when there is none
	silent uint64 // the same of missing data
	rhythm int64  // importedBit | relayedBit | gap<<heardBits | heard: a field for each would take 8 bytes more
	until  int64  // end of the maintenance, us of receipt; anomalies before it are not raised
}

const (
	heardBits = 6
	gapMost   = 1<<(62-heardBits) - 1 // us: 2,200 years
)

// gap is the largest recent time between two messages, us of receipt, decaying.
func (w *watch) gap() int64 { return (w.rhythm &^ (importedBit | relayedBit)) >> heardBits }

// heard is the number of messages that gap rests on, saturating.
func (w *watch) heard() int64 { return w.rhythm & (1<<heardBits - 1) }

func (w *watch) learn(gap, heard int64) {
	w.rhythm = w.rhythm&(importedBit|relayedBit) | min(gap, gapMost)<<heardBits | heard
}

const (
	silentHeard  = 32         // messages before the reporting rate is believed
	silentFactor = 3          // a device is silent after so many of its largest gaps
	silentLeast  = 60_000_000 // and at least this, us: a restart is no silence
	gapDecay     = 1024       // messages in which the largest gap is forgotten
	gapClip      = 4          // a gap counts at most so many of the largest one: an outage is not the norm
	silentMax    = 1000       // anomalies that one entry may open: the next entry goes on
	silentGrade  = 60         // severity of missing data, which has no probability
	sharesShown  = 8          // sensors named in an anomaly
)

// hear moves the reporting rate on by a message; lastSeen is the receipt of the
// one before.
func (w *watch) hear(lastSeen, received int64) {
	gap := received - lastSeen
	if lastSeen == 0 || gap < 0 {
		return
	}
	if w.heard() >= silentHeard {
		gap = min(gap, gapClip*w.gap())
	}
	w.learn(max(gap, w.gap()-w.gap()/gapDecay), min(w.heard()+1, silentHeard))
}

// silentAt is when the device counts as silent, 0 for never. since is when the leader began to
// listen; the time before does not count.
func (w *watch) silentAt(lastSeen, since int64) int64 {
	if w.heard() < silentHeard || w.silent != 0 {
		return 0
	}
	return max(lastSeen, since) + max(silentFactor*w.gap(), silentLeast)
}

// Heard ends a silence and learns the reporting rate from a message, but not from a late one: an
// import of last year's readings says nothing about when the next message is due. lastSeen is the
// receipt of the message before.
func (s *State) Heard(at device.At, dev uint32, lastSeen, received int64, late bool) {
	if len(s.parts) > 0 {
		s.calm(at, received)
	}
	w := s.watches.At(dev)
	w.rhythm &^= relayedBit
	if w.imported() { // lastSeen is the time of the import, so there is no gap to learn
		w.rhythm &^= importedBit
	} else if !late {
		if !replaysWithoutBatchGaps(at.Level) && w.gap() == 0 && lastSeen != 0 && received > lastSeen {
			// All before came in one batch, and no multiple of its gaps would ever be more than 0.
			w.learn(received-lastSeen, w.heard())
		}
		w.hear(lastSeen, received)
	}
	if w.silent == 0 {
		return
	}
	if a := s.alerts.at(w.silent); a != nil {
		s.explainEnd(a, anomaly.EndRecovered)
		a.Closed = max(received, a.Opened)
		s.changed(at, a, anomaly.Closed)
	}
	w.silent = 0
}

// applySilence opens an anomaly for every device that should have reported. The
// leader proposes the entry only when there is one.
func (s *State) applySilence(at device.At, since int64) {
	opened, now := 0, at.Now
	for dev := range s.devices.Devices.Len() {
		d, w := s.devices.Devices.Peek(dev), s.watches.Peek(dev)
		due := s.silentAt(w, d.LastSeen, since)
		if due == 0 || now < due || now < w.until || s.Muted(d.ID) || s.excused(dev, now) {
			continue
		}
		if opened++; opened > silentMax {
			return
		}
		limit := float64(w.silentAt(0, 0)) / 1e6
		if !replaysWithoutDeclaredSilence(s.level) {
			limit = max(limit, float64(s.declaredSilence(dev))/1e6)
		}
		seq := s.openNumbered(telemetry.Anomaly{
			ID: fmt.Sprintf("%d-%d-s%d", s.shard, at.Index, dev), Device: d.ID, Opened: now, Severity: silentGrade, Cause: anomaly.CauseMissing.String(),
			Value: float64(now-d.LastSeen) / 1e6, Expected: float64(w.gap()) / 1e6, High: limit,
		}, false)
		s.watches.At(dev).silent = seq
		s.changed(at, s.alerts.at(seq), anomaly.Opened)
	}
}

// silentDue reports whether some device is silent for too long at now; since is when the leader
// began to listen.
func (s *State) silentDue(now, since int64) bool {
	for dev := range s.devices.Devices.Len() {
		d, w := s.devices.Devices.Peek(dev), s.watches.Peek(dev)
		if at := s.silentAt(w, d.LastSeen, since); at != 0 && now >= at && now >= w.until && !s.Muted(d.ID) && !s.excused(dev, now) {
			return true
		}
		if now >= s.listening.checked+listeningEvery && s.reportsRarely(w) {
			return true
		}
	}
	return false
}

// Begin takes up a message, whose new readings Add scores and Finish sums up.
func (s *State) Begin() {
	s.row.Reset()
	s.members, s.late = s.members[:0], s.late[:0]
}

// Add scores a reading of a series, whose latest value in the registry the caller moves afterwards. first says that it is the first one
// of its series in the message.
func (s *State) Add(n uint32, time int64, x float64) (v *anomaly.Verdict, first bool) {
	series := s.devices.Series.Peek(n)
	newest := anomaly.Newest{Time: series.Time, Value: series.Value}
	if s.replaysEarlierDetectors() {
		v = s.earlierAdd(n, newest, time, x)
	} else {
		// Copying the result of State.sensor would stall the CPU.
		v = s.detector.AddSeries(&s.row, anomaly.Sensor{
			ID:         n,
			Series:     s.series.current.At(n),
			Trend:      s.trends.series.At(n),
			MinChange:  s.minChange(n),
			Candidates: &s.candidates.Candidates,
			Departures: s.grading.departures,
		}, newest, time, x)
	}
	if s.row.Len() == len(s.members) {
		s.late = append(s.late, Late{series: n, value: x})
		return v, false
	}
	s.members = append(s.members, n)
	if b, out := s.outside(series, x); out {
		s.row.Exceed(s.row.Len()-1, b.min, b.max)
	}
	return v, true
}

// SetSensors tells the detectors of a device how many sensors it has. They share one budget of false
// alarms, so all of them have to learn of a new sensor at the same place in the log.
func (s *State) SetSensors(dev uint32) {
	sensors := 0
	for n := range s.devices.EachSeries(dev) {
		if !s.devices.Series.Peek(n).Derived() {
			sensors++
		}
	}
	for n := range s.devices.EachSeries(dev) {
		if s.replaysEarlierDetectors() {
			s.series.at(n).SetSensors(sensors)
		} else {
			s.series.current.At(n).SetSensors(sensors)
		}
	}
}

// Finish opens, updates or closes the device's anomaly with the readings of the message at a position
// in the block. However many sensors take part, it is one. If the message had one series, alone is
// true, and score that of its reading: the sensor's own alert may have raised it.
func (s *State) Finish(at device.At, pos int, dev uint32, e *block.Entry) (score float32, alone bool) {
	if s.row.Len() == 0 {
		return 0, false
	}
	if e.Quiet || s.replaysEarlierDetectors() || !s.detector.FinishIdle(s.incidents.At(dev), &s.row, e.Time) {
		s.verdict(at, pos, dev, e)
	}
	if s.row.Len() > 1 {
		return 0, false
	}
	return s.row.Verdict(0).Score, true
}

func (s *State) verdict(at device.At, pos int, dev uint32, e *block.Entry) {
	if s.replaysWithoutFaultKeys() {
		s.earlierVerdict(at, pos, dev, e)
		return
	}
	s.trackFaults(at, pos, dev, e)
}

// audienceOf is who hears of an update by a message.
func audienceOf(e *block.Entry) Audience {
	if e.Quiet {
		return Streams
	}
	return everybody
}

// suppressed reports whether a device raises nothing at a time of receipt.
func (s *State) suppressed(dev uint32, received int64) bool {
	return received < s.watches.Peek(dev).until || s.Muted(s.devices.Devices.Peek(dev).ID)
}

// closeAt ends an anomaly, if it is listed, at a time of its device.
func (s *State) closeAt(at device.At, seq uint64, time int64) {
	if a := s.alerts.at(seq); a != nil && (a.Closed == 0 || s.replaysWithoutTrends()) {
		a.Closed = max(time, a.Opened)
		s.changed(at, a, anomaly.Closed)
	}
}

// describeIncident writes what the message says of its most surprising sensor,
// and each sensor's share.
func (s *State) describeIncident(a *telemetry.Anomaly, v *anomaly.DeviceVerdict) {
	shares := SharesOf(&s.row, func(i int) string { return s.sensorName(s.members[i]) })
	if !s.replaysWithoutTrends() {
		Describe(a, v, s.row.Evidence(), s.sensorName(s.row.Evidence().Sensor), shares)
		return
	}
	a.Severity, a.Cause, a.Shares = max(a.Severity, 100*float64(v.Score)), v.Cause.String(), shares
	if v.Top >= 0 {
		r, top := s.devices.Series.Peek(s.members[v.Top]), s.row.Verdict(v.Top)
		a.Sensor, a.Value, a.Expected, a.Low, a.High = s.devices.Name(r.Sensor), r.Value, top.Expected, top.Low, top.High
	}
}

func (s *State) sensorName(series uint32) string {
	return s.devices.Name(s.devices.Series.Peek(series).Sensor)
}

// Describe writes into an anomaly why a message has opened or changed it.
func Describe(a *telemetry.Anomaly, v *anomaly.DeviceVerdict, e *anomaly.Evidence, sensor, shares string) {
	a.Severity, a.Cause, a.Sensor = max(a.Severity, 100*float64(v.Score)), v.Cause.String(), sensor
	a.Value, a.Expected, a.Low, a.High = e.Value, e.Expected, e.Low, e.High
	a.Describe(shares, e.String())
}

// SharesOf is "temperature 0.62, pressure 0.38", the largest first; "" for one
// sensor. name is that of the i-th sensor of the row.
func SharesOf(row *anomaly.Row, name func(i int) string) string {
	if row.Len() < 2 {
		return ""
	}
	used := make([]bool, row.Len())
	var b strings.Builder
	for range min(row.Len(), sharesShown) {
		best, most := -1, 0.005
		for i := range used {
			if s := row.Share(i); !used[i] && s > most {
				best, most = i, s
			}
		}
		if best < 0 {
			break
		}
		used[best] = true
		if b.Len() > 0 {
			b.WriteString(", ")
		}
		b.WriteString(name(best))
		b.WriteByte(' ')
		b.WriteString(strconv.FormatFloat(most, 'f', 2, 64))
	}
	return b.String()
}

// applyNormal closes an anomaly. If its fault lasts, the device's detectors accept that as the new normal; otherwise they take
// its pattern as less surprising.
func (s *State) applyNormal(at device.At, id string) error {
	a := s.alerts.find(id)
	if a == nil {
		return fmt.Errorf("anomaly %q: %w", id, device.ErrNotFound)
	}
	s.markNormal(at, a)
	return nil
}

func (s *State) markNormal(at device.At, a *alert) {
	if a.Normal {
		return
	}
	if a.section != numbered {
		s.normalNamed(at, a)
		return
	}
	a.Normal = true
	s.explainEnd(a, anomaly.EndAccepted)
	ends := at.Now // of a group, whose name is no device
	dev, ok := s.devices.Find(a.Device)
	if ok {
		ends = s.devices.Devices.Peek(dev).LastSeen
		if !s.accept(dev, a.number) {
			s.excuse(dev, &a.Anomaly)
		}
	}
	t := anomaly.Updated
	if a.Closed == 0 {
		a.Closed, t = max(a.Opened, ends), anomaly.Closed
		if ok {
			s.watches.At(dev).forget(a.number)
		}
	}
	seq := a.number
	if i := slices.IndexFunc(s.parts, func(p part) bool { return p.alert == seq }); i >= 0 {
		s.changedPart(at, &s.parts[i], t)
	} else {
		s.changed(at, a, t)
	}
}

// forget lets go of an anomaly that an operator has closed.
func (w *watch) forget(seq uint64) {
	if w.alert == seq {
		w.alert = 0
	}
	if w.silent == seq {
		w.silent = 0
		w.learn(2*w.gap(), w.heard()) // silences of this length are usual here
	}
}

// excuse tells the detectors: that of the sensor named, or of the device.
func (s *State) excuse(dev uint32, a *telemetry.Anomaly) {
	if RuleOf(a) != "" {
		return // no detector has raised it
	}
	cause := anomaly.CauseOf(a.Cause)
	if s.replaysEarlierDetectors() {
		s.earlierExcuse(dev, a.Sensor, cause)
		return
	}
	for n := range s.devices.EachSeries(dev) {
		if s.sensorName(n) == a.Sensor {
			s.detector.Expect(s.sensor(n), cause, a.Value-a.Expected)
		}
	}
}

func (w *watch) append(b []byte) []byte {
	b = wire.AppendUint(b, w.alert)
	b = wire.AppendUint(b, w.silent)
	b = wire.AppendInt(b, w.gap())
	heard := uint64(w.heard())
	if w.imported() {
		heard |= importedEncoded
	}
	if w.rhythm&relayedBit != 0 {
		heard |= relayedEncoded
	}
	b = wire.AppendUint(b, heard)
	return wire.AppendInt(b, w.until)
}

func (w *watch) decode(r *wire.Reader) error {
	w.alert, w.silent = r.Uint(), r.Uint()
	gap, heard := r.Int(), r.Uint()
	w.until, w.rhythm = r.Int(), 0
	if heard&importedEncoded != 0 {
		w.rhythm, heard = importedBit, heard&^importedEncoded
	}
	if heard&relayedEncoded != 0 {
		w.rhythm |= relayedBit
		heard &^= relayedEncoded
	}
	if r.Err() != nil || heard > silentHeard || gap < 0 {
		return fmt.Errorf("watch: %w", wire.ErrShort)
	}
	w.learn(gap, int64(heard))
	return nil
}
