package session

import (
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// message brings a message to the durable sessions whose subscriptions match, and
// keeps it if it is to be retained.
func (st *State) message(r *wire.Reader) (Status, []byte) {
	m, keep := DecodeMessage(r), r.Bool()
	key := Key{r.String(), r.Uint()}
	var groups []string
	for range r.Count(1) {
		groups = append(groups, r.String())
	}
	refusable := r.Len() > 0 && r.Bool()
	acknowledged := !refusable || r.Len() > 0 && r.Bool() // even if it cannot be retained
	if r.Err() != nil {
		return StatusInvalid, nil
	}
	if key != (Key{}) && st.repeats(key) {
		return StatusOK, nil
	}
	if refusable && (keep && !st.mayRetain(m) || !st.mayFanOut(m, groups)) {
		return StatusNoMemory, nil
	}
	if keep && !st.mayRetain(m) {
		st.skipRetaining(m)
	} else if keep && !st.retain(m) {
		if !acknowledged || replaysWithoutSkippedRetaining(st.level) {
			return StatusFull, nil
		}
		st.skipRetaining(m)
	}
	if key != (Key{}) {
		st.remember(key)
	}
	if m.Expired(st.now) {
		return StatusOK, nil
	}
	if refusable {
		st.admitted = m
	}
	st.fanOut(m, groups)
	st.admitted = nil
	return StatusOK, nil
}

// skipRetaining counts a message that is delivered although it cannot be retained.
func (st *State) skipRetaining(m *Message) {
	st.retain(&Message{Topic: m.Topic}) // an outdated value must not remain
	st.drops.Full++
}

// fanOut queues m once per session, with the highest quality of service of the
// subscriptions that match and all their identifiers.
func (st *State) fanOut(m *Message, groups []string) {
	matched := st.matched[:0]
	st.index.Match(m.Topic, func(v *sub) {
		if m.For(v.s.client, v.NoLocal) {
			matched = append(matched, v)
		}
	})
	slices.SortFunc(matched, func(a, b *sub) int { return strings.Compare(a.s.client, b.s.client) })
	for rest := matched; len(rest) > 0; {
		s, it := rest[0].s, Item{Message: m}
		for ; len(rest) > 0 && rest[0].s == s; rest = rest[1:] {
			it.join(rest[0])
		}
		slices.Sort(it.IDs)
		if it.QoS > 0 { // of QoS 0 goes from node to node
			st.enqueue(s, it)
		}
	}
	clear(matched)
	st.matched = matched
	st.toGroups(m, groups)
}

// toGroups queues m for one member of each of the shared groups.
func (st *State) toGroups(m *Message, groups []string) {
	for _, f := range groups {
		v, reassigns := st.next(f), !replaysWithoutReassignment(st.level)
		if v == nil {
			if reassigns && m.QoS > 0 { // the member left while the message was on its way
				st.giveBack(m, f)
			}
			continue
		}
		it := Item{Message: m}
		if it.join(v); reassigns {
			it.group = v.Filter
		}
		st.enqueue(v.s, it)
	}
}

func (it *Item) join(v *sub) {
	it.QoS = max(it.QoS, min(v.QoS, it.Message.QoS))
	it.Retain = it.Retain || it.Message.Retain && v.RetainAsPublished
	if v.ID > 0 {
		it.IDs = append(it.IDs, v.ID)
	}
}

// enqueue puts an item into a session's queue, or counts that it does not fit.
func (st *State) enqueue(s *state, it Item) {
	if it.QoS == 0 {
		if s.connected {
			st.deliver(s, it)
		}
		return
	}
	if !s.durable {
		return
	}
	if !st.mayQueue(s, it.Message) || !st.room(s, it.Message) {
		st.drops.Full++
		st.effects.Dropped = append(st.effects.Dropped, Dropped{s.client, it.Message.Topic})
		return
	}
	st.touch(s)
	st.chargeQueued(s, it.Message)
	it.Seq, it.at = s.last()+1, st.now
	s.queue = append(s.queue, it)
	s.noteExpiry(&it)
	s.live++
	s.bytes += it.Message.Bytes()
	st.queued += it.Message.Bytes()
	st.backlog[s] = struct{}{}
	if s.connected {
		st.deliver(s, it)
	} else {
		st.arm(s)
	}
}

func (st *State) deliver(s *state, it Item) {
	st.effects.Deliveries = append(st.effects.Deliveries, Delivery{s.owner.Node, s.epoch, s.client, it})
}

// room makes room by what has expired, and tells whether there is enough.
func (st *State) room(s *state, m *Message) bool {
	fits := func() bool {
		return len(s.queue) < s.limits.count && s.bytes+m.Bytes() <= s.limits.bytes || st.mayOverflow(s, m)
	}
	if fits() {
		return true
	}
	return !s.connected && st.dropExpired(s) && fits() // what is in the queue of a connected client may be on its way
}

// ack ends the item with a number.
func (st *State) ack(s *state, seq uint64) {
	if it := s.item(seq); it != nil {
		st.settle(s, it)
		st.trim(s)
	}
}

func (s *state) item(seq uint64) *Item {
	if seq < s.first || seq > s.last() {
		return nil
	}
	it := &s.queue[seq-s.first]
	if it.acked {
		return nil
	}
	return it
}

func (st *State) settle(s *state, it *Item) {
	it.acked = true
	s.live--
	s.bytes -= it.Message.Bytes()
	st.queued -= it.Message.Bytes()
	it.Message, it.IDs, it.group = nil, nil, ""
}

// trim takes what is done with off the head of the queue.
func (st *State) trim(s *state) {
	n := 0
	for n < len(s.queue) && s.queue[n].acked {
		n++
	}
	s.queue = s.queue[n:]
	s.first += uint64(n)
	if len(s.queue) == 0 {
		s.queue = nil
		s.expiries = nil
		delete(st.backlog, s)
	}
}
