package session

import (
	"github.com/google/btree"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// When a member of a shared subscription ends, its unacknowledged messages go back to the group (MQTT 5.0, 4.8.2). The
// other members may be in any shard, so the messages wait here, as wills do, until the leader has sent them.

// OnlyGroups excludes all other subscribers if it is the first of the groups that a message is delivered to.
const OnlyGroups = ""

// Bounds of the returned messages that a leader sends at a time.
const (
	returnedInFlightMax      = 8192
	returnedInFlightBytesMax = 2 << 20
)

// giveBackQueue returns the shared messages of a session that ends. A QoS 2 message that the client may have received
// must not go to another one [MQTT-4.8.2-5].
func (st *State) giveBackQueue(s *state) {
	for i := range s.queue {
		it := &s.queue[i]
		mayHave := it.Released || it.Seq <= s.sent
		if it.group != "" && (it.QoS == 1 || !mayHave) {
			st.giveBack(it.Message, it.group)
		}
	}
}

func (st *State) giveBack(m *Message, group string) {
	st.returned.ReplaceOrInsert(Will{ID: st.nextWill, Message: m, Group: group})
	st.nextWill++
}

// NextReturned lists the oldest messages that wait for another member of their group. They are reported as sent in the
// same way as wills.
func (st *State) NextReturned() (out []Will) {
	bytes := 0
	st.returned.Ascend(func(w Will) bool {
		out, bytes = append(out, w), bytes+w.Message.Bytes()
		return len(out) < returnedInFlightMax && bytes < returnedInFlightBytesMax
	})
	return out
}

// takeReturned adds the returned messages that move to this shard in a resize, and renumbers all of them.
func (st *State) takeReturned(other *State, m *device.Move) {
	taken := st.returned
	st.returned = newWillTree()
	for _, from := range [...]*btree.BTreeG[Will]{taken, other.returned} {
		from.Ascend(func(w Will) bool {
			if m.Has(w.Group) {
				st.giveBack(w.Message, w.Group)
			}
			return true
		})
	}
}

// appendReturned appends nothing for nil.
func appendReturned(dst []byte, returned *btree.BTreeG[Will]) []byte {
	if returned == nil {
		return dst
	}
	dst = wire.AppendUint(dst, uint64(returned.Len()))
	returned.Ascend(func(w Will) bool {
		dst = w.Message.Append(wire.AppendString(wire.AppendUint(dst, w.ID), w.Group))
		return true
	})
	return dst
}
