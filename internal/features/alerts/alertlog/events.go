package alertlog

import (
	"slices"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// Webhook is the receiver for alerts.webhook of the node configuration; users cannot choose this name. It gets every event
// of an alert in order, while other receivers get the latest state. Routes, silences and acknowledgements do not apply.
const Webhook = "config/alerts.webhook"

// eventsMax bounds the waiting events of an alert. Beyond it, a new event supersedes the last update.
const eventsMax = 32

// Event is a change of an alert.
type Event struct {
	Number     int64  // ascends within an alert, also across a resize
	Time       int64  // by the clock of the shard
	Index      uint64 // of the log entry
	Transition anomaly.Transition
	Anomaly    telemetry.Anomaly
}

// takeEvents empties the outbox of the anomalies if Webhook is a receiver. The first call therefore takes over the events
// that were not delivered at an earlier feature level.
func (l *Log) takeEvents(at device.At) {
	if !slices.Contains(l.receivers, Webhook) {
		return
	}
	for _, event := range l.anomalies.TakeOutbox() {
		e := l.entryForEvent(at, &event.Anomaly)
		number := int64(at.Serial() << 16) // leaves room for the events of one log entry
		if n := len(e.Events); n > 0 {
			number = max(number, e.Events[n-1].Number+1)
			if n >= eventsMax && e.Events[n-1].Transition == anomaly.Updated {
				e.Events = e.Events[:n-1]
			}
		}
		e.Events = append(slices.Clip(e.Events), Event{number, at.Now, event.Index, event.Transition, event.Anomaly})
		l.put(e)
		l.changed = at.Index
	}
}

// entryForEvent returns a copy of an alert's entry, or a new entry that concerns no other receiver.
func (l *Log) entryForEvent(at device.At, a *telemetry.Anomaly) *entry {
	if e, ok := l.find(a.ID); ok {
		return new(*e)
	}
	e := &entry{Alert: Alert{Anomaly: *a, Raised: at.Now}}
	e.end(at)
	for _, name := range l.receivers {
		e.marks = append(e.marks, receiverMark{name, Mark{Done: true}})
	}
	return e
}

func (e *entry) withEventsAfter(number int64) *entry {
	next := *e
	next.Events = nil
	if i := slices.IndexFunc(e.Events, func(event Event) bool { return event.Number > number }); i >= 0 {
		next.Events = e.Events[i:]
	}
	return &next
}
