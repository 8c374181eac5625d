package pubsub

import (
	"maps"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// An early connection was admitted before the shard of its session responded. That shard cannot name it to the client's next
// connection, so no term fences its messages. They therefore stay out of every queue that could outlast a partition.

const (
	// overtakingWait bounds the wait of a connection's telemetry for a shard that has a leader, but does not respond.
	overtakingWait = 2 * time.Second
	// heldBytesMax bounds the messages that a node holds for all its early connections.
	heldBytesMax = 16 << 20
)

// isEarly reports whether the CONNECT of s has no outcome yet.
func (h *Hub) isEarly(s *fence.Sender) bool {
	return s.Confirmed.Load() == 0 && !s.Has(fence.Withdrawn)
}

// mayBeOvertaken reports whether s was admitted before the response of a shard that may have admitted a later connection.
func (h *Hub) mayBeOvertaken(s *fence.Sender) bool {
	return h.isEarly(s) && !s.Has(fence.Unanswered) && !h.isLeaderless(h.ShardOf(s.Client))
}

// awaitOvertaking waits for that response. After a partition, a reading may be committed just before it.
func (h *Hub) awaitOvertaking(s *fence.Sender) {
	for began := time.Now(); h.mayBeOvertaken(s) && h.ctx.Err() == nil; {
		h.awaitConfirmation()
		if time.Since(began) >= overtakingWait {
			s.Set(fence.Unanswered)
		}
	}
}

// awaitConfirmation returns when some shard has responded, or after confirmLook.
func (h *Hub) awaitConfirmation() {
	select {
	case <-h.terms.nextConfirmation():
	case <-time.After(confirmLook):
	case <-h.ctx.Done():
	}
}

// awaitsShard reports whether a message other than telemetry has to wait for the response to its connection's CONNECT.
// QoS 0 does not wait for a shard that is out of reach, because clean clients are served without one.
func (h *Hub) awaitsShard(s *fence.Sender, m *session.Message) bool {
	switch {
	case !h.isEarly(s):
		return false
	case m.QoS > 0:
		return true
	case !h.isLeaderless(h.ShardOf(s.Client)):
		return m.Retain || !h.isIsolated()
	default:
		return m.Retain && !h.routes.hearsLeader(h.ShardOf(session.HomeOf(m.Topic)), time.Now())
	}
}

// isIsolated reports whether no peer responds.
func (h *Hub) isIsolated() bool {
	for id := range h.knownPeers() {
		if h.hears(id) {
			return false
		}
	}
	return true
}

// heldMessages has the QoS 0 messages of early connections for receivers that are out of reach.
type heldMessages struct {
	mu       sync.Mutex
	bySender map[*fence.Sender][]heldMessage
	bytes    int
}

type heldMessage struct {
	message *session.Message
	route   route
	since   time.Time
}

// holdUnreachable removes the unreachable receivers from the route of an early connection's QoS 0 message. They get the
// message when the connection is confirmed.
func (h *Hub) holdUnreachable(r *route, m *session.Message) {
	s := m.From
	if s == nil || !h.isEarly(s) && !s.Has(fence.Holding) {
		return
	}
	h.early.mu.Lock() // also waits until earlier messages are released
	defer h.early.mu.Unlock()
	if !h.isEarly(s) {
		return
	}
	now := time.Now()
	isolated := h.isIsolated()
	rest := route{
		peers:  extract(r.peers, func(id string) bool { return !h.hears(id) }),
		shards: extract(r.shards, func(id telemetry.ShardID) bool { return isolated || !h.routes.hearsLeader(id, now) }),
	}
	if len(rest.peers)+len(rest.shards) == 0 {
		return
	}
	if h.early.bytes+m.Bytes() > heldBytesMax {
		h.metrics.dropped.WithLabelValues("outbox_full").Inc()
		return
	}
	if s.Set(fence.Holding) {
		s.Extend()
	}
	if h.early.bySender == nil {
		h.early.bySender = map[*fence.Sender][]heldMessage{}
	}
	h.early.bySender[s] = append(h.early.bySender[s], heldMessage{m, rest, now})
	h.early.bytes += m.Bytes()
}

// extract moves the matching entries into a new map.
func extract[K comparable](from map[K][]string, matches func(K) bool) map[K][]string {
	moved := map[K][]string{}
	maps.DeleteFunc(from, func(key K, groups []string) bool {
		if !matches(key) {
			return false
		}
		moved[key] = groups
		return true
	})
	return moved
}

// concludeConnect records the outcome of the CONNECT of s: the term in which it is confirmed, or 0 if it has failed.
// Held messages are then sent or dropped.
func (h *Hub) concludeConnect(s *fence.Sender, term uint64) {
	defer h.terms.announceConfirmation()
	h.early.mu.Lock()
	defer h.early.mu.Unlock()
	if term == 0 {
		s.Set(fence.Withdrawn)
	} else {
		s.Confirmed.Store(term)
	}
	if !s.Has(fence.Holding) {
		return
	}
	for _, held := range h.early.bySender[s] {
		h.early.bytes -= held.message.Bytes()
		switch {
		case s.Has(fence.Withdrawn):
		case time.Since(held.since) > absenceMax:
			h.metrics.dropped.WithLabelValues("peer_away").Inc()
		default:
			h.sendHeld(held)
		}
	}
	delete(h.early.bySender, s)
	s.Clear(fence.Holding)
	h.Finish(s)
}

func (h *Hub) sendHeld(held heldMessage) {
	m := held.message
	for id, groups := range held.route.peers {
		if p := h.peer(id); p != nil {
			p.forward(m, groups, 0, nil)
		}
	}
	m.From.Extend()
	h.toShards(&held.route, m, session.Key{}, func(error) { h.Finish(m.From) })
}
