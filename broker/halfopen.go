package broker

import (
	"container/list"
	"errors"
	"net"
	"sync"
	"time"
)

const (
	// halfOpenMin is how long a connection that has sent nothing is sure of its place. A quick client needs no more.
	halfOpenMin = time.Second
	// partialGrace is the silence that is allowed within a client's first message: more than a round trip of 4 s.
	partialGrace = 5 * time.Second
	// answeredShare of the handshake timeout is the silence that is allowed after a response, while the client computes.
	answeredShare = 3

	// Silent connections are replaced at a quarter of the places per second, and at least at turnoverMin. The others keep
	// their places, so that some slow devices finish however many arrive.
	turnoverShare = 4
	turnoverMin   = 2048

	// A place has room for placeInputBytes, which is several times a certificate chain. One place in largeShare, and at
	// least largeMin, may have more.
	placeInputBytes = 16 << 10
	largeShare      = 8
	largeMin        = 512
)

var errNoRoomForInput = errors.New("too many connections are sending large handshakes")

// halfOpen holds the connections that have not sent a whole CONNECT. If all places are taken, a new connection replaces
// one that makes no progress, or else waits in the kernel's queue.
type halfOpen struct {
	max           int
	answeredGrace time.Duration
	freed         chan struct{} // holds one while there may be room for a listener that waits

	mu sync.Mutex
	// Each list has *entrant, by the time of the latest progress.
	fresh    list.List // have sent nothing, for less than halfOpenMin
	silent   list.List // have sent nothing for longer
	partial  list.List // have sent a part of their first message
	answered list.List // have had a response
	queued   list.List // wait for the node, and are never replaced
	large    int       // entrants beyond placeInputBytes
	closed   bool      // new connections are closed at once
}

// entrant is the place of one connection.
type entrant struct {
	nc    net.Conn
	stage string // what the node is waiting for; owned by the connection's goroutine

	// halfOpen.mu guards the other fields.
	at        time.Time
	in        *list.List // nil once the place is given back
	as        *list.Element
	bytes     int
	large     bool
	displaced bool
}

// The stages of a connection before its CONNECT is complete.
const (
	stageProxy     = "the PROXY header"
	stageTLS       = "the TLS handshake"
	stageWebSocket = "the WebSocket upgrade"
	stageConnect   = "CONNECT"
)

// enter gives nc a place, and waits until there is one. Each listener calls it in the order of arrival.
func (h *halfOpen) enter(nc net.Conn) *entrant {
	for {
		place, wait := h.tryEnter(nc)
		if place != nil {
			return place
		}
		timer := time.NewTimer(wait)
		select {
		case <-h.freed:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// tryEnter gives nc a place, or returns the time until the next attempt.
func (h *halfOpen) tryEnter(nc net.Conn) (*entrant, time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.closed:
		_ = nc.Close() // its reader finds out
	case h.lenLocked() >= h.max:
		if wait := h.displaceLocked(); wait > 0 {
			return nil, wait
		}
	}
	p := &entrant{nc: nc}
	h.moveLocked(p, &h.fresh)
	if h.closed || h.lenLocked() < h.max {
		h.signal() // another listener may wait, too
	}
	return p, 0
}

// displaceLocked closes one connection that makes no progress and returns 0, or returns the time until there may be one.
func (h *halfOpen) displaceLocked() time.Duration {
	now := time.Now()
	wait := halfOpenMin
	for h.fresh.Len() > 0 {
		p := h.fresh.Front().Value.(*entrant)
		if left := halfOpenMin - now.Sub(p.at); left > 0 {
			wait = left
			break
		}
		h.moveLocked(p, &h.silent)
	}
	var victim *list.Element
	switch {
	case h.silent.Len() > 0 && h.fresh.Len() < max(turnoverMin, h.max/turnoverShare):
		victim = h.silent.Back() // the oldest would be the next to finish
	case stalled(&h.partial, now, partialGrace):
		victim = h.partial.Front()
	case stalled(&h.answered, now, h.answeredGrace):
		victim = h.answered.Front()
	default:
		return wait
	}
	p := victim.Value.(*entrant)
	p.displaced = true
	h.moveLocked(p, nil)
	_ = p.nc.Close() // its reader finds out
	return 0
}

// stalled reports whether the first entrant of a list has made no progress within the grace period.
func stalled(entrants *list.List, now time.Time, grace time.Duration) bool {
	return entrants.Len() > 0 && now.Sub(entrants.Front().Value.(*entrant).at) >= grace
}

// displace closes up to n connections that make no progress.
func (h *halfOpen) displace(n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for range n {
		if h.displaceLocked() > 0 {
			return
		}
	}
}

// moveLocked puts a place behind the others of a list; nil gives it back.
func (h *halfOpen) moveLocked(p *entrant, to *list.List) {
	if p.in != nil {
		p.in.Remove(p.as)
	}
	p.in = to
	p.as = nil
	if to != nil {
		p.at = time.Now()
		p.as = to.PushBack(p)
	} else if p.large {
		p.large = false
		h.large--
	}
}

// received records progress: n bytes from the client.
func (h *halfOpen) received(p *entrant, n int) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch p.in {
	case nil:
		return nil
	case &h.answered:
		h.moveLocked(p, &h.answered)
	default:
		h.moveLocked(p, &h.partial)
	}
	p.bytes += n
	if p.bytes <= placeInputBytes || p.large {
		return nil
	}
	if h.large >= max(largeMin, h.max/largeShare) {
		return errNoRoomForInput
	}
	p.large = true
	h.large++
	return nil
}

// hold is for a client that waits for the node, until answer.
func (h *halfOpen) hold(p *entrant) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p.in != nil {
		h.moveLocked(p, &h.queued)
	}
}

// answer records that the node responds, so that the client needs a round trip and time to compute.
func (h *halfOpen) answer(p *entrant) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p.in != nil {
		h.moveLocked(p, &h.answered)
	}
}

func (h *halfOpen) signal() {
	select {
	case h.freed <- struct{}{}:
	default:
	}
}

// remove gives a place back, and reports whether its connection was closed to make room.
func (h *halfOpen) remove(p *entrant) (displaced bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.moveLocked(p, nil)
	h.signal()
	return p.displaced
}

func (h *halfOpen) closeAll() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	for _, l := range h.lists() {
		for e := l.Front(); e != nil; e = e.Next() {
			_ = e.Value.(*entrant).nc.Close() // its reader finds out
		}
	}
	h.signal()
}

func (h *halfOpen) lists() [5]*list.List {
	return [...]*list.List{&h.fresh, &h.silent, &h.partial, &h.answered, &h.queued}
}

func (h *halfOpen) len() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.lenLocked()
}

func (h *halfOpen) lenLocked() (n int) {
	for _, l := range h.lists() {
		n += l.Len()
	}
	return n
}

// Unfinished is a connection that the broker has closed before its CONNECT was complete.
type Unfinished struct {
	Remote net.Addr
	Stage  string // what the broker was waiting for, such as "the TLS handshake"
	// Displaced says that the connection was closed to make room. Otherwise Config.HandshakeTimeout was over.
	Displaced bool
}
