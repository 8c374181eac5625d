package alertlog

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/device/anomalies"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// Kind is the number of the component.
const Kind device.Kind = 29

// ReceiversSettings is the kind of the cluster settings that define the receivers.
const ReceiversSettings = "receivers"

// ClosedMax bounds the closed alerts that wait for a receiver, to about 3 MB per shard.
const ClosedMax = 10_000

// Alert is an anomaly with the facts that must not change while receivers track it.
type Alert struct {
	telemetry.Anomaly
	FirstCause, FirstSensor string // when it opened
	Groups                  string // of its device when it opened, see telemetry.Items
	Raised, Ended           int64  // by the clock of the shard; Ended is 0 while it is open
}

// Mark is the last notification of an alert that a receiver has accepted.
type Mark struct {
	Severity float64
	Time     int64 // by the clock of the sender
	Done     bool  // the alert has closed, and nothing remains to be sent
}

type entry struct {
	Alert
	marks []receiverMark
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
	return &entry{e.Alert, append(marks, receiverMark{receiver, m})}
}

// Anomalies is implemented by *anomalies.State.
type Anomalies interface {
	Announced(yield func(*telemetry.Anomaly) bool)
	Evicting() bool
}

// Log is the component.
type Log struct {
	anomalies Anomalies
	groups    func(device string) string

	receivers []string // sorted
	entries   []*entry // sorted by ID
	closed    int      // of entries
	dropped   uint64
	changed   uint64 // index of the last change of an alert; not in snapshots
}

// New returns an empty log. groups returns the attribute telemetry.FleetGroup of a device.
func New(a Anomalies, groups func(device string) string) *Log {
	return &Log{anomalies: a, groups: groups}
}

func (l *Log) find(id string) (int, bool) {
	return slices.BinarySearchFunc(l.entries, id, func(e *entry, id string) int { return strings.Compare(e.ID, id) })
}

// Observe is the Observer of the shard's anomalies.
func (l *Log) Observe(at device.At, a *telemetry.Anomaly, t anomaly.Transition) {
	if len(l.receivers) == 0 {
		return
	}
	switch i, known := l.find(a.ID); {
	case known && l.entries[i].Ended == 0:
		e := *l.entries[i]
		e.Anomaly = *a
		if l.entries[i] = &e; a.Closed != 0 {
			l.end(at, i)
			l.trim()
		}
	case !known && t == anomaly.Opened:
		alert := Alert{Anomaly: *a, FirstCause: a.Cause, FirstSensor: a.Sensor, Groups: l.groups(a.Device), Raised: at.Now}
		l.entries = slices.Insert(l.entries, i, &entry{Alert: alert})
	default:
		return
	}
	l.changed = at.Index
}

// end closes an open alert.
func (l *Log) end(at device.At, i int) {
	e := *l.entries[i]
	e.Ended, e.Closed = max(at.Now, e.Raised, 1), cmp.Or(e.Closed, max(at.Now, e.Opened))
	l.entries[i], l.changed = &e, at.Index
	l.closed++
}

// trim drops the oldest tenth of the closed alerts if there are too many.
func (l *Log) trim() {
	if l.closed <= ClosedMax {
		return
	}
	closed := slices.DeleteFunc(slices.Clone(l.entries), func(e *entry) bool { return e.Ended == 0 })
	slices.SortStableFunc(closed, func(a, b *entry) int { return cmp.Compare(a.Ended, b.Ended) })
	oldest := map[*entry]bool{}
	for _, e := range closed[:len(closed)-ClosedMax*9/10] {
		oldest[e] = true
	}
	l.dropped += uint64(len(oldest))
	l.removeClosed(func(e *entry) bool { return oldest[e] })
}

func (l *Log) removeClosed(remove func(*entry) bool) {
	before := len(l.entries)
	l.entries = slices.DeleteFunc(l.entries, func(e *entry) bool { return e.Ended != 0 && remove(e) })
	l.closed -= before - len(l.entries)
}

func (l *Log) finished(e *entry) bool {
	return !slices.ContainsFunc(l.receivers, func(name string) bool { m, _ := e.mark(name); return !m.Done })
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
func Record(receiver string, now int64, items []Item) []byte {
	b := wire.AppendString(append(device.Request(Kind, feature.Analytics), opRecord), receiver)
	b = wire.AppendUint(b, uint64(len(items)))
	for i := range items {
		b = appendMark(wire.AppendString(b, items[i].ID), Mark{items[i].Severity, now, items[i].Ended != 0})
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
	old := l.receivers
	slices.Sort(names)
	l.receivers, l.changed = slices.Compact(names), at.Index
	if len(names) == 0 {
		l.entries, l.closed, l.dropped = nil, 0, 0
		return
	}
	for i, e := range l.entries {
		next := &entry{Alert: e.Alert}
		for _, name := range l.receivers {
			if m, ok := e.mark(name); ok {
				next.marks = append(next.marks, receiverMark{name, m})
			} else if e.Ended != 0 && !slices.Contains(old, name) {
				next.marks = append(next.marks, receiverMark{name, Mark{Done: true}})
			}
		}
		l.entries[i] = next
	}
	l.removeClosed(l.finished)
	for a := range l.anomalies.Announced {
		l.Observe(at, a, anomaly.Opened)
	}
}

// record gives the same result in any order of the marks.
func (l *Log) record(at device.At, receiver string, marks map[string]Mark) {
	for id, m := range marks {
		if i, ok := l.find(id); ok {
			if old, _ := l.entries[i].mark(receiver); !old.Done {
				l.entries[i] = l.entries[i].with(receiver, m)
			}
		}
	}
	l.removeClosed(l.finished)
	if l.anomalies.Evicting() {
		l.endEvicted(at)
	}
}

// endEvicted closes alerts whose anomalies have left the list, because no event ever will.
func (l *Log) endEvicted(at device.At) {
	listed := map[string]bool{}
	for a := range l.anomalies.Announced {
		if !anomalies.IsRuleAlert(a) { // which are many, and never evicted
			listed[a.ID] = true
		}
	}
	for i, e := range l.entries {
		if e.Ended == 0 && !listed[e.ID] && !anomalies.IsRuleAlert(&e.Anomaly) {
			l.end(at, i)
		}
	}
	l.trim()
}

// Forget implements device.Forgetter. The alerts of a deleted device close. If its data is deleted too, they remain only
// for receivers that were notified, and without readings.
func (l *Log) Forget(at device.At, id string, data bool) {
	for i, e := range l.entries {
		if e.Device != id {
			continue
		}
		if data {
			blank, nan := *e, math.NaN()
			blank.Value, blank.Expected, blank.Low, blank.High, blank.Shares = nan, nan, nan, nan, ""
			blank.Detail, blank.Attributes = "", ""
			l.entries[i] = &blank
			for _, name := range l.receivers {
				if _, notified := e.mark(name); !notified {
					l.entries[i] = l.entries[i].with(name, Mark{Done: true})
				}
			}
		}
		if e.Ended == 0 {
			l.end(at, i)
		}
	}
	l.removeClosed(func(e *entry) bool { return e.Device == id && l.finished(e) })
	l.trim()
}

// Due implements device.Component.
func (l *Log) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (l *Log) Tick(device.At, int64) {}

// Take implements device.Taker. Alerts follow their devices.
func (l *Log) Take(from device.Component, m *device.Move) {
	other := from.(*Log)
	if m.Own {
		l.dropped = other.dropped
	}
	if m.Own || m.Common && len(l.receivers) == 0 {
		l.receivers = other.receivers
	}
	for _, e := range other.entries {
		if i, known := l.find(e.ID); m.Has(e.Device) && !known {
			if l.entries = slices.Insert(l.entries, i, e); e.Ended != 0 {
				l.closed++
			}
		}
	}
	l.changed = m.Index
}
