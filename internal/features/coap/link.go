package coap

import (
	"context"
	"net"
	"os"
	"sync"
	"time"

	"github.com/pion/dtls/v3/pkg/protocol/handshake"
	"github.com/pion/transport/v5/deadline"
)

// link is one session's share of the socket, as a net.PacketConn.
type link struct {
	session  *session
	inbox    chan *datagram
	deadline *deadline.Deadline
	ctx      context.Context
	cancel   context.CancelFunc

	mu       sync.Mutex
	busy     bool     // pion/dtls is processing a datagram
	deferred []func() // see afterDatagram
}

const inboxDatagrams = 64

func newLink(s *session) *link {
	l := &link{session: s, inbox: make(chan *datagram, inboxDatagrams), deadline: deadline.New()}
	l.ctx, l.cancel = context.WithCancel(s.table.ctx)
	return l
}

func (l *link) ReadFrom(b []byte) (int, net.Addr, error) {
	l.finishDatagram()
	select {
	case d := <-l.inbox:
		l.mu.Lock()
		l.busy = true
		l.mu.Unlock()
		return copy(b, d.data), net.UDPAddrFromAddrPort(d.remote), nil
	case <-l.deadline.Done():
		return 0, nil, os.ErrDeadlineExceeded
	case <-l.ctx.Done():
		return 0, nil, net.ErrClosed
	}
}

// afterDatagram calls f once the current datagram, if any, is processed. pion/dtls delivers a record before it adopts the
// sender's address. The caller cannot wait instead, because it must read the datagram's other records.
func (l *link) afterDatagram(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.busy {
		l.deferred = append(l.deferred, f)
		return
	}
	f()
}

func (l *link) finishDatagram() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.busy = false
	for _, f := range l.deferred {
		f()
	}
	l.deferred = nil
}

func (l *link) WriteTo(b []byte, to net.Addr) (int, error) {
	if l.ctx.Err() != nil {
		return 0, net.ErrClosed
	}
	s := l.session
	if begins(b, handshake.TypeServerHello) {
		s.table.verify(s)
	}
	s.table.socket.send(b, route{to.(*net.UDPAddr).AddrPort(), s.origin.control})
	return len(b), nil
}

func (l *link) Close() error {
	l.cancel()
	return nil
}

func (l *link) SetReadDeadline(t time.Time) error {
	l.deadline.Set(t)
	return nil
}

func (l *link) SetDeadline(t time.Time) error    { return l.SetReadDeadline(t) }
func (l *link) SetWriteDeadline(time.Time) error { return nil }
func (l *link) LocalAddr() net.Addr              { return l.session.table.socket.conn.LocalAddr() }
