package pubsub

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// Reassign gives a message that a client of this node has not acknowledged to another member of its shared subscription.
func (h *Hub) Reassign(m *session.Message, group string) {
	key := session.Key{Client: "$" + h.cfg.Self, Number: rand.Uint64()}
	send := func() {
		h.toGroup(m, group, key, func(err error) {
			if err != nil {
				h.metrics.dropped.WithLabelValues("shard_silent").Inc()
			}
		})
	}
	if h.gate.Enter() {
		defer h.gate.Leave()
		send()
	} else if !h.gate.Hold(int64(m.Bytes()), heldPublishesMax, send) {
		h.metrics.dropped.WithLabelValues("outbox_full").Inc()
	}
}

// reassignReturned sends the messages that ended sessions of a shard have returned. The shard offers each again until
// it is reported as sent, so nothing is sent during a resize or without the filters of all shards.
func (h *Hub) reassignReturned(id telemetry.ShardID, returned []session.Will) {
	h.waitMu.Lock()
	fresh := h.isFresh()
	h.waitMu.Unlock()
	if !fresh || !h.gate.Enter() {
		return
	}
	defer h.gate.Leave()
	for _, w := range returned {
		if !h.startWill(id, w.ID) {
			continue
		}
		// A new leader repeats the key. The hash tells it from one of a shard that had this number before a resize.
		key := session.Key{Client: fmt.Sprintf("$%s/%x", shardSource(id), xxhash.Sum64(w.Message.Append(nil))), Number: w.ID}
		h.toGroup(w.Message, w.Group, key, func(err error) { h.endWill(id, w.ID, err) })
	}
}

// toGroup gives m to one member of a shared subscription and to no other subscriber. A group without members has ended,
// and its messages with it.
func (h *Hub) toGroup(m *session.Message, group string, key session.Key, done func(error)) {
	if m.Expired(clock.Micros(time.Now())) {
		done(nil)
		return
	}
	// Without the origin, a slow member does not throttle the publisher again.
	own := session.Message{Topic: m.Topic, Payload: m.Payload, QoS: m.QoS, Retain: m.Retain, Expires: m.Expires, Props: m.Props}
	all, only := h.routes.find(m.Topic, key.Print(), nil, h.reachable), []string{session.OnlyGroups, group}
	for id, groups := range all.shards {
		if slices.Contains(groups, group) {
			h.submitMessage(false, id, session.AppendNotice(nil, &own, true, key, []string{group}), func(a session.Answer, err error) {
				if err == nil {
					err = a.Status.Err()
				}
				done(err)
			})
			return
		}
	}
	for id, groups := range all.peers {
		if p := h.peer(id); p != nil && slices.Contains(groups, group) {
			p.forward(&own, only, key.Print(), allOver(1, done))
			return
		}
	}
	if slices.Contains(all.local, group) {
		h.handOver(&own, only, key.Print())
	}
	done(nil)
}
