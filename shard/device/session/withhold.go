package session

import (
	"maps"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// This file has the operations with which a hold keeps messages from devices; see package hold.

// Withheld is a message that was taken from the queue of a session.
type Withheld struct {
	Client string
	Item
}

// Append encodes w.
func (w *Withheld) Append(b []byte) []byte {
	b = w.Message.Append(wire.AppendString(b, w.Client))
	b = wire.AppendBool(append(b, w.QoS), w.Retain)
	b = wire.AppendUint(b, uint64(len(w.IDs)))
	for _, id := range w.IDs {
		b = wire.AppendUint(b, uint64(id))
	}
	return b
}

// ReadWithheld reads what Append wrote.
func ReadWithheld(r *wire.Reader) Withheld {
	w := Withheld{Client: r.String(), Item: Item{Message: DecodeMessage(r), QoS: r.Byte(), Retain: r.Bool()}}
	for range r.Count(1) {
		w.IDs = append(w.IDs, uint32(r.Uint()))
	}
	return w
}

// DeviceOf returns the device that a topic or filter is bound to, or "".
func DeviceOf(topic string) string {
	for _, prefix := range []string{"devices/", "$aws/things/"} {
		if rest, ok := strings.CutPrefix(topic, prefix); ok {
			if id, _, more := strings.Cut(rest, "/"); more && id != "+" {
				return id
			}
		}
	}
	return ""
}

// isReport reports whether a device has published m about itself.
func (m *Message) isReport() bool { return m.Origin != "" && DeviceOf(m.Topic) == m.Origin }

// listensAs reports whether s subscribes to the topics of a device in particular, as that device would.
func (s *state) listensAs(id string) bool {
	return id != "" && slices.ContainsFunc(s.subs, func(v *sub) bool { return DeviceOf(v.Filter) == id })
}

// Withhold takes the messages for devices that were queued before a time out of the sessions. It drops the notices of jobs and
// shadows, which are made again from their state.
func (st *State) Withhold(before int64, isDevice func(client string) bool) (taken []Withheld) {
	byClient := func(a, b *state) int { return strings.Compare(a.client, b.client) }
	for _, s := range slices.SortedFunc(maps.Keys(st.backlog), byClient) {
		known := isDevice(s.client)
		st.touch(s)
		for i := range s.queue {
			it := &s.queue[i]
			if it.acked || it.Released || it.at >= before || it.group != "" {
				continue
			}
			m := it.Message
			own := s.listensAs(DeviceOf(m.Topic))
			fromDevice := m.isReport() || strings.HasSuffix(m.Topic, "/telemetry")
			if !known && !own || fromDevice && (!known || s.fleetWide()) {
				continue
			}
			if !own || !strings.HasPrefix(m.Topic, "$aws/") {
				taken = append(taken, Withheld{s.client, Item{Message: m, QoS: it.QoS, Retain: it.Retain, IDs: it.IDs}})
			}
			st.settle(s, it)
		}
		st.trim(s)
		st.arm(s)
	}
	return taken
}

// Release queues a message again, unless it or its session has expired.
func (st *State) Release(now int64, w *Withheld) {
	st.advance(now)
	if s := st.sessions[w.Client]; s != nil && !w.Message.Expired(st.now) {
		st.enqueue(s, w.Item)
	}
}

// RetainedForDevices returns the topics of all retained messages but those that devices have published about themselves.
func (st *State) RetainedForDevices(now int64) (topics []string) {
	for _, m := range st.retained.all() {
		if !m.isReport() && !m.Expired(now) {
			topics = append(topics, m.Topic)
		}
	}
	return topics
}

// HasRetained reports whether a topic has a retained message.
func (st *State) HasRetained(topic string) bool { return st.retained.get(topic) != nil }

// Republish sends the retained message of a topic to its present subscribers, and returns its size.
func (st *State) Republish(at device.At, topic string) int {
	m := st.retained.get(topic)
	if m == nil {
		return 0
	}
	st.Notify(at, device.Notice{Topic: m.Topic, Payload: m.Payload, Expires: m.Expires, Props: m.Props})
	return m.Bytes()
}
