package alertlog

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/google/btree"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// ItemsMax bounds a [Result], to about 250 KB.
const ItemsMax = 1000

// Status is the response, in JSON, to an empty query.
type Status struct {
	Receivers []string
	Changed   uint64 // differs after an alert has changed
	Epoch     uint64 `json:",omitempty"` // see Cursor
	Dropped   uint64 // closed alerts that exceeded a limit
	Loss      Loss   `json:",omitzero"`
	Outdated  bool   `json:",omitempty"` // at level 16, any Record request brings the alerts up to date
}

// Query asks for the notifications that are due for one receiver. It is sent as JSON; [ReadResult] decodes the response.
type Query struct {
	Receiver string
	Route    Matcher
	Silences []Matcher // those in effect
	Now      int64     // microseconds
	Repeat   int64     // microseconds after which an open alert is due again; 0 is never
	// KeepAlive says that the receiver expires alerts. Those it has are repeated even if acknowledged or silenced.
	KeepAlive bool
	// Expired is the time before which undelivered closed alerts are abandoned.
	Expired int64
	// Cursor continues after an earlier result. Senders of earlier releases omit it, and their shards ignore it.
	Cursor *Cursor `json:",omitempty"`
}

// Action says what to do with an alert.
type Action byte

// The actions. Every item must be recorded after its action, or it is due again.
const (
	none    Action = iota
	Send           // notify the receiver
	Skip           // the alert has closed and does not concern the receiver
	Abandon        // the alert has waited for too long
)

// Item is an alert that is due.
type Item struct {
	Alert
	Action   Action
	Notified bool // the receiver knows the alert
	Last     Mark // if Notified

	EventCount int // events that wait for Webhook; Events has only the first, and only for that receiver
}

// Cursor is a position in the changes of one replica. The zero value, and any cursor that is no longer valid, starts a scan
// of all alerts. Start a new scan when the route or the silences change, and to find repeats and expired alerts.
type Cursor struct {
	Epoch uint64
	Start uint64 // the last change before the scan began
	After uint64 // the last change that was read
}

// Result is the response to a [Query].
type Result struct {
	Items   []Item
	Settled []string // IDs of changed alerts that are not due
	Next    Cursor   // its Epoch differs from that of the query if a new scan has begun; zero from an earlier release
	More    bool     // further changes follow Next
	Waiting int      // only without a cursor: alerts to send, including those beyond ItemsMax
}

// decide returns the action for an alert, and whether that only repeats a notification.
func (q *Query) decide(e *entry) (_ Action, repeat bool) {
	last, notified := e.mark(q.Receiver)
	switch {
	case q.Receiver == Webhook && len(e.Events) > 0:
		return Send, false
	case q.Receiver == Webhook, last.Done:
		return none, false
	case e.Ended != 0 && !notified && !q.wants(&e.Alert):
		return Skip, false
	case e.Ended != 0 && max(e.Ended, e.Closed) < q.Expired: // either clock may be behind
		return Abandon, false
	case e.Ended != 0:
		return Send, false
	}
	news := !notified || anomaly.Grade(e.Severity) != anomaly.Grade(last.Severity)
	// The absolute difference, because the last sender's clock may have been ahead.
	repeat = !news && q.Repeat > 0 && max(q.Now-last.Time, last.Time-q.Now) >= q.Repeat
	if (news || repeat) && (notified && q.KeepAlive || q.wants(&e.Alert)) {
		return Send, repeat
	}
	return none, false
}

// wants applies acknowledgement, route and silences. An alert group stands for devices of any group, so a route by
// device or group must not lose it.
func (q *Query) wants(a *Alert) bool {
	route := q.Route
	if a.IsGroup() {
		route.Devices, route.Groups, route.Attributes = nil, nil, nil
	}
	return a.AckedBy == "" && route.Matches(a) && !slices.ContainsFunc(q.Silences, func(m Matcher) bool { return m.Matches(a) })
}

// Query implements device.Component.
func (l *Log) Query(lock sync.Locker, request []byte) ([]byte, error) {
	if len(request) == 0 {
		lock.Lock()
		status := Status{l.receivers, l.changed, l.epoch, l.dropped, l.loss, !l.upgraded}
		lock.Unlock()
		return json.Marshal(status)
	}
	var q Query
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, fmt.Errorf("decode alert log query: %w", err)
	}
	lock.Lock()
	changes, start := l.byChange.Clone(), Cursor{Epoch: l.epoch, Start: l.lastChange}
	all, registered := l.all(), slices.Contains(l.receivers, q.Receiver)
	lock.Unlock()
	switch {
	case !registered: // nothing could be recorded
		return q.run(nil), nil
	case q.Cursor == nil:
		return q.run(slices.Collect(all)), nil
	case q.Cursor.Epoch == start.Epoch:
		start = *q.Cursor
	}
	return q.scan(changes, start), nil
}

// scan encodes the alerts that have changed after a cursor.
func (q *Query) scan(changes *btree.BTreeG[*entry], next Cursor) []byte {
	var items, extensions []byte
	var settled []string
	count, more := 0, false
	changes.AscendGreaterOrEqual(&entry{change: next.After + 1}, func(e *entry) bool {
		if more = count == ItemsMax || len(settled) == 10*ItemsMax; more {
			return false
		}
		next.After = e.change
		if action, _ := q.decide(e); action != none {
			var events []Event
			if q.Receiver == Webhook {
				events = e.Events[:1]
			}
			items = q.appendItem(items, e, action)
			extensions = appendExtension(extensions, e.Labels, events)
			extensions = wire.AppendUint(extensions, uint64(len(e.Events)))
			count++
		} else if e.change > next.Start {
			settled = append(settled, e.ID)
		}
		return true
	})
	b := slices.Concat(wire.AppendUint([]byte{0}, uint64(count)), items, extensions)
	for _, n := range [...]uint64{next.Epoch, next.Start, next.After} {
		b = wire.AppendUint(b, n)
	}
	return appendStrings(wire.AppendBool(b, more), settled)
}

func (q *Query) appendItem(b []byte, e *entry, action Action) []byte {
	last, notified := e.mark(q.Receiver)
	return appendMark(wire.AppendBool(append(appendAlert(b, &e.Alert), byte(action)), notified), last)
}

// ReadResult decodes the response to a [Query].
func ReadResult(response []byte) (Result, error) {
	r := wire.NewReader(response)
	out := Result{Waiting: int(r.Uint())}
	for range r.Count(60) {
		out.Items = append(out.Items, Item{Alert: readAlert(r), Action: Action(r.Byte()), Notified: r.Bool(), Last: readMark(r)})
	}
	if r.Len() > 0 {
		for i := range out.Items {
			readExtension(r, &out.Items[i].Alert)
			out.Items[i].EventCount = int(r.Uint())
		}
		out.Next = Cursor{r.Uint(), r.Uint(), r.Uint()}
		out.More, out.Settled = r.Bool(), readStrings(r)
	}
	if r.Err() != nil {
		return Result{}, fmt.Errorf("decode due alerts: %w", r.Err())
	}
	return out, nil
}
