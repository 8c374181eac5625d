package quarantine

import (
	"cmp"
	"slices"
)

// spareDivisor makes a full quarantine free 1% of its capacity, so that many messages share the cost of counting the senders.
const spareDivisor = 100

// Sender is the device of a message, or else its topic.
func (q *Message) Sender() string { return cmp.Or(q.Device, q.Topic) }

// share has the messages of one sender.
type share struct {
	positions []int // in State.items, ascending
	weight    int
}

// pool has either the waiting messages or all others.
type pool struct {
	shares []*share // in the order of their first messages, which breaks ties alike on all replicas
	weight int
}

// makeRoom restores the bounds. It depends only on the messages, so a replica that was restored decides alike.
func (q *State) makeRoom(level uint32) {
	if q.bytes > bytesMax {
		q.evict(level, q.bytes-bytesMax+bytesMax/spareDivisor, (*Message).size)
	}
	if len(q.items) > most {
		q.evict(level, len(q.items)-most+most/spareDivisor, func(*Message) int { return 1 })
	}
}

// evict drops messages that weigh excess together. Each is the oldest of the largest sender in the larger pool.
func (q *State) evict(level uint32, excess int, weigh func(*Message) int) {
	waiting := q.poolOf(level, true, weigh)
	others := q.poolOf(level, false, weigh)
	for excess > 0 {
		from := others
		if waiting.weight > others.weight {
			from = waiting
		}
		largest := slices.MaxFunc(from.shares, func(a, b *share) int { return cmp.Compare(a.weight, b.weight) })
		oldest := &q.items[largest.positions[0]]
		weight := weigh(oldest)
		largest.positions = largest.positions[1:]
		largest.weight -= weight
		from.weight -= weight
		excess -= weight
		q.bytes -= oldest.size()
		oldest.ID = 0
	}
	q.items = slices.DeleteFunc(q.items, func(m Message) bool { return m.ID == 0 })
}

// poolOf groups messages by sender. All senders of a single message with the same cause form one share, because a faulty
// device may invent an ID or a topic each time.
func (q *State) poolOf(level uint32, waiting bool, weigh func(*Message) int) *pool {
	var positions []int
	counts := map[string]int{}
	for i := range q.items {
		if m := &q.items[i]; m.waitsAt(level) == waiting {
			positions = append(positions, i)
			counts[m.Sender()]++
		}
	}
	type key struct{ sender, cause string }
	shares := map[key]*share{}
	p := &pool{}
	for _, i := range positions {
		m := &q.items[i]
		k := key{sender: m.Sender()}
		if counts[k.sender] == 1 {
			k = key{cause: causeOf(m.Reason)}
		}
		s := shares[k]
		if s == nil {
			s = &share{}
			shares[k] = s
			p.shares = append(p.shares, s)
		}
		s.positions = append(s.positions, i)
		s.weight += weigh(m)
		p.weight += weigh(m)
	}
	return p
}

// causeOf returns the beginning of a reason, which is too short to contain the names and values that vary.
func causeOf(reason string) string {
	const causeBytes = 7
	return reason[:min(len(reason), causeBytes)]
}
