package coap

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pion/dtls/v3"
	"github.com/pion/dtls/v3/pkg/protocol/handshake"
)

const (
	// An idle session is parked: it keeps its keys and sequence numbers, but no goroutine or buffer.
	parkAfter        = 5 * time.Second
	parkAfterCrowded = 200 * time.Millisecond
	crowdedFrom      = 1024 // sessions that are awake
	recordBytesMax   = 8192 // the limit of pion/dtls

	// parkWaits divides the idle time. If the process pauses, one read can time out although a datagram is waiting.
	parkWaits = 4
)

// session is a DTLS association with one client.
type session struct {
	table  *sessions
	id     uint64
	random [handshake.RandomLength]byte
	origin route // of the handshake
	proof  proof
	offer  keyOffer

	credential uint64 // see proof.hash; guarded by sessions.routing

	requests atomic.Int32
	used     atomic.Bool // the client has sent data, so it no longer needs the end of the handshake

	mu     sync.Mutex
	link   *link       // nil while parked
	state  *dtls.State // while parked
	remote netip.AddrPort
	heard  time.Time
	waits  int // read timeouts since then
	ended  bool
}

func (s *session) deliver(d datagram) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended || !encrypted(d.data) && (s.used.Load() || s.link == nil) {
		return
	}
	if s.link == nil {
		l, state, remote := newLink(s), s.state, net.UDPAddrFromAddrPort(s.remote)
		s.link, s.state = l, nil
		s.table.running.Go(func() {
			s.run(l, func(l *link) (*dtls.Conn, error) { return dtls.ResumeWithOptions(state, l, remote, quiet) })
		})
	}
	s.heard = time.Now()
	s.waits = 0
	select {
	case s.link.inbox <- &d:
	default:
		s.table.metrics.unanswered.WithLabelValues("queue_full").Inc()
	}
}

// run serves the session until it is parked or has ended.
func (s *session) run(l *link, open func(*link) (*dtls.Conn, error)) {
	s.table.awake.Add(1)
	defer s.table.awake.Add(-1)
	conn, err := open(l)
	if err != nil {
		s.end()
		return
	}
	defer conn.Close()
	buf := make([]byte, recordBytesMax)
	for l.ctx.Err() == nil {
		idle := s.idleTimeout()
		_ = conn.SetReadDeadline(time.Now().Add(idle / parkWaits)) // never fails
		n, err := conn.Read(buf)
		switch {
		case err == nil:
			s.used.Store(true)
			s.requests.Add(1)
			request := bytes.Clone(buf[:n])
			l.afterDatagram(func() { s.serve(conn, request) })
		case errors.Is(err, context.DeadlineExceeded):
			if s.park(conn, idle) {
				return
			}
		case errors.Is(err, io.EOF), errors.Is(err, dtls.ErrConnClosed):
			l.cancel()
		}
	}
	l.finishDatagram() // a request can directly precede close_notify
	s.end()
}

func (s *session) idleTimeout() time.Duration {
	switch crowded, used := s.table.awake.Load() >= crowdedFrom, s.used.Load(); {
	case crowded && used:
		return parkAfterCrowded
	case crowded || used:
		return parkAfter
	}
	return handshakeTimeout
}

func (s *session) serve(conn *dtls.Conn, data []byte) {
	s.table.established.Get(s.id)
	from := conn.RemoteAddr().(*net.UDPAddr).AddrPort()
	s.table.Server.receive(&peer{id: peerID{session: s.id}, address: from, verified: from.Addr() == s.origin.remote.Addr(), proof: &s.proof, finish: func(reply []byte) {
		to := conn.RemoteAddr().(*net.UDPAddr).AddrPort()
		if to.Addr() != s.origin.remote.Addr() && to.Addr() != from.Addr() && len(reply) > amplificationMax*len(data) {
			s.table.metrics.unanswered.WithLabelValues("address_changed").Inc() // a retransmission gets a smaller reply
		} else if reply != nil {
			_, _ = conn.Write(reply) // fails only if the session has ended
		}
		s.requests.Add(-1)
	}}, data)
}

func (s *session) park(conn *dtls.Conn, idle time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waits++
	if s.waits < parkWaits || s.requests.Load() > 0 || time.Since(s.heard) < idle {
		return false
	}
	s.link.cancel() // first, so that no record is sent with a nonce that the saved state uses again
	state, ok := conn.ConnectionState()
	if ok {
		state.PeerCertificates = nil // the proof has them
		s.link, s.state, s.remote = nil, &state, conn.RemoteAddr().(*net.UDPAddr).AddrPort()
	}
	return ok
}

func (s *session) end() {
	s.mu.Lock()
	if s.ended = true; s.link != nil {
		s.link.cancel()
	}
	s.mu.Unlock()
	s.table.remove(s)
}
