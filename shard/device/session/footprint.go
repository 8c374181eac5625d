package session

import (
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// Ending implements footprint.Accountable.
func (*Component) Ending() string { return "after mqtt.sessions.expiry_max offline" }

// UnchargedBytes implements footprint.Accountable.
func (*Component) UnchargedBytes() int { return 0 }

// Holdings implements footprint.Accountable. A message that is in several queues counts for the first of them.
func (c *Component) Holdings(lock sync.Locker) []footprint.Holding {
	lock.Lock()
	st, kept := c.State, c.Kept()
	messages := newMessageSample(st)
	lock.Unlock()

	sessions := footprint.Holding{Kind: "sessions and subscriptions", OwnerType: "client"}
	queues := footprint.Holding{Kind: "session queues", OwnerType: "client", Ending: "on delivery, or with the session"}
	offline := footprint.Holding{Kind: footprint.KindOfflineSessions, OwnerType: "client ID prefix"}
	st.eachSession(lock, func(s *state) {
		own := sessionBytes + len(s.will) + len(s.subs)*subscriptionBytes
		if st.isStray(s) {
			offline.Add(prefixOf(s.client), own+messages.queueBytes(s))
			return
		}
		sessions.Add(s.client, own)
		if len(s.queue) > 0 && s.connected {
			queues.AddMany(s.client, s.live, s.bytes)
		} else if len(s.queue) > 0 {
			queues.AddMany(s.client, s.live, messages.queueBytes(s))
		}
	})
	return []footprint.Holding{sessions, queues, offline, kept.holding()}
}

// eachSession visits the sessions in order, with lock held. It releases the lock after about as much work as a view does.
func (st *State) eachSession(lock sync.Locker, visit func(*state)) {
	for next, more := "", true; more; {
		more = false
		work := 0
		lock.Lock()
		for s := range st.from(next) {
			if work >= viewItems {
				next = s.client
				more = true
				break
			}
			work += viewItems/viewStep + len(s.queue)
			visit(s)
		}
		lock.Unlock()
	}
}

// prefixOf returns the letters that a client ID begins with, and a separator behind them. Programs that generate their IDs
// keep this part constant. An ID that begins otherwise is its own prefix.
func prefixOf(client string) string {
	end := strings.IndexFunc(client, func(r rune) bool { return !unicode.IsLetter(r) })
	switch {
	case end <= 0:
		return client
	case strings.ContainsRune("-_./:", rune(client[end])):
		return client[:end+1]
	}
	return client[:end]
}

// sampledMax bounds the memory with which shared messages are recognized. Beyond it, a sample stands for all of them.
const sampledMax = 1 << 15

type messageSample struct {
	every uint64
	seed  maphash.Seed
	seen  map[*Message]struct{}
}

func newMessageSample(st *State) *messageSample {
	most := st.queued / (2 * messageOverhead) // of a usual size
	return &messageSample{every: uint64(1 + min(most/sampledMax, 63)), seed: maphash.MakeSeed(), seen: map[*Message]struct{}{}}
}

// queueBytes returns the memory of a queue, without the messages that an earlier queue has as well.
func (x *messageSample) queueBytes(s *state) int {
	bytes := len(s.queue) * itemBytes
	for i := range s.queue {
		m := s.queue[i].Message
		if m == nil {
			continue
		}
		weight := 1
		if len(m.Payload) < sampledBelowBytes {
			weight = int(x.every)
		}
		if weight > 1 && maphash.Comparable(x.seed, m)%x.every != 0 {
			continue
		}
		if _, counted := x.seen[m]; !counted {
			x.seen[m] = struct{}{}
			bytes += weight * m.Bytes()
		}
	}
	return bytes
}

// sampledBelowBytes is the size from which messages are too few for a sample.
const sampledBelowBytes = 4 << 10

// holding attributes retained messages to the device of their topic, or else to their sender.
func (k Kept) holding() footprint.Holding {
	h := footprint.Holding{Kind: footprint.KindRetained, OwnerType: "device or client", Ending: "when cleared or expired, or with the device"}
	bySender := map[string]share{}
	k.tree.Ascend(func(m *Message) bool {
		if id := DeviceOf(m.Topic); id != "" {
			h.Add(id, m.Bytes())
		} else {
			countShare(bySender, m.Origin, 1, m.Bytes())
		}
		return true
	})
	for _, sender := range slices.Sorted(maps.Keys(bySender)) {
		h.AddMany(sender, bySender[sender].messages, bySender[sender].bytes)
	}
	return h
}
