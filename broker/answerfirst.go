package broker

import "time"

// behindAnswerMax messages of QoS 0 wait for the answer to a request. More are sent at once.
const behindAnswerMax = 16

// behindAnswer is what a session keeps back while a request of its client is served. Several requests make a list.
type behindAnswer struct {
	topics func(topic string) bool
	qos0   []*outgoing
	next   *behindAnswer
}

// Hold keeps messages on some topics from the client until release is called, once, so that it gets its answer before the news that its
// request brings about. Messages of QoS 1 and 2 behind them wait as well. topics does not block.
func (r *Request) Hold(topics func(topic string) bool) (release func()) {
	s, b := r.publish.conn.session, r.publish.conn.b
	if s == nil {
		return func() {}
	}
	h := &behindAnswer{topics: topics}
	s.mu.Lock()
	defer s.mu.Unlock()
	h.next, s.later = s.later, h
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		link := &s.later
		for *link != h {
			link = &(*link).next
		}
		if *link = h.next; s.gone {
			return
		}
		now := time.Now()
		for _, o := range h.qos0 {
			s.pass(b, o, now)
		}
		s.advance(b, now)
	}
}

// holding returns the entry of the list that keeps a topic back, or nil. h may be nil.
func (h *behindAnswer) holding(topic string) *behindAnswer {
	for h != nil && !h.topics(topic) {
		h = h.next
	}
	return h
}

// takes keeps a message of QoS 0 back if it has to wait. h may be nil.
func (h *behindAnswer) takes(o *outgoing) bool {
	if h = h.holding(o.m.Topic); h == nil || len(h.qos0) == behindAnswerMax {
		return false
	}
	h.qos0 = append(h.qos0, o)
	return true
}

// held reports whether the next message in the queue, which is not empty, has to wait. s.mu is held.
func (s *live) held() bool { return s.later != nil && s.later.holding(s.unsent.Peek().m.Topic) != nil }
