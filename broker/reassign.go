package broker

import "github.com/sluice-iot/sluice/shard/device/session"

// reassign returns a message to its group, if it has one. No session's lock may be held.
func (b *Broker) reassign(m *session.Message, group string) {
	if group != "" && m.QoS > 0 {
		b.cluster.Reassign(m, group)
	}
}

// takeShared lists the unacknowledged messages of shared subscriptions, oldest first. A QoS 2 message that was sent
// must not go to another client [MQTT-4.8.2-5]. s.mu is held.
func (s *live) takeShared() (out []*outgoing) {
	for _, o := range s.flight {
		if o.group != "" && o.qos == 1 && !o.done {
			out = append(out, o)
		}
	}
	for o := range s.unsent.All() {
		if o.group != "" {
			out = append(out, o)
		}
	}
	return out
}
