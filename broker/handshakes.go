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
	begun list.List // of chan struct{}, closed when it is its turn. They go first: what they have cost is lost if they give up
	fresh list.List // the same for a client's first message
}

func newHandshakes() *handshakes { return &handshakes{free: max(1, runtime.GOMAXPROCS(0)/2)} }

// enter is answered with nil for a turn at once, else with what is closed when it comes.
func (h *handshakes) enter(begun bool) <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.free > 0 {
		h.free--
		return nil
	}
	queue, turn := &h.fresh, make(chan struct{})
	if begun {
		queue = &h.begun
	}
	queue.PushBack(turn)
	return turn
}

func (h *handshakes) leave() {
	h.mu.Lock()
	defer h.mu.Unlock()
	queue := &h.begun
	if queue.Len() == 0 {
		queue = &h.fresh
	}
	if first := queue.Front(); first != nil {
		close(queue.Remove(first).(chan struct{}))
		return
	}
	h.free++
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
	turn := h.all.enter(h.begun)
	if turn != nil {
		err = h.wait(nc, turn)
	}
	h.begun, h.computes = true, true
	return n, err
}

// wait is not the client's fault. If it counted, a node with more devices than it can serve in the time of one would let
// none of them in. Who has lost patience meanwhile costs nothing more, for the same reason.
func (h *handshake) wait(nc *net.TCPConn, turn <-chan struct{}) error {
	since := time.Now()
	if !h.begun {
		h.half.hold(h.place)
		defer h.half.release(h.place)
	}
	<-turn
	if poll.Ended(nc) {
		return io.ErrUnexpectedEOF
	}
	h.deadline = h.deadline.Add(time.Since(since))
	return nc.SetDeadline(h.deadline)
}
