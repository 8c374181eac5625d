package anomalies

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

const (
	backlogFrom     = 10 * 1_000_000     // us before the newest reading at which a backlog begins; less is reordering on the way
	backlogIdle     = 5 * 60 * 1_000_000 // us without a late reading after which it ends or pauses
	sameFaultWithin = 3600 * 1_000_000   // us between two alerts of a device
	// BacklogSeriesMax bounds the series of a shard that have a backlog at once, to about 32 MB at worst.
	BacklogSeriesMax = 32_768
)

// Late is a reading that is older than the newest one of its series.
type Late struct {
	Score  float32
	Warmup bool

	series uint32
	value  float64
}

// backlog scores the late readings of a device with a fork of its detectors. It refers to nothing by the numbers of the registry.
type backlog struct {
	device  string
	sensors []string // by their numbers in monitor
	monitor *anomaly.Monitor
	heard   int64     // receipt of its latest message
	time    int64     // and the time of that
	open    [2]uint64 // sequence numbers of the latest and the earlier anomaly, 0 for none
	shared  bool      // a view may hold it, so it is copied before a change
}

func byDevice(a, b *backlog) int { return strings.Compare(a.device, b.device) }

// backlogs are those of a shard.
type backlogs struct {
	of      map[string]*backlog
	series  int
	message []anomaly.Reading // scratch
}

func (l *backlogs) put(b *backlog) {
	if l.of == nil {
		l.of = map[string]*backlog{}
	}
	l.remove(b.device)
	l.of[b.device] = b
	l.series += len(b.sensors)
}

func (l *backlogs) remove(id string) {
	if b := l.of[id]; b != nil {
		l.series -= len(b.sensors)
		delete(l.of, id)
	}
}

// change returns a backlog to be changed, nil if the device has none.
func (l *backlogs) change(id string) *backlog {
	b := l.of[id]
	if b != nil && b.shared {
		b = b.clone()
		l.of[id] = b
	}
	return b
}

func (b *backlog) clone() *backlog {
	return &backlog{device: b.device, sensors: slices.Clone(b.sensors), monitor: b.monitor.Clone(), heard: b.heard, time: b.time, open: b.open}
}

// Backlog scores the readings of the message that Add has found to be late, and raises past anomalies. It returns them in the
// order of Add, or nil if they are no backlog. again says that the message may be a repeat.
func (s *State) Backlog(at device.At, pos int, dev uint32, e *block.Entry, again bool) []Late {
	if s.replaysWithoutTrends() {
		return nil
	}
	b := s.backlogFor(at, dev, e, again)
	if b == nil {
		return nil
	}
	b.heard, b.time = max(b.heard, e.Received), e.Time
	v := s.stepBacklog(b, e.Time)
	if !s.replaysWithoutFaultKeys() {
		s.trackPast(&message{Entry: e, at: at, pos: pos, dev: dev}, b)
		return s.late
	}
	if v.End != anomaly.EndUnknown {
		s.explainEnd(s.alerts.at(b.open[0]), v.End)
	}
	if v.Earlier != anomaly.None {
		s.explainEnd(s.alerts.at(b.open[1]), v.EarlierEnd)
		s.closePast(at, b, 1)
	}
	if v.Earlier == anomaly.Opened {
		b.open = [2]uint64{0, b.open[0]}
	}
	if v.Alert == anomaly.Opened {
		s.closePast(at, b, 0)
	}
	switch a := s.alerts.at(b.open[0]); {
	case v.Alert == anomaly.Opened && !e.Monitored && !s.suppressed(dev, e.Received) && !s.covered(b):
		b.open[0] = s.openNumbered(telemetry.Anomaly{ID: fmt.Sprintf("%d-%d-p%d", s.shard, at.Index, pos), Device: b.device, Opened: e.Time}, e.Quiet)
		a = s.alerts.at(b.open[0])
		s.describePast(a, b, &v)
		s.changed(at, a, anomaly.Opened)
	case v.Alert == anomaly.Updated && a != nil && a.Closed == 0:
		s.describePast(a, b, &v)
		s.changedFor(at, a, anomaly.Updated, audienceOf(e))
	case v.Alert == anomaly.Updated && a != nil && s.extensible(a):
		s.describePast(a, b, &v)
		s.changedFor(at, a, anomaly.Updated, Streams)
	case v.Alert == anomaly.Closed:
		s.closePast(at, b, 0)
		b.open = [2]uint64{b.open[1], 0}
	}
	return s.late
}

// backlogFor returns the backlog that a late message continues or begins, or nil.
func (s *State) backlogFor(at device.At, dev uint32, e *block.Entry, again bool) *backlog {
	b := s.backlogs.change(s.devices.Devices.Peek(dev).ID)
	reordered := s.devices.Series.Peek(s.late[0].series).Time-e.Time < backlogFrom
	reimported := e.Quiet && again // a file that is imported again must not raise its anomalies again
	switch {
	case b != nil && (replaysWithoutPausedBacklogs(s.level) || b.continuesWith(e, reordered, reimported)):
		return b
	case reordered || reimported:
		return nil
	case b != nil:
		s.endBacklog(at, b.device)
	}
	if s.backlogs.series+int(s.devices.Sensors(dev)) > BacklogSeriesMax {
		return nil
	}
	return s.fork(dev)
}

func (s *State) fork(dev uint32) *backlog {
	b := &backlog{device: s.devices.Devices.Peek(dev).ID}
	sensors := s.sensorsOf(dev).AppendSensors(nil)
	newest := make([]anomaly.Newest, len(sensors))
	for i, x := range sensors {
		series := s.devices.Series.Peek(x.ID)
		newest[i] = anomaly.Newest{Time: series.Time, Value: series.Value}
		b.sensors = append(b.sensors, s.devices.Name(series.Sensor))
	}
	if s.replaysEarlierDetectors() {
		b.monitor = anomaly.Fork(s.joints.Peek(dev), s.trends.devices.Peek(dev), sensors, newest)
	} else {
		b.monitor = anomaly.ForkSeries(s.incidents.Peek(dev), sensors, newest)
	}
	s.backlogs.put(b)
	return b
}

// stepBacklog scores the late readings of a message. The row is free, because Finish is done with it.
func (s *State) stepBacklog(b *backlog, time int64) anomaly.DeviceVerdict {
	message, next := s.backlogs.message[:0], 0
	for _, x := range s.late {
		name := s.sensorName(x.series)
		if next >= len(b.sensors) || b.sensors[next] != name { // most messages have the order of the device
			if next = slices.Index(b.sensors, name); next < 0 {
				next, b.sensors = len(b.sensors), append(b.sensors, name)
				s.backlogs.series++
			}
		}
		message = append(message, anomaly.Reading{Sensor: uint32(next), Value: x.value})
		next++
	}
	s.backlogs.message = message
	b.monitor.Begin(&s.row, message)
	b.monitor.Rewind(time, message)
	for i, name := range b.sensors {
		b.monitor.SetMinChange(uint32(i), s.sensorSettings[name].MinChange)
	}
	for i, x := range message {
		b.monitor.SetMinChange(x.Sensor, s.minChange(s.late[i].series))
		v := b.monitor.Add(s.detector, &s.row, time, x)
		s.late[i].Score, s.late[i].Warmup = v.Score, v.Warmup
		if limit, out := s.outside(s.devices.Series.Peek(s.late[i].series), x.Value); out {
			s.row.Exceed(s.row.Len()-1, limit.min, limit.max)
		}
	}
	v := b.monitor.Finish(s.detector, &s.row, time)
	if s.row.Len() == 1 && len(s.late) == 1 { // its own alert may have raised the score
		s.late[0].Score = s.row.Verdict(0).Score
	}
	return v
}

func (s *State) describePast(a *alert, b *backlog, v *anomaly.DeviceVerdict) {
	shares := SharesOf(&s.row, func(i int) string { return b.sensors[s.backlogs.message[i].Sensor] })
	Describe(&a.Anomaly, v, s.row.Evidence(), b.sensors[s.row.Evidence().Sensor], shares)
}

// covered reports whether the alert that a backlog has just opened already has an anomaly.
func (s *State) covered(b *backlog) bool {
	sensor := b.sensors[s.row.Evidence().Sensor]
	for _, a := range s.alerts.devices[b.device] {
		if a.section != numbered || a.Opened > b.time || a.Sensor == "" {
			continue
		}
		covers := sameFault(&a.Anomaly, sensor, b.time)
		if replaysWithoutPausedBacklogs(s.level) {
			covers = b.time <= a.Closed
		}
		if covers {
			return true
		}
	}
	return false
}

// sameFault reports whether an anomaly includes a later alert of its device. A spike just before an outage stays open throughout,
// for lack of readings, and must not hide the faults in the backlog.
func sameFault(a *telemetry.Anomaly, sensor string, time int64) bool {
	if a.Closed != 0 && a.Closed < time || RuleOf(a) != "" {
		return false
	}
	return time-a.Opened <= sameFaultWithin || a.Sensor == sensor && (a.Past() || a.Cause != anomaly.CauseSpike.String())
}

func (l *backlogs) putBack(latest int64) {
	for id, b := range l.of {
		if b.heard > latest {
			l.change(id).heard = latest
		}
	}
}

func (l *backlogs) take(from *backlogs, m *device.Move) {
	for id, b := range from.of {
		if m.Has(id) {
			b = b.clone()
			b.open = [2]uint64{m.Anomaly(b.open[0]), m.Anomaly(b.open[1])}
			l.put(b)
		}
	}
}

// view returns all of them as they are now, in any order.
func (l *backlogs) view() []*backlog {
	for _, b := range l.of {
		b.shared = true
	}
	return slices.Collect(maps.Values(l.of))
}

func (b *backlog) append(out []byte) []byte {
	out = wire.AppendInt(wire.AppendInt(wire.AppendString(out, b.device), b.heard), b.time)
	out = wire.AppendUint(wire.AppendUint(wire.AppendUint(out, b.open[0]), b.open[1]), uint64(len(b.sensors)))
	for _, name := range b.sensors {
		out = wire.AppendString(out, name)
	}
	return anomaly.AppendMonitor(out, b.monitor)
}

func (l *backlogs) read(in *wire.Reader) error {
	b := &backlog{device: in.String(), heard: in.Int(), time: in.Int(), open: [2]uint64{in.Uint(), in.Uint()}, monitor: new(anomaly.Monitor)}
	for range in.Count(1) {
		b.sensors = append(b.sensors, in.String())
	}
	rest, err := anomaly.DecodeMonitor(in.Rest(), b.monitor, len(b.sensors))
	l.put(b)
	return skipTo(in, rest, err)
}
