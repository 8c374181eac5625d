package session

import (
	"slices"
	"strings"

	"github.com/google/btree"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// retain keeps m as its topic's message; an empty one clears it. False when there
// is no room, and then the earlier one stays.
func (st *State) retain(m *Message) bool {
	if len(m.Payload) > 0 && !st.roomToRetain(m) {
		return false
	}
	old := st.retained.get(m.Topic)
	if len(m.Payload) == 0 {
		if old != nil {
			st.retained.remove(old)
			st.kept -= old.Bytes()
		}
		st.replaced(m.Topic)
		return true
	}
	growth := m.Bytes()
	if old != nil {
		growth -= old.Bytes()
	}
	st.Budget.Charge(growth)
	st.Budget.ChargeQuota(device.RetainedMessages, growth)
	st.retained.put(m)
	st.kept += growth
	st.replaced(m.Topic)
	return true
}

func (st *State) replaced(topic string) {
	if st.OnRetain != nil {
		st.OnRetain(topic)
	}
}

// Clear removes what is retained on the topics of a device, and the last will that it has there.
func (st *State) Clear(device string) {
	topic := "devices/" + device
	for _, w := range st.wills.of(device) {
		if strings.HasPrefix(w.Message.Topic, topic+"/") {
			st.wills.remove(w.ID)
		}
	}
	var all []*Message
	st.retained.match(topic+"/#", "", func(m *Message) bool { all = append(all, m); return true })
	for _, m := range all {
		st.retained.remove(m)
		st.kept -= m.Bytes()
	}
}

// ExpireRetained removes the retained messages that have expired at now. No client can list or clear them.
func (st *State) ExpireRetained(now int64) {
	for _, m := range st.retained.all() {
		if m.Expired(now) {
			st.retained.remove(m)
			st.kept -= m.Bytes()
		}
	}
}

// Kept are the retained messages of a shard as they are at one moment. They may be read
// without the lock of the state that they are from.
type Kept struct{ tree *btree.BTreeG[*Message] } // only a pointer, so that the type stays comparable

// Kept costs next to nothing, however many there are.
func (st *State) Kept() Kept { return Kept{st.retained.clone().tree} }

func (k Kept) topics() *topics { return &topics{tree: k.tree} }

// HasExpired reports whether ExpireRetained would remove a message.
func (k Kept) HasExpired(now int64) bool {
	return slices.ContainsFunc(k.topics().all(), func(m *Message) bool { return m.Expired(now) })
}

// Page is a question for retained messages that one answer need not have all of.
type Page struct {
	Filter string
	After  string // the topic that the page before ended with, "" at the beginning
	Bytes  int    // of the messages, as Message.Bytes counts; 0 is no bound
	Always bool   // one message at least, whatever its size
}

// Read lists what is on a page and has not expired at now, in the order of topics, and
// whether there is more behind it.
func (k Kept) Read(p *Page, now int64) (out []*Message, more bool) {
	bytes := 0
	k.topics().match(p.Filter, p.After, func(m *Message) bool {
		if m.Expired(now) {
			return true
		}
		bytes += m.Bytes()
		if more = p.Bytes > 0 && bytes > p.Bytes && (!p.Always || len(out) > 0); more {
			return false
		}
		out = append(out, m)
		return true
	})
	return out, more
}

// Cursor is how far the retained messages under a filter have been read, in all shards.
type Cursor struct {
	Filter string
	Client string // the subscriber, if it is an MQTT client
	Bytes  int    // about as much is read at a time

	Begun  bool
	Shards uint32  // that there were then
	Rest   []Place // what is still to be read
}

// Place is where the next page of a shard begins.
type Place struct {
	Shard telemetry.ShardID
	After string
}

// Done reports whether everything has been read.
func (c *Cursor) Done() bool { return c.Begun && len(c.Rest) == 0 }
