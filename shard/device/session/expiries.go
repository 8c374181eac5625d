package session

import "container/heap"

// expiries is a heap of the items of a full queue that can expire. It is derived from the queue, and lets a full queue drop
// a message without a search. It may also have items that have left the queue.
type expiries []expiry

type expiry struct {
	at  int64
	seq uint64
}

func (e expiries) Len() int           { return len(e) }
func (e expiries) Swap(i, j int)      { e[i], e[j] = e[j], e[i] }
func (e expiries) Less(i, j int) bool { return e[i].at < e[j].at }
func (e *expiries) Push(x any)        { *e = append(*e, x.(expiry)) }
func (e *expiries) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

func (e expiries) due(now int64) bool { return len(e) > 0 && e[0].at <= now }

// noteExpiry keeps the heap of a session, if it has one, up to date with a new item.
func (s *state) noteExpiry(it *Item) {
	switch {
	case s.expiries == nil || it.Message.Expires == 0:
	case len(*s.expiries) > 2*len(s.queue): // mostly items that have left
		s.expiries = nil
	default:
		heap.Push(s.expiries, expiry{it.Message.Expires, it.Seq})
	}
}

func (s *state) indexExpiries() {
	s.expiries = new(expiries)
	for i := range s.queue {
		if it := &s.queue[i]; !it.acked && it.Message.Expires != 0 {
			*s.expiries = append(*s.expiries, expiry{it.Message.Expires, it.Seq})
		}
	}
	heap.Init(s.expiries)
}

// dropExpired removes the expired messages from the queue of an offline client, and reports whether there may have been any.
func (st *State) dropExpired(s *state) bool {
	if len(s.queue) == 0 {
		return false
	}
	if s.expiries == nil {
		s.indexExpiries()
	}
	if !s.expiries.due(st.now) {
		return false
	}
	st.touch(s)
	if n := s.searchLength(); n < len(s.queue) && replaysWithoutFullExpiry(st.level) {
		for i := range s.queue[:n] {
			st.expire(s, &s.queue[i])
		}
	} else {
		for s.expiries.due(st.now) {
			if it := s.item(heap.Pop(s.expiries).(expiry).seq); it != nil {
				st.expire(s, it)
			}
		}
	}
	st.trim(s)
	return true
}

func (st *State) expire(s *state, it *Item) {
	if !it.acked && !it.Released && it.Message.Expired(st.now) {
		st.drops.Expired++
		st.settle(s, it)
	}
}
