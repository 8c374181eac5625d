package session

import (
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Notice is a device.Notice on its way to connected clients and to other shards. The numbers of a shard ascend, and
// are the same on every replica.
type Notice struct {
	Number  uint64
	Message *Message
}

// noticeBits of a number count the notices of one entry.
const noticeBits = 20

// Index is that of the entry which has brought it about.
func (n *Notice) Index() uint64 { return n.Number >> noticeBits }

// LastNotice is the highest number that a notice of the entry at an index can have.
func LastNotice(index uint64) uint64 { return (index+1)<<noticeBits - 1 }

// Notify implements device.Notify: the durable sessions here have the notice at once, and it is among the effects.
func (st *State) Notify(at device.At, n device.Notice) {
	if !replaysWithoutNoticeLevel(at.Level) {
		st.level = max(st.level, at.Level)
	}
	st.advance(at.Now)
	m := &Message{Topic: n.Topic, Payload: n.Payload, QoS: 1, Expires: n.Expires, Props: n.Props, To: n.To}
	st.noticed = max(st.noticed+1, at.Index<<noticeBits)
	st.effects.Notices = append(st.effects.Notices, Notice{st.noticed, m})
	if !m.Expired(st.now) {
		st.fanOut(m, nil)
	}
}

// DropNotices takes the notices out of the effects. Durable sessions keep theirs.
func (st *State) DropNotices() { st.effects.Notices = nil }

// AppendNotice encodes a notice for the durable sessions of a shard. In the shard that it comes from, only the
// shared groups still lack it.
func AppendNotice(dst []byte, m *Message, onlyGroups bool, key Key, groups []string) []byte {
	dst = wire.AppendBool(wire.AppendString(m.Append(append(dst, byte(opNotice))), m.To), onlyGroups)
	dst = wire.AppendUint(wire.AppendUint(wire.AppendString(dst, key.Client), key.Number), uint64(len(groups)))
	for _, g := range groups {
		dst = wire.AppendString(dst, g)
	}
	return dst
}

func (st *State) notice(r *wire.Reader) (Status, []byte) {
	m := DecodeMessage(r)
	m.To = r.String()
	onlyGroups, key := r.Bool(), Key{r.String(), r.Uint()}
	var groups []string
	for range r.Count(1) {
		groups = append(groups, r.String())
	}
	switch {
	case r.Err() != nil:
		return StatusInvalid, nil
	case st.repeats(key) || m.Expired(st.now):
		return StatusOK, nil
	case onlyGroups:
		st.toGroups(m, groups)
	default:
		st.fanOut(m, groups)
	}
	st.remember(key)
	return StatusOK, nil
}
