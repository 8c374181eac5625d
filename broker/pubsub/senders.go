package pubsub

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/mutate"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device/session"
)

// senders has the connections of this node, from their CONNECT until all their operations have an outcome.
type senders struct {
	mu       sync.Mutex
	byClient map[string]*fence.Sender // linked by Next
}

// OpenSender returns the sender for a connection that is about to take its session. The caller passes it to Connect, and calls
// ReleaseSender once the connection starts no further operation.
func (h *Hub) OpenSender(client string) *fence.Sender {
	s := fence.NewSender(client)
	h.senders.mu.Lock()
	defer h.senders.mu.Unlock()
	s.Next = h.senders.byClient[client]
	h.senders.byClient[client] = s
	return s
}

// ReleaseSender may be called more than once.
func (h *Hub) ReleaseSender(s *fence.Sender) {
	if s.Set(fence.Released) {
		h.Finish(s)
	}
}

// Finish ends an operation of s, which may be nil.
func (h *Hub) Finish(s *fence.Sender) {
	if s == nil || !s.End() {
		return
	}
	h.senders.mu.Lock()
	defer h.senders.mu.Unlock()
	h.senders.remove(s)
	if s.Has(fence.Unsettled) {
		h.submitFor(s.Client, session.AppendSettled(nil, session.Ref{Client: s.Client, Epoch: s.Epoch.Load()}), nil)
	}
}

// remove unlinks s. mu is held.
func (all *senders) remove(s *fence.Sender) {
	first := all.byClient[s.Client]
	switch {
	case first == s && s.Next == nil:
		delete(all.byClient, s.Client)
	case first == s:
		all.byClient[s.Client] = s.Next
	default:
		for before := first; before != nil; before = before.Next {
			if before.Next == s {
				before.Next = s.Next
				return
			}
		}
	}
}

// find returns the sender of a session, or nil. mu is held.
func (all *senders) find(ref session.Ref) *fence.Sender {
	s := all.byClient[ref.Client]
	for s != nil && s.Epoch.Load() != ref.Epoch {
		s = s.Next
	}
	return s
}

// reportDisconnect submits the end of a connection, and tells the shard whether its operations are still on their way.
func (h *Hub) reportDisconnect(ref session.Ref, body []byte) {
	h.senders.mu.Lock()
	defer h.senders.mu.Unlock() // so that Finish submits afterwards
	if s := h.senders.find(ref); s != nil {
		s.Set(fence.Unsettled)
		body = session.MarkUnsettled(body)
	}
	h.submitFor(ref.Client, body, nil)
}

// senderQueues keeps the order of a sender's steps while one of them has to wait.
type senderQueues struct {
	count atomic.Int64 // of queues; usually 0
	mu    sync.Mutex
	steps map[*fence.Sender][]func()
}

func (q *senderQueues) has(s *fence.Sender) bool {
	if q.count.Load() == 0 {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	_, ok := q.steps[s]
	return ok
}

// add runs a step, which may block until the hub is closed, after the earlier ones of its sender.
func (q *senderQueues) add(h *Hub, s *fence.Sender, step func()) {
	q.mu.Lock()
	if q.steps == nil {
		q.steps = map[*fence.Sender][]func(){}
	}
	steps, running := q.steps[s]
	q.steps[s] = append(steps, step)
	q.count.Store(int64(len(q.steps)))
	q.mu.Unlock()
	if !running && !h.spawn(func() { q.run(s) }) {
		q.run(s)
	}
}

func (q *senderQueues) run(s *fence.Sender) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.steps[s]) > 0 {
		steps := q.steps[s]
		q.steps[s] = nil
		q.mu.Unlock()
		for _, step := range steps {
			step()
		}
		q.mu.Lock()
	}
	delete(q.steps, s)
	q.count.Store(int64(len(q.steps)))
}

// publish counts a message as an operation of its sender.
func (h *Hub) publish(m *session.Message, key session.Key, chosen takers, done func(error)) {
	if mutate.On(mutate.UnfencedPublish) {
		m.From = nil
	}
	s := m.From
	if s == nil {
		h.publishAtGate(m, key, chosen, done)
		return
	}
	if !s.Begin() {
		done(fence.ErrWithdrawn)
		return
	}
	finish := func(err error) {
		h.Finish(s)
		done(err)
	}
	if h.waitsAtEntry(s, m) {
		h.entering.add(h, s, func() {
			for h.awaitsShard(s, m) && h.ctx.Err() == nil { // a closed hub refuses the message
				h.awaitConfirmation()
			}
			h.awaitWill(s)
			h.publishAtGate(m, key, chosen, finish)
		})
		return
	}
	if (h.mayBeOvertaken(s) || h.overtakable.has(s)) && committed(m) {
		h.overtakable.add(h, s, func() {
			h.awaitOvertaking(s)
			h.publishAtGate(m, key, chosen, finish)
		})
		return
	}
	h.publishAtGate(m, key, chosen, finish)
}

// waitsAtEntry reports whether a message has to wait for the previous connection of its client, or for that one's will.
// For telemetry, see mayBeOvertaken.
func (h *Hub) waitsAtEntry(s *fence.Sender, m *session.Message) bool {
	return (h.awaitsShard(s, m) || s.Has(fence.WillPending) || h.entering.has(s)) && (m.Retain || !committed(m))
}

// awaitTakeover waits until the shard has responded to the CONNECT of s, and its predecessors are settled.
func (h *Hub) awaitTakeover(ctx context.Context, s *fence.Sender) error {
	for s.Confirmed.Load() == 0 && !s.Has(fence.Withdrawn) {
		select {
		case <-h.terms.nextConfirmation():
		case <-time.After(confirmLook):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// awaitWill waits until the will of the previous connection is published, so that "offline" cannot follow "online".
func (h *Hub) awaitWill(s *fence.Sender) {
	for s.Has(fence.WillPending) && !s.Has(fence.Withdrawn) && h.ctx.Err() == nil {
		if h.shards.WillSent(h.ctx, h.ShardOf(s.Client), s.Client) == nil {
			s.Clear(fence.WillPending)
			return
		}
		retry.Wait(h.ctx, laneRetryMax)
	}
}

// stallMax is how long this process may have stood still before its wills are withdrawn. It may have lost the leadership
// meanwhile, and the next leader may have published them.
const stallMax = time.Second

// fenceWill returns a copy of a will that is valid only while this node leads its shard.
func (h *Hub) fenceWill(key willKey, w session.Will) session.Will {
	m := *w.Message
	m.From = fence.Detached()
	w.Message = &m
	h.leadMu.Lock()
	defer h.leadMu.Unlock()
	h.willSenders[key] = m.From
	if _, leads := h.led[key.shard]; !leads {
		m.From.Set(fence.Withdrawn)
	}
	return w
}

// stalledFor returns the time since the last beat.
func (h *Hub) stalledFor() time.Duration {
	beaten := h.beaten.Load()
	if beaten == 0 {
		return 0
	}
	return h.elapsed() - time.Duration(beaten)
}

// noticeStall withdraws all wills if the beat is overdue, and reports whether it is.
func (h *Hub) noticeStall() bool {
	stalled := h.stalledFor()
	if stalled <= stallMax {
		return false
	}
	if stalled > absenceMax {
		h.learnRevoked(h.terms.number.Load())
	}
	h.leadMu.Lock()
	defer h.leadMu.Unlock()
	for _, s := range h.willSenders {
		s.Set(fence.Withdrawn)
	}
	return true
}
