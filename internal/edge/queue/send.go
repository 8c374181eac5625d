package queue

import (
	"encoding/json"
	"errors"
	"time"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/disklog"
	"github.com/sluice-iot/sluice/internal/edge/edgeclock"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/telemetry"
)

// pastAfter is the delay from which an alert counts as part of a backlog.
const pastAfter = 10 * time.Second

// timeBits hold a time in microseconds until the year 2255.
const timeBits = 53

// event is the body of a record in laneEvents. One field is set.
type event struct {
	Alert  *edge.Alert  `json:"alert,omitempty"`
	Packet *edge.Packet `json:"packet,omitempty"`
}

// Item is a batch or an event on its way to the cluster.
type Item struct {
	// Backlog is the number of messages in the Outbox that have not been handed out.
	Backlog uint64

	lane   int
	record *record
	clock  *edgeclock.Clock
	now    int64

	rewinds  int  // of the lane
	refill   bool // it was delivered before
	declared bool // the cluster knows edgeproto.Message.Refill
	lossless bool // all earlier events were sent
}

// IsBatch reports whether the item has Messages rather than a Packet.
func (it *Item) IsBatch() bool { return it.lane != laneEvents }

// Messages yields the messages of a batch in their form for the uplink.
func (it *Item) Messages(d *edgeproto.Decoder, yield func(*edgeproto.Message)) error {
	return d.Decode(it.record.body, func(m *edgeproto.Message) {
		repaired, estimated := it.clock.Repair(m.Time, m.Epoch)
		if repaired != m.Time || estimated {
			// A clone may compute another repair. The epoch separates periods in which the clock showed the same time.
			m.Received = m.Time + int64(m.Epoch)<<timeBits
		}
		m.Time, m.Epoch, m.ClockUnset = repaired, 0, m.ClockUnset || estimated
		if it.refill {
			m.Backfill, m.Refill = telemetry.BackfillQuiet, it.declared
		}
		yield(m)
	})
}

// Packet returns the publish for an event.
func (it *Item) Packet() (*edge.Packet, error) {
	var e event
	if err := json.Unmarshal(it.record.body, &e); err != nil {
		return nil, err
	}
	queued, _ := it.clock.Repair(it.record.To.Time, it.record.To.Epoch)
	waited := time.Duration(max(it.now-queued, 0)) * time.Microsecond
	if e.Alert == nil {
		if seconds := int64(e.Packet.ExpirySeconds); seconds > 0 {
			e.Packet.ExpirySeconds = uint32(max(seconds-int64(waited/time.Second), 1))
		}
		return e.Packet, nil
	}
	a := &e.Alert.Anomaly
	a.Opened, _ = it.clock.Repair(a.Opened, e.Alert.OpenedEpoch)
	a.Closed, _ = it.clock.Repair(a.Closed, e.Alert.ClosedEpoch)
	e.Alert.Past = e.Alert.Past || waited > pastAfter
	e.Alert.Announced = e.Alert.Announced && it.lossless
	payload, err := json.Marshal(e.Alert.Alert)
	return &edge.Packet{Topic: edgeproto.TopicAlert, Payload: payload}, err
}

// Ready receives a value when Next may have an item.
func (o *Outbox) Ready() <-chan struct{} { return o.ready }

// setOnline makes Next begin again with the oldest unacknowledged items.
func (o *Outbox) setOnline(online bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.online, o.sent = online, [lanes]uint64{}
}

// Next returns the most urgent item that was not yet handed out on this connection. It returns nil if there is none,
// or if the time is not confirmed. The items of one connection must be settled in order.
func (o *Outbox) Next(events bool) (*Item, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.state.Clock.Pending() {
		return nil, nil
	}
	for lane := laneEvents; lane < lanes; lane++ {
		if lane == laneEvents && !events {
			continue
		}
		r, err := o.unsent(lane)
		if err != nil {
			return nil, err
		}
		if r != nil {
			o.sent[lane], o.sentTotal[lane] = r.Index, r.Total
			return &Item{
				Backlog: o.unsentMessages(), lane: lane, record: r, clock: o.state.Clock, now: o.clock.now().Time,
				rewinds: o.rewinds[lane], refill: r.Index <= o.state.Refill[lane], declared: o.check != checkUnsupported,
				lossless: o.state.sentAll(),
			}, nil
		}
	}
	return nil, nil
}

func (o *Outbox) unsent(lane int) (*record, error) {
	switch {
	case o.sent[lane] <= o.state.Done[lane].Index:
		return o.head(lane)
	case o.sent[lane] == o.end[lane].Index:
		return nil, nil
	}
	r, err := readRecord(o.log, lane, o.sent[lane]+1)
	if errors.Is(err, disklog.ErrDamaged) {
		return nil, nil // head skips it when the items before it are settled
	}
	return r, err
}

func (o *Outbox) unsentMessages() (n uint64) {
	for lane := laneLive; lane < lanes; lane++ {
		from := o.state.Done[lane]
		if o.sent[lane] > from.Index {
			from.Total = o.sentTotal[lane]
		}
		n += from.messagesUntil(o.end[lane])
	}
	return n
}

// Settle removes an item. failure is nil if the cluster has acknowledged it, and otherwise becomes a loss.
func (o *Outbox) Settle(it *Item, failure error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch r := it.record; {
	case r.Index <= o.state.Done[it.lane].Index:
		return // dropped while it was in flight
	case it.rewinds != o.rewinds[it.lane]:
		return // it follows the refill again
	case errors.Is(failure, edge.ErrRefused):
		o.lose(edgeproto.LossRefused, failure.Error(), r.start(), r.cursor)
	case failure != nil:
		o.lose(edgeproto.LossDamaged, failure.Error(), r.start(), r.cursor)
	case it.lane == laneBacklog:
		o.lossOpen = false
	}
	o.release(it.lane, it.record)
	o.wanted.notify()
}

func (o *Outbox) report(status *edgeproto.Status) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.state.report(status)
	status.Backlog = o.state.Done[laneLive].messagesUntil(o.end[laneLive]) + o.state.Done[laneBacklog].messagesUntil(o.end[laneBacklog])
}
