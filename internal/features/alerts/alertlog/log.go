package alertlog

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// Kind is the number of the component.
const Kind device.Kind = 29

// ReceiversSettings is the kind of the cluster settings that define the receivers.
const ReceiversSettings = "receivers"

// Alert is an anomaly with the facts that must not change while receivers track it.
type Alert struct {
	telemetry.Anomaly
	FirstCause, FirstSensor string // when it opened
	Groups                  string // of its device when it opened, see telemetry.Items
	Raised, Ended           int64  // by the clock of the shard; Ended is 0 while it is open

	// Labels are the attributes at the opening. They are empty if a receiver may know the alert without them.
	Labels telemetry.AlertAttributes
	// Events wait for the receiver [Webhook], oldest first.
	Events []Event
}

// Mark is the last notification of an alert that a receiver has accepted.
type Mark struct {
	Severity float64
	Time     int64 // by the clock of the sender
	Done     bool  // the alert has closed, and nothing remains to be sent
}

type entry struct {
	Alert
	marks  []receiverMark
	change uint64 // position in table.byChange; not replicated
}

type receiverMark struct {
	receiver string
	Mark
}

func (e *entry) mark(receiver string) (Mark, bool) {
	for _, m := range e.marks {
		if m.receiver == receiver {
			return m.Mark, true
		}
	}
	return Mark{}, false
}

func (e *entry) with(receiver string, m Mark) *entry {
	marks := slices.DeleteFunc(slices.Clone(e.marks), func(m receiverMark) bool { return m.receiver == receiver })
	return &entry{Alert: e.Alert, marks: append(marks, receiverMark{receiver, m})}
}

// Anomalies is implemented by *anomalies.State.
type Anomalies interface {
	Announced(yield func(*telemetry.Anomaly) bool)
	Evicting() bool
	TakeOutbox() []anomalies.Event
}

// Devices returns the attribute telemetry.FleetGroup of a device, and the time at which its last message was received.
type Devices func(id string) (groups string, received int64)

// Log is the component.
type Log struct {
	anomalies Anomalies
	devices   Devices

	table
	receivers []string // sorted
	dropped   uint64
	loss      Loss
	upgraded  bool   // see catchUp
	changed   uint64 // index of the last change of an alert; not in snapshots
}

// New returns an empty log.
func New(a Anomalies, devices Devices) *Log {
	return &Log{anomalies: a, devices: devices, table: newTable()}
}

// Observe is the Observer of the shard's anomalies.
func (l *Log) Observe(at device.At, a *telemetry.Anomaly, t anomaly.Transition) {
	if len(l.receivers) == 0 {
		return
	}
	if !replaysWithoutTypedAlerts(at.Level) {
		_, received := l.devices(a.Device)
		at.Now = max(at.Now, received) // telemetry does not advance the clock of the shard
	}
	l.update(at, a, t)
	l.takeEvents(at)
	l.trim(at, a.Device)
}

func (l *Log) update(at device.At, a *telemetry.Anomaly, t anomaly.Transition) {
	switch old, known := l.find(a.ID); {
	case known && old.Ended == 0:
		e := *old
		e.Anomaly = *a
		if a.Closed != 0 {
			e.end(at)
		}
		l.put(&e)
	case !known && t == anomaly.Opened:
		alert := Alert{Anomaly: *a, FirstCause: a.Cause, FirstSensor: a.Sensor, Raised: at.Now, Labels: a.Attributes}
		alert.Groups, _ = l.devices(a.Device)
		l.put(&entry{Alert: alert})
	default:
		return
	}
	l.changed = at.Index
}

// end closes an alert that is not in the table yet.
func (a *Alert) end(at device.At) {
	a.Ended = max(at.Now, a.Raised, 1)
	a.Closed = cmp.Or(a.Closed, max(at.Now, a.Opened))
}

// settle stores an entry, or removes it if it is finished.
func (l *Log) settle(e *entry) {
	if l.finished(e) {
		l.remove(e.ID)
	} else {
		l.put(e)
	}
}

func (l *Log) finished(e *entry) bool {
	return e.Ended != 0 && len(e.Events) == 0 && !slices.ContainsFunc(l.receivers, func(name string) bool {
		m, _ := e.mark(name)
		return !m.Done && name != Webhook
	})
}

const (
	opReceivers = 1
	opRecord    = 2
)

// SetReceivers is the request that replaces the names of the receivers. A new receiver gets the alerts that are open.
func SetReceivers(names []string) []byte {
	return appendStrings(append(device.Request(Kind, feature.Analytics), opReceivers), names)
}

// Record is the request that notes that a receiver has accepted some items of a [Result], or does not need them.
// For [Webhook] it covers the first event of each item.
func Record(receiver string, now int64, items []Item) []byte {
	b := wire.AppendString(append(device.Request(Kind, feature.Analytics), opRecord), receiver)
	b = wire.AppendUint(b, uint64(len(items)))
	for i := range items {
		m := Mark{items[i].Severity, now, items[i].Ended != 0}
		if receiver == Webhook {
			m = Mark{Time: items[i].Events[0].Number}
		}
		b = appendMark(wire.AppendString(b, items[i].ID), m)
	}
	return b
}

// Apply implements device.Component.
func (l *Log) Apply(at device.At, request []byte) ([]byte, error) {
	r := wire.NewReader(request)
	switch op := r.Byte(); op {
	case opReceivers:
		if names := readStrings(r); r.Err() == nil {
			l.setReceivers(at, names)
		}
	case opRecord:
		receiver, marks := r.String(), map[string]Mark{}
		for range r.Count(11) {
			id := r.String()
			marks[id] = readMark(r)
		}
		if r.Err() == nil && slices.Contains(l.receivers, receiver) {
			l.record(at, receiver, marks)
		}
	default:
		return nil, format.Unknown("alert log operation %d", op)
	}
	if r.Err() != nil {
		return nil, fmt.Errorf("decode alert log request: %w", r.Err())
	}
	return nil, nil
}

func (l *Log) setReceivers(at device.At, names []string) {
	if replaysWithoutTypedAlerts(at.Level) { // the sender repeats its request until the shard has reached the level
		names = slices.DeleteFunc(names, func(name string) bool { return name == Webhook })
	}
	if len(names) == 0 {
		l.table, l.receivers, l.changed = newTable(), nil, at.Index
		l.dropped, l.loss, l.upgraded = 0, Loss{}, false
		return
	}
	old := l.receivers
	slices.Sort(names)
	l.receivers, l.changed = slices.Compact(names), at.Index
	for e := range l.all() {
		next := &entry{Alert: e.Alert}
		if !slices.Contains(l.receivers, Webhook) {
			next.Events = nil
		}
		for _, name := range l.receivers {
			if m, ok := e.mark(name); ok {
				next.marks = append(next.marks, receiverMark{name, m})
			} else if e.Ended != 0 && !slices.Contains(old, name) {
				next.marks = append(next.marks, receiverMark{name, Mark{Done: true}})
			}
		}
		l.settle(next)
	}
	for a := range l.anomalies.Announced {
		l.update(at, a, anomaly.Opened)
	}
	l.takeEvents(at)
	l.invalidateCursors()
}

// record gives the same result in any order of the marks.
func (l *Log) record(at device.At, receiver string, marks map[string]Mark) {
	for id, m := range marks {
		e, ok := l.find(id)
		if !ok {
			continue
		}
		if receiver == Webhook {
			l.settle(e.withEventsAfter(m.Time))
		} else if old, _ := e.mark(receiver); !old.Done {
			l.settle(e.with(receiver, m))
		}
	}
	if !l.upgraded {
		l.catchUp(at)
	}
}

// Forget implements device.Forgetter. The alerts of a deleted device close. If its data is deleted too, they remain only
// for receivers that were notified, and without readings.
func (l *Log) Forget(at device.At, id string, data bool) {
	for _, old := range l.ofDevice(id) {
		e := new(*old)
		if data {
			e = l.withoutData(e)
			l.invalidateCursors()
		}
		if e.Ended == 0 {
			e.end(at)
		}
		l.settle(e)
		l.changed = at.Index
	}
	if data {
		l.loss.Devices = slices.DeleteFunc(slices.Clone(l.loss.Devices), func(d DeviceLoss) bool { return d.Device == id })
	}
	l.trim(at, id)
}

func (l *Log) withoutData(e *entry) *entry {
	nan := math.NaN()
	e.Value, e.Expected, e.Low, e.High = nan, nan, nan, nan
	e.Shares, e.Detail, e.Attributes, e.Events = "", "", "", nil
	for _, name := range l.receivers {
		if _, notified := e.mark(name); !notified {
			e = e.with(name, Mark{Done: true})
		}
	}
	return e
}

// Due implements device.Component.
func (l *Log) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (l *Log) Tick(device.At, int64) {}

// Take implements device.Taker. Alerts follow their devices.
func (l *Log) Take(from device.Component, m *device.Move) {
	other := from.(*Log)
	if m.Own {
		l.dropped, l.loss = other.dropped, other.loss
	}
	if m.Own || m.Common && len(l.receivers) == 0 {
		l.receivers = other.receivers
	}
	l.adopt(other, m.Has)
	l.changed, l.upgraded = m.Index, false
}

// adopt copies the unknown alerts of some devices.
func (l *Log) adopt(other *Log, has func(device string) bool) {
	other.byID.Ascend(func(e *entry) bool {
		if _, known := l.find(e.ID); has(e.Device) && !known {
			l.put(new(*e))
		}
		return true
	})
}
