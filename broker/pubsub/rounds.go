package pubsub

import (
	"time"

	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// Rounds lets the queues of durable subscribers share the commits of a common round.
type Rounds interface {
	// Delay returns the time until all nodes send their deferred operations, or 0 if nothing may be deferred. Operations
	// that a publisher waits for get a shorter delay. It does not block.
	Delay(awaited bool) time.Duration
	// Submit is Shards.Submit for a batch that the leader may hold briefly for those of other nodes.
	Submit(id telemetry.ShardID, batch []byte, done func(answer []byte, err error))
}

// DeferredMax is the number of operations that ends the wait of a stream. It bounds the room that acknowledged messages take
// in a queue.
const DeferredMax = 128

// AckLater is Ack for an acknowledgement that may wait for a common round, or for any other operation on a session.
func (h *Hub) AckLater(ref session.Ref, seq uint64) {
	body := session.AppendAck(make([]byte, 0, len(ref.Client)+framingBytes), ref, seq)
	h.queueFor(ofSessions, ref.Client, operation{body: body, done: h.fencing(ref, nil), deferrable: true})
}

// submitPublished is submitMessage for an operation that carries m.
func (h *Hub) submitPublished(m *session.Message, id telemetry.ShardID, op operation) {
	urgent := m.Urgent()
	op.from = m.From
	op.deferrable = m.InRound && !urgent
	h.queue(classOf(urgent), id, op)
}

// mayDefer reports whether all queued operations can wait. lane.mu is held.
func (s *stream) mayDefer() bool {
	if s.lane.hub.cfg.Rounds == nil || len(s.queue) == 0 || len(s.queue) >= DeferredMax {
		return false
	}
	for i := range s.queue {
		if !s.queue[i].deferrable {
			return false
		}
	}
	return true
}

// awaitRound reports whether the stream has waited for a whole delay. lane.mu is held, and released meanwhile.
func (s *stream) awaitRound() bool {
	if !s.mayDefer() {
		return false
	}
	interrupted := make(chan struct{})
	s.interrupt = interrupted
	s.lane.mu.Unlock()
	defer s.lane.mu.Lock()
	delay := s.lane.hub.cfg.Rounds.Delay(s != &s.lane.streams[ofSessions])
	if delay == 0 {
		return false
	}
	select {
	case <-time.After(delay):
		return true
	case <-interrupted:
		return false
	}
}

// interruptFor ends the wait for a round if a new operation cannot share it. lane.mu is held.
func (s *stream) interruptFor(op operation) {
	if s.interrupt != nil && (!op.deferrable || len(s.queue) >= DeferredMax) {
		close(s.interrupt)
		s.interrupt = nil
	}
}
