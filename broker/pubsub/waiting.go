package pubsub

import "github.com/sluice-iot/sluice/shard/device/session"

// waitingPublish is one that must wait until this node knows who wants it.
type waitingPublish struct {
	m      *session.Message
	key    session.Key
	chosen takers
	done   func(error)
}

// waitingList keeps publishes in their order. Hub.waitMu guards it.
type waitingList struct {
	list    []waitingPublish
	bytes   int
	routing bool // some that waited are on their way
}

func (l *waitingList) busy() bool { return len(l.list) > 0 || l.routing }

// mayRoute reports whether this node may decide who wants a message. If not, the message waits and is routed later, in order.
func (h *Hub) mayRoute(w waitingPublish) bool {
	h.waitMu.Lock()
	defer h.waitMu.Unlock()
	waiting := &h.waiting
	ready := h.isFresh
	room := laneBytesMax
	switch {
	case committed(w.m):
		waiting = &h.unrouted
		ready = h.mayFollow
		room = heldPublishesMax
	case !w.m.Urgent():
		room -= room / 4 // as in the lanes that it goes to
	}
	if !waiting.busy() && ready() {
		return true
	}
	if waiting.bytes+w.m.Bytes() > room {
		go w.done(ErrBusy)
		return false
	}
	waiting.bytes += w.m.Bytes()
	waiting.list = append(waiting.list, w)
	return false
}

// routeWaiting routes the publishes of a list once ready allows it. ready is called with waitMu held.
func (h *Hub) routeWaiting(waiting *waitingList, ready func() bool) {
	h.waitMu.Lock()
	defer h.waitMu.Unlock()
	for len(waiting.list) > 0 && ready() {
		batch := waiting.list
		*waiting = waitingList{routing: true}
		h.waitMu.Unlock()
		for _, w := range batch {
			h.route(w.m, w.key, w.chosen, w.done)
		}
		h.waitMu.Lock()
		waiting.routing = false
	}
}
