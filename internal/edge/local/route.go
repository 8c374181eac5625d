package local

import (
	"maps"
	"strings"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/relay"
	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/shard/device/session"
)

const (
	retainedBytesMax = 512 << 10
	requestersMax    = 4096
)

// Publish implements relay.Broker. The agent does not keep the cluster's retained messages, which could become stale.
func (b *broker) Publish(packet *edge.Packet) {
	m := &message{Packet: *packet, qos: 1, created: time.Now()}
	b.mu.Lock()
	defer b.mu.Unlock()
	subscribers := b.subscribers(m)
	if id := b.requesters[relay.Device(m.Topic)]; relay.IsResponse(m.Topic) && b.mayReceive(id, m) {
		if _, subscribed := subscribers[id]; !subscribed {
			subscribers[id] = packets.Subscription{}
		}
	}
	for id, sub := range subscribers {
		sub.RetainAsPublished = true
		b.enqueue(b.sessions[id], newDelivery(m, sub))
	}
}

// Command implements relay.Broker. It prefers the latest connection, because an earlier one may be half-open.
func (b *broker) Command(packet *edge.Packet, done func(delivered bool)) {
	m := &message{Packet: *packet, qos: 1, created: time.Now()}
	b.mu.Lock()
	defer b.mu.Unlock()
	subscribers := b.subscribers(m)
	var target *clientSession
	for id := range subscribers {
		if s := b.sessions[id]; s.consumes(m.Topic) && (target == nil || s.since.After(target.since)) {
			target = s
		}
	}
	if target == nil {
		done(false)
		return
	}
	d := newDelivery(m, subscribers[target.client.ID])
	d.done = done
	b.enqueue(target, d)
}

// consumes distinguishes a subscriber to a command from an observer with a wider filter.
func (s *clientSession) consumes(topic string) bool {
	for _, f := range s.filters {
		if session.Matches(f.upstream, topic) {
			return true
		}
	}
	return false
}

func (b *broker) noteRequest(m *message) {
	b.relay.Requested(m.Topic)
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.requesters) == requestersMax {
		clear(b.requesters)
	}
	b.requesters[strings.Clone(relay.Device(m.Topic))] = m.origin
}

// distribute retains a message and queues it for its subscribers. It returns the reason code for its publisher.
func (b *broker) distribute(m *message) packets.Code {
	b.mu.Lock()
	defer b.mu.Unlock()
	var subscribers map[string]packets.Subscription
	if b.subscriptions > 0 {
		subscribers = b.subscribers(m)
	}
	for id, sub := range subscribers {
		b.enqueue(b.sessions[id], newDelivery(m, sub))
	}
	switch {
	case m.Retain && !b.retain(m):
		b.faults.report(faultLimit, "retained_bytes", retainedBytesMax, "topic", m.Topic)
		return mqttingest.CodeRetainedFull
	case !m.Retain && len(subscribers) == 0:
		return mqttingest.NoSubscribers(m.Topic)
	}
	return packets.CodeSuccess
}

// subscribers returns the authorized subscriptions by client ID. The caller holds mu, as for the following methods.
func (b *broker) subscribers(m *message) map[string]packets.Subscription {
	found := b.mochi.Topics.Subscribers(m.Topic)
	excluded := func(id string, sub packets.Subscription) bool {
		return sub.NoLocal && id == m.origin || !b.mayReceive(id, m)
	}
	maps.DeleteFunc(found.Subscriptions, excluded)
	for filter, group := range found.Shared {
		maps.DeleteFunc(group, excluded)
		online := maps.Clone(group)
		maps.DeleteFunc(online, func(id string, _ packets.Subscription) bool { return b.sessions[id].conn == nil })
		if len(online) > 0 {
			found.Shared[filter] = online
		}
	}
	found.SelectShared()
	found.MergeSharedSelected()
	return found.Subscriptions
}

func (b *broker) mayReceive(id string, m *message) bool {
	s := b.sessions[id]
	return s != nil && b.auth.rights(s.user).mayReceive(m.Topic)
}

// retain replaces the retained message of a topic, and reports whether there was room.
func (b *broker) retain(m *message) bool {
	if b.unretain(m.Topic); len(m.Payload) == 0 {
		return true
	}
	if b.retainedBytes+m.cost() > retainedBytesMax {
		for topic, other := range b.retained {
			if other.expired() {
				b.unretain(topic)
			}
		}
	}
	if b.retainedBytes+m.cost() > retainedBytesMax {
		return false
	}
	b.retained[m.Topic] = m
	b.retainedBytes += m.cost()
	return true
}

func (b *broker) unretain(topic string) {
	if m := b.retained[topic]; m != nil {
		b.retainedBytes -= m.cost()
		delete(b.retained, topic)
	}
}

func (b *broker) sendRetained(s *clientSession, sub packets.Subscription) {
	sub.RetainAsPublished = true
	for topic, m := range b.retained {
		if session.Matches(sub.Filter, topic) && b.mayReceive(s.client.ID, m) {
			b.enqueue(s, newDelivery(m, sub))
		}
	}
}
