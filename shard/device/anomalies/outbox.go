package anomalies

import (
	"slices"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// outbox holds the anomaly events that nobody has confirmed yet. It is part of
// the replicated state: whoever leads next tells them again, so that a node that
// dies with events in its hands loses none of them. Indexes ascend.
//
// Nothing is sent from it. It only keeps recent events until the shard learns of a webhook.
type outbox []Event

const (
	// outboxMax bounds the outbox; beyond it the oldest events are only in the
	// list. A receiver that is away that long has its dead letters.
	outboxMax = 1024
	// outboxKept is what stays when nobody confirms events at all: no webhook.
	outboxKept = outboxMax / 2
)

// enqueue leaves room for both events of every alert of a flood, so that a failover loses none.
func (s *State) enqueue(e Event) {
	limit := outboxMax
	if !s.replaysWithoutTypes() || s.alerts.counts[ruled].listed > 0 {
		limit += 2 * RuleAlertsMax
	}
	if !s.replaysWithoutTypes() { // add would scan a full outbox for every event
		s.outbox = s.outbox[max(0, len(s.outbox)+1-limit):]
	}
	s.outbox.add(e, limit)
}

func (o *outbox) add(e Event, limit int) {
	e.For = Receivers
	*o = append(*o, e)
	if len(*o) > limit { // a flood of findings pushes out no other event
		if i := slices.IndexFunc(*o, func(e Event) bool { return e.Anomaly.Source() != "" }); i >= 0 {
			copy((*o)[1:], (*o)[:i])
		}
	}
	if n := len(*o) - limit; n > 0 {
		clear((*o)[:n])
		*o = (*o)[n:]
	}
}

// confirm lets go of the events up to an index.
func (o *outbox) confirm(index uint64) {
	n := 0
	for n < len(*o) && (*o)[n].Index <= index {
		n++
	}
	clear((*o)[:n])
	*o = (*o)[n:]
}

// forget lets go of the events of a device.
func (o *outbox) forget(device string) {
	*o = slices.DeleteFunc(*o, func(e Event) bool { return e.Anomaly.Device == device })
}

func (o outbox) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(o)))
	for i := range o {
		b = wire.AppendUint(b, o[i].Index)
		b = append(b, byte(o[i].Transition))
		b = appendAnomaly(b, &o[i].Anomaly)
	}
	return b
}

// decode reads what append wrote; events of earlier versions had a model.
func (o *outbox) decode(r *wire.Reader, shard telemetry.ShardID, model bool) {
	for range r.Count(51) {
		e := Event{Shard: shard, Index: r.Uint(), For: Receivers, Transition: anomaly.Transition(r.Byte())}
		if model {
			_ = r.String()
		}
		e.Anomaly = decodeAnomaly(r)
		e.ID = e.Anomaly.ID
		*o = append(*o, e)
	}
}

// Unconfirmed copies the events up to an index that nobody has confirmed.
func (s *State) Unconfirmed(upTo uint64) (out []Event) {
	for _, e := range s.outbox {
		if e.Index <= upTo {
			out = append(out, e)
		}
	}
	return out
}

// ConfirmDue tells up to which index events should be confirmed, when those up to
// delivered were; unheard says that nobody ever confirms any. False when there is
// nothing to let go of.
func (s *State) ConfirmDue(delivered uint64, unheard bool) (upTo uint64, due bool) {
	o := s.outbox
	if unheard && len(o) > outboxKept {
		return o[len(o)-1].Index, true
	}
	return delivered, len(o) > 0 && o[0].Index <= delivered
}

// TakeOutbox removes and returns the unconfirmed events. The alert log takes them over.
func (s *State) TakeOutbox() []Event {
	events := s.outbox
	s.outbox = nil
	return events
}
