package queue

import (
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

// The batches after the latest checkpoint are sent again if the agent reconnects after an election, which it cannot tell
// from a rollback. These limits bound that traffic, and keep the cost of checkpoints to a few percent.
const (
	checkpointIntervals = 60 // of batches
	checkpointMessages  = 20_000
)

// checkState is the result of comparing the queue with the cluster on one connection.
type checkState int

const (
	checkPending checkState = iota
	checkPassed
	checkUnsupported // by the cluster
)

// mark is the position up to which the batches are delivered. The cluster stores it without decoding it.
type mark [lanes]cursor

func (m mark) encode() (b []byte) {
	for _, c := range m[laneLive:] {
		b = wire.AppendUint(wire.AppendUint(b, c.Index), c.Total)
		b = wire.AppendInt(wire.AppendUint(b, uint64(c.To.Epoch)), c.To.Time)
	}
	return b
}

// decodeMark returns the start of the queue for an absent or invalid mark.
func decodeMark(b []byte) (m mark) {
	in := wire.NewReader(b)
	for lane := laneLive; lane < lanes; lane++ {
		m[lane] = cursor{Index: in.Uint(), Total: in.Uint(), To: moment{Epoch: uint32(in.Uint()), Time: in.Int()}}
	}
	if in.Err() != nil {
		return mark{}
	}
	return m
}

// Mark returns the value of edgeproto.Status.Mark.
func (o *Outbox) Mark() []byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	return mark(o.state.Done).encode()
}

// CheckpointDue reports whether a status should be sent for the sake of its mark.
func (q *Queue) CheckpointDue() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.check != checkPassed {
		return q.check == checkPending
	}
	s := &q.state
	overdue := time.Since(q.confirmedAt) > checkpointIntervals*time.Duration(q.worker.interval.Load())
	for lane := laneLive; lane < lanes; lane++ {
		done, confirmed := s.Done[lane], s.Confirmed[lane]
		refilled := confirmed < s.Refill[lane] && s.Refill[lane] <= done.Index
		many := q.confirmedMark[lane].messagesUntil(done) >= checkpointMessages
		if done.Index > confirmed && (overdue || refilled || many || q.trimmed(lane) > confirmed) {
			return true
		}
	}
	return q.confirmedAt.IsZero()
}

// Reconcile takes the cluster's receipt for a mark, which is nil from an older cluster. Batches that the cluster may
// have lost become undelivered again.
func (o *Outbox) Reconcile(sent []byte, r *edgeproto.Receipt) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case r == nil:
		o.check = checkUnsupported
	case r.Stored:
		o.confirm(decodeMark(sent))
		o.confirmedAt = time.Now()
	case r.Destination == edgeproto.Destination{}:
		o.check = checkPending
	default:
		if err := o.compare(r); err != nil {
			return err
		}
	}
	return o.commit(false) // before the next mark replaces the cluster's checkpoint
}

func (o *Outbox) confirm(m mark) {
	o.check, o.confirmedMark, o.dirty = checkPassed, m, true
	for lane := laneLive; lane < lanes; lane++ {
		o.state.Confirmed[lane] = min(m[lane].Index, o.state.Done[lane].Index)
	}
}

// compare returns to the cluster's checkpoint, unless the cluster certainly has all later batches too.
func (o *Outbox) compare(r *edgeproto.Receipt) error {
	s, checkpoint := &o.state, decodeMark(r.Mark)
	moved := s.Destination.Site != "" && s.Destination.Site != r.Site // the batches belong to the previous site
	own := o.owns(checkpoint)
	lost := own && !moved && s.provesLoss(r.Destination, checkpoint)
	if !own {
		checkpoint = mark{}
	}
	for lane := laneLive; lane < lanes; lane++ {
		var err error
		if moved {
			err = o.trim(lane, s.Done[lane].Index)
		} else if lost || r.Changed {
			err = o.rewind(lane, checkpoint[lane], lost)
		}
		if err != nil {
			return err
		}
	}
	if lost {
		o.logger.Warn("the cluster has returned to an earlier state: sending delivered batches again")
		o.clock.beginEpoch() // the processor then lists its open alerts, and the cluster closes the others
	}
	if lost || r.Changed {
		o.confirmedAt = time.Time{}
	}
	s.Destination = r.Destination
	o.confirm(checkpoint)
	return nil
}

// provesLoss reports whether the cluster was replaced, or has lost a checkpoint of the site.
func (s *state) provesLoss(d edgeproto.Destination, checkpoint mark) bool {
	if d != s.Destination {
		return s.Destination.Cluster != "" && s.Destination.Cluster != d.Cluster
	}
	return checkpoint[laneLive].Index < s.Confirmed[laneLive] || checkpoint[laneBacklog].Index < s.Confirmed[laneBacklog]
}

// owns reports whether a mark can be from this queue, instead of a clone or a replaced gateway.
func (o *Outbox) owns(m mark) bool {
	for lane := laneLive; lane < lanes; lane++ {
		if m[lane].Index > o.end[lane].Index {
			return false
		}
		if r, err := readRecord(o.log, lane, m[lane].Index); err == nil && r.cursor != m[lane] {
			return false
		}
	}
	return true
}

// rewind makes the kept batches after a position undelivered. If lost is set, those that are no longer kept are reported.
func (o *Outbox) rewind(lane int, to cursor, lost bool) error {
	s := &o.state
	done := s.Done[lane]
	if to.Index >= done.Index {
		return nil
	}
	r, start, err := nextRecord(o.log, lane, max(to.Index, o.trimmed(lane)), done)
	if err != nil {
		return err
	}
	if start.Index == to.Index {
		start = to
	} else if lost {
		o.lose(edgeproto.LossRolledBack, "no longer kept by the agent: raise queue.keep_delivered or queue.max_size", to, start)
	}
	if r == nil {
		return nil
	}
	s.Refill[lane] = max(s.Refill[lane], done.Index)
	s.Done[lane], o.sent[lane] = start, 0
	for i := range s.Deliveries {
		s.Deliveries[i].Done[lane] = min(s.Deliveries[i].Done[lane], start.Index)
	}
	o.rewinds[lane]++
	return nil
}
