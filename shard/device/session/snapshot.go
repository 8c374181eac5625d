package session

import (
	"fmt"
	"unique"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// The format versions of a state.
const (
	stateVersion    = 6
	overflowVersion = 7
	fencingVersion  = 8
)

const (
	connectedFlag = 1
	durableState  = 2
	overflowFlag  = 4
)

func (s *state) append(dst []byte, ids map[*Message]uint64) []byte {
	flags := byte(0)
	if s.connected {
		flags |= connectedFlag
	}
	if s.durable {
		flags |= durableState
	}
	if s.limits.overflow > 0 {
		flags |= overflowFlag
	}
	dst = wire.AppendUint(wire.AppendString(wire.AppendString(dst, s.client), s.identity), s.epoch)
	dst = wire.AppendUint(wire.AppendString(dst, s.owner.Node), s.owner.Epoch)
	dst = wire.AppendInt(wire.AppendInt(append(dst, flags), s.since), s.expiry)
	dst = wire.AppendUint(wire.AppendUint(dst, uint64(s.limits.count)), uint64(s.limits.bytes))
	dst = wire.AppendInt(dst, s.limits.age)
	if s.limits.overflow > 0 {
		dst = wire.AppendUint(dst, uint64(s.limits.overflow))
	}
	dst = wire.AppendUint(dst, uint64(len(s.subs)))
	for _, v := range s.subs {
		dst = v.Append(dst)
	}
	dst = wire.AppendUint(wire.AppendUint(wire.AppendUint(dst, s.sent), s.first), uint64(len(s.queue)))
	for i := range s.queue {
		dst = s.queue[i].appendState(dst, ids)
	}
	dst = wire.AppendUint(dst, uint64(len(s.received)))
	for _, x := range s.received {
		dst = wire.AppendBool(wire.AppendUint(wire.AppendUint(dst, uint64(x.id)), x.number), x.delivered)
		dst = wire.AppendString(dst, x.takers)
	}
	dst = wire.AppendInt(wire.AppendString(dst, s.will), s.willDelay)
	return wire.AppendInt(wire.AppendInt(dst, s.willAt), s.endAt)
}

const (
	releasedFlag = 8
	ackedFlag    = 16
	groupFlag    = 32 // only in a state
)

func (it *Item) flags() byte {
	f := it.QoS & qosMask
	if it.Retain {
		f |= retainFlag
	}
	if it.Released {
		f |= releasedFlag
	}
	if it.acked {
		f |= ackedFlag
	}
	return f
}

func (it *Item) setFlags(f byte) {
	it.QoS, it.Retain, it.Released, it.acked = min(f&qosMask, 2), f&retainFlag != 0, f&releasedFlag != 0, f&ackedFlag != 0
}

func (it *Item) appendState(dst []byte, ids map[*Message]uint64) []byte {
	if it.group == "" {
		dst = append(dst, it.flags())
	} else {
		dst = wire.AppendString(append(dst, it.flags()|groupFlag), it.group)
	}
	if it.acked {
		return dst
	}
	dst = wire.AppendUint(wire.AppendInt(dst, it.at), ids[it.Message])
	return appendIDs(dst, it.IDs)
}

func appendIDs(dst []byte, ids []uint32) []byte {
	dst = wire.AppendUint(dst, uint64(len(ids)))
	for _, id := range ids {
		dst = wire.AppendUint(dst, uint64(id))
	}
	return dst
}

func decodeIDs(r *wire.Reader) (ids []uint32) {
	for range r.Count(1) {
		ids = append(ids, uint32(r.Uint()))
	}
	return ids
}

// append encodes an item with its message, for another node or the log.
func (it *Item) append(dst []byte) []byte {
	dst = wire.AppendUint(append(dst, it.flags()), it.Seq)
	return it.Message.Append(appendIDs(dst, it.IDs))
}

func decodeItem(r *wire.Reader) (it Item) {
	it.setFlags(r.Byte() &^ ackedFlag)
	it.Seq = r.Uint()
	it.IDs = decodeIDs(r)
	it.Message = DecodeMessage(r)
	return it
}

// AppendItems encodes items for another node.
func AppendItems(dst []byte, items []Item) []byte {
	dst = wire.AppendUint(dst, uint64(len(items)))
	for i := range items {
		dst = items[i].append(dst)
	}
	return dst
}

// DecodeItems reads what AppendItems wrote.
func DecodeItems(r *wire.Reader) (items []Item) {
	for range r.Count(10) {
		items = append(items, decodeItem(r))
	}
	return items
}

// Decode reads what Append wrote into a new state.
func Decode(r *wire.Reader) (*State, error) { return decode(r, nil) }

// decode is Decode for a state whose list of messages begins with some that were read separately.
func decode(r *wire.Reader, earlier []*Message) (*State, error) {
	st := New()
	version := r.Byte()
	if err := format.Check("session state", version, stateVersion, fencingVersion); err != nil {
		return nil, err
	}
	st.now, st.serial = r.Int(), r.Uint()
	messages := append([]*Message{nil}, earlier...)
	for range r.Count(6) {
		messages = append(messages, DecodeMessage(r))
	}
	at := func() *Message {
		i := r.Uint()
		if i >= uint64(len(messages)) {
			return nil
		}
		return messages[i]
	}
	for range r.Count(10) {
		s := decodeSession(r, at)
		if r.Err() != nil {
			return nil, r.Err()
		}
		if s == nil {
			return nil, fmt.Errorf("session without its messages: %w", wire.ErrShort)
		}
		st.adopt(s)
	}
	for range r.Count(2) {
		f, turn := r.String(), r.Uint()
		if g := st.groups[f]; g != nil {
			g.turn = turn
		}
	}
	for range r.Count(1) {
		if m := at(); m != nil {
			st.retained.put(m)
			st.kept += m.Bytes()
		}
	}
	st.nextWill = r.Uint()
	for range r.Count(3) {
		w := Will{ID: r.Uint(), Client: r.String(), Message: at()}
		if w.Message != nil {
			st.wills.add(w)
		}
	}
	for range r.Count(4) {
		node := r.String()
		st.origins[node] = &origin{r.Uint(), r.Uint(), clone(r.Blob())}
	}
	for range r.Count(1) {
		k := r.Uint()
		st.keys = append(st.keys, k)
		st.known[k] = struct{}{}
	}
	for range r.Count(3) {
		g := GivenUp{Owner{r.String(), r.Uint()}, r.Uint()}
		st.givenUp[g.Node] = g
	}
	st.drops = Drops{r.Uint(), r.Uint(), r.Uint()}
	if version >= overflowVersion {
		st.level = overflowLevel
		for range r.Count(8) {
			st.returned.ReplaceOrInsert(Will{ID: r.Uint(), Group: r.String(), Message: DecodeMessage(r)})
		}
	}
	if version >= fencingVersion {
		st.decodeFencing(r)
	}
	st.effects = Effects{}
	return st, r.Err()
}

// decodeSession returns nil when the session refers to a message that is not there.
func decodeSession(r *wire.Reader, at func() *Message) *state {
	s := &state{client: r.String(), identity: r.String(), epoch: r.Uint(), owner: Owner{r.String(), r.Uint()}}
	flags := r.Byte()
	s.connected, s.durable = flags&connectedFlag != 0, flags&durableState != 0
	s.since, s.expiry = r.Int(), r.Int()
	s.limits = limits{count: int(min(r.Uint(), queueMaxMax)), bytes: int(min(r.Uint(), queueBytesMax)), age: r.Int()}
	if flags&overflowFlag != 0 {
		s.limits.overflow = int(min(r.Uint(), queueBytesMax))
	}
	for range r.Count(3) {
		s.subs.Put(&sub{s, DecodeSubscription(r)})
	}
	s.sent = r.Uint()
	s.first = max(r.Uint(), 1)
	n := r.Count(1)
	for i := range n {
		var it Item
		flags := r.Byte()
		if it.setFlags(flags); flags&groupFlag != 0 {
			it.group = unique.Make(r.String()).Value()
		}
		it.Seq = s.first + uint64(i)
		if !it.acked {
			it.at, it.Message = r.Int(), at()
			it.IDs = decodeIDs(r)
			if it.Message == nil {
				return nil
			}
			s.live++
			s.bytes += it.Message.Bytes()
		}
		s.queue = append(s.queue, it)
	}
	for range r.Count(4) {
		s.received = append(s.received, receipt{uint16(r.Uint()), r.Uint(), r.Bool(), r.String()})
	}
	if will := r.Blob(); len(will) > 0 {
		w := wire.NewReader(will)
		if s.will = pack(DecodeMessage(w)); w.Err() != nil {
			return nil
		}
	}
	s.willDelay = r.Int()
	s.willAt, s.endAt = r.Int(), r.Int()
	return s
}

// adopt puts a decoded session into the tables that follow from it.
func (st *State) adopt(s *state) {
	st.sessions[s.client] = s
	st.ordered.ReplaceOrInsert(s)
	s.owner = st.ownerOf(s.owner.Node, s.owner.Epoch)
	for _, v := range s.subs {
		st.enlist(v)
	}
	if s.connected {
		st.owners[s.owner]++
	}
	st.queued += s.bytes
	if len(s.queue) > 0 {
		st.backlog[s] = struct{}{}
	}
	st.arm(s)
}
