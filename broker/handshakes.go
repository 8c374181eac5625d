package broker

import (
	"container/list"
	"errors"
	"io"
	"net"
	"runtime"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/broker/poll"
)

// handshakeBytesMax bounds what a client sends in a TLS handshake, all of which may have to be kept: its certificate with
// those above it takes some 5 KiB, and crypto/tls would take 256 KiB from everybody.
const handshakeBytesMax = 64 << 10

// handshakes bounds how many TLS handshakes compute at once, to half of the cores: the goroutines of ten thousand devices
// that come back would keep those of connected ones from all of them. The others wait, at most as many as there are places
// for half-open connections.
type handshakes struct {
	mu    sync.Mutex
	free  int
	begun list.List // of *handshakeTurn. They go first: what they have cost is lost if they give up
	fresh list.List // the same for a client's first message

	overtaken int // turns that the newest client has had in place of the oldest

	gaveUp   int       // clients that have hung up while they waited, without a pause of impatienceMemory
	gaveUpAt time.Time // the latest of them
}

// handshakeTurn is a handshake that waits; ready is closed when it may compute.
type handshakeTurn struct {
	ready chan struct{}
	since time.Time
	place *list.Element
	shed  bool // set before ready is closed: the connection gets no turn
}

const (
	// handshakeStale is the wait beyond which the newest client goes first. In the order of arrival, an overloaded node would
	// serve each client just as it gives up. Waiting clients are also checked for a closed connection at this interval.
	handshakeStale = time.Second
	// overtakenMax gives the oldest client one turn in 16, so that none waits forever.
	overtakenMax = 15

	// Clients that arrive together also give up together, many of them just after their handshake was computed. Once
	// impatientMin have given up, each turn that finds only stale clients closes the shedPerTurn oldest. These retry
	// out of step, so that there are new clients to serve. Patient clients alone never cause this.
	impatientMin     = 64
	impatienceMemory = time.Minute
	shedPerTurn      = 2
)

func newHandshakes() *handshakes { return &handshakes{free: max(1, runtime.GOMAXPROCS(0)/2)} }

// enter is answered with nil for a turn at once, else with a place in the queue.
func (h *handshakes) enter(begun bool) *handshakeTurn {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.free > 0 {
		h.free--
		return nil
	}
	turn := &handshakeTurn{ready: make(chan struct{}), since: time.Now()}
	queue := &h.fresh
	if begun {
		queue = &h.begun
	}
	turn.place = queue.PushBack(turn)
	return turn
}

func (h *handshakes) leave() {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.begun.Len() > 0:
		close(h.begun.Remove(h.begun.Front()).(*handshakeTurn).ready)
	case h.fresh.Len() > 0:
		h.shedStale()
		close(h.fresh.Remove(h.nextFresh()).(*handshakeTurn).ready)
	default:
		h.free++
	}
}

// shedStale leaves at least one handshake waiting. mu is held.
func (h *handshakes) shedStale() {
	impatient := h.gaveUp >= impatientMin && time.Since(h.gaveUpAt) < impatienceMemory
	if !impatient || h.fresh.Len() < impatientMin || time.Since(h.fresh.Back().Value.(*handshakeTurn).since) <= handshakeStale {
		return
	}
	for range shedPerTurn {
		turn := h.fresh.Remove(h.fresh.Front()).(*handshakeTurn)
		turn.shed = true
		close(turn.ready)
	}
}

// nextFresh chooses among the handshakes that have not begun. mu is held.
func (h *handshakes) nextFresh() *list.Element {
	oldest := h.fresh.Front()
	if time.Since(oldest.Value.(*handshakeTurn).since) > handshakeStale && h.overtaken < overtakenMax {
		h.overtaken++
		return h.fresh.Back()
	}
	h.overtaken = 0
	return oldest
}

// cancel removes a handshake whose client has hung up, unless its turn has come.
func (h *handshakes) cancel(turn *handshakeTurn) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	select {
	case <-turn.ready:
		return false
	default:
		h.begun.Remove(turn.place) // a list ignores the element of another
		h.fresh.Remove(turn.place)
		if time.Since(h.gaveUpAt) >= impatienceMemory {
			h.gaveUp = 0
		}
		h.gaveUp++
		h.gaveUpAt = time.Now()
		return true
	}
}

// handshake is that of one connection. It computes from the moment that it has read something until it reads or writes
// again, so that nobody keeps a core by being slow.
type handshake struct {
	all      *handshakes
	half     *halfOpen
	place    *entrant
	deadline time.Time // of the connection

	begun, computes bool
	bytes           int // read
}

// pause lets others compute.
func (h *handshake) pause() {
	if h.computes {
		h.computes = false
		h.all.leave()
	}
}

// respond is called before a write.
func (h *handshake) respond() {
	h.pause()
	h.half.answer(h.place)
}

// read is that of the socket, and waits for a turn to go on with what it has read.
func (h *handshake) read(nc *net.TCPConn, b []byte) (int, error) {
	h.pause()
	n, err := nc.Read(b)
	if h.bytes += n; h.bytes > handshakeBytesMax {
		return 0, errors.New("client handshake is too large")
	}
	if n == 0 {
		return 0, err
	}
	if err := h.half.received(h.place, n); err != nil {
		return 0, err
	}
	turn := h.all.enter(h.begun)
	if turn != nil {
		if err := h.wait(nc, turn); err != nil {
			return 0, err // with the bytes, crypto/tls might compute before it notices the error
		}
	}
	h.begun, h.computes = true, true
	return n, err
}

// wait is not the client's fault. If it counted, a node with more devices than it can serve in the time of one would let
// none of them in. Who has lost patience meanwhile costs nothing more, for the same reason.
func (h *handshake) wait(nc *net.TCPConn, turn *handshakeTurn) error {
	if !h.begun {
		h.half.hold(h.place)
		defer h.half.answer(h.place)
	}
	check := time.NewTicker(handshakeStale)
	defer check.Stop()
	for !h.computes {
		select {
		case <-turn.ready:
			if turn.shed {
				return errDisplaced
			}
			h.computes = true
		case <-check.C:
			if poll.Ended(nc) && h.all.cancel(turn) {
				return io.ErrUnexpectedEOF
			}
		}
	}
	if poll.Ended(nc) {
		return io.ErrUnexpectedEOF
	}
	h.deadline = h.deadline.Add(time.Since(turn.since))
	return nc.SetDeadline(h.deadline)
}
