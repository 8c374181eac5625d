package session

import (
	"cmp"
	"slices"
)

// A backend that subscribes to a whole fleet receives thousands of times as much as a device, so limits that suit a
// million devices give it seconds of outage. It may therefore use the overflow, which is bounded per shard.

// mayOverflow reports whether m may be queued beyond the limits of s.
func (st *State) mayOverflow(s *state, m *Message) bool {
	return st.queued+m.Bytes() <= s.limits.overflow && s.fleetWide()
}

// fleetWide reports whether s has a filter that is not bound to one device or topic.
func (s *state) fleetWide() bool {
	return slices.ContainsFunc(s.subs, func(v *sub) bool {
		plain, shared := SplitShared(v.Filter)
		return shared || HomeOf(plain) == ""
	})
}

// overflowSearch bounds the search for expired messages in a queue that has overflowed, in a replay without full expiry.
const overflowSearch = 256

// searchLength is how many items of a full queue are checked for expiry.
func (s *state) searchLength() int {
	if s.limits.overflow > 0 && len(s.queue) > s.limits.count {
		return min(len(s.queue), overflowSearch)
	}
	return len(s.queue)
}

// Laggard is a fleet-wide subscriber whose queue needs attention.
type Laggard struct {
	Client    string
	Connected bool
	Queued    int     // messages
	Used      float64 // share of its capacity, from 0 to 1
}

// laggardUsed is the share of its capacity from which a queue is reported.
const laggardUsed = 0.75

// Laggards lists the fleet-wide subscribers whose queue is nearly full, or has overflowed while they are
// disconnected. The longest queue comes first.
func (st *State) Laggards() (out []Laggard) {
	for s := range st.backlog {
		used := max(float64(len(s.queue))/float64(max(s.limits.count, 1)), float64(s.bytes)/float64(max(s.limits.bytes, 1)))
		overflowed := used > 1 && !s.connected
		if s.limits.overflow > 0 {
			used = min(used, float64(st.queued)/float64(s.limits.overflow))
		}
		if (overflowed || used >= laggardUsed) && s.fleetWide() {
			out = append(out, Laggard{s.client, s.connected, s.live, min(used, 1)})
		}
	}
	slices.SortFunc(out, func(a, b Laggard) int {
		return cmp.Or(cmp.Compare(b.Queued, a.Queued), cmp.Compare(a.Client, b.Client))
	})
	return out
}
