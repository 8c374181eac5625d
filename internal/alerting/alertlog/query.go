package alertlog

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// ItemsMax bounds a [Result], to about 250 KB.
const ItemsMax = 1000

// Status is the response, in JSON, to an empty query.
type Status struct {
	Receivers []string
	Changed   uint64 // differs after an alert has changed
	Dropped   uint64 // closed alerts that exceeded ClosedMax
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
}

// Result is the response to a [Query].
type Result struct {
	Items   []Item // new and changed alerts come before repeats
	Waiting int    // alerts to send, including those beyond ItemsMax
}

// decide returns the action for an alert, and whether that only repeats a notification.
func (q *Query) decide(e *entry) (_ Action, repeat bool) {
	last, notified := e.mark(q.Receiver)
	switch {
	case last.Done:
		return none, false
	case e.Ended != 0 && !notified && !q.wants(&e.Alert):
		return Skip, false
	case e.Ended != 0 && e.Ended < q.Expired:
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
		route.Devices, route.Groups = nil, nil
	}
	return a.AckedBy == "" && route.Matches(a) && !slices.ContainsFunc(q.Silences, func(m Matcher) bool { return m.Matches(a) })
}

// Query implements device.Component.
func (l *Log) Query(lock sync.Locker, request []byte) ([]byte, error) {
	if len(request) == 0 {
		lock.Lock()
		status := Status{l.receivers, l.changed, l.dropped}
		lock.Unlock()
		return json.Marshal(status)
	}
	var q Query
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, fmt.Errorf("decode alert log query: %w", err)
	}
	var entries []*entry
	lock.Lock()
	if slices.Contains(l.receivers, q.Receiver) { // otherwise nothing could be recorded
		entries = slices.Clone(l.entries)
	}
	lock.Unlock()
	return q.run(entries), nil
}

func (q *Query) run(entries []*entry) []byte {
	type due struct {
		*entry
		action Action
	}
	var unsent, news, repeats []due // items that need no delivery come first, or a failing receiver would keep them
	for _, e := range entries {
		switch action, repeat := q.decide(e); {
		case repeat:
			repeats = append(repeats, due{e, action})
		case action == Send:
			news = append(news, due{e, action})
		case action != none:
			unsent = append(unsent, due{e, action})
		}
	}
	all := slices.Concat(unsent, news, repeats)
	all = all[:min(len(all), ItemsMax)]
	b := wire.AppendUint(wire.AppendUint(nil, uint64(len(news)+len(repeats))), uint64(len(all)))
	for _, d := range all {
		last, notified := d.mark(q.Receiver)
		b = appendMark(wire.AppendBool(append(appendAlert(b, &d.Alert), byte(d.action)), notified), last)
	}
	return b
}

// ReadResult decodes the response to a [Query].
func ReadResult(response []byte) (Result, error) {
	r := wire.NewReader(response)
	out := Result{Waiting: int(r.Uint())}
	for range r.Count(60) {
		out.Items = append(out.Items, Item{readAlert(r), Action(r.Byte()), r.Bool(), readMark(r)})
	}
	if r.Err() != nil {
		return Result{}, fmt.Errorf("decode due alerts: %w", r.Err())
	}
	return out, nil
}
