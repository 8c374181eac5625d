package node

import (
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/broker/poll"
)

// memListener accepts the connections that are sent to a channel.
type memListener struct {
	conns  <-chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (l *memListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *memListener) Close() error   { l.once.Do(func() { close(l.closed) }); return nil }
func (l *memListener) Addr() net.Addr { return memAddr }

var memAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1883}

// memConn is the server's end of a connection without a socket. Like a socket under epoll, it needs no goroutine while
// idle. Reads time out at once instead of blocking, so CONNECT must be there before it is accepted.
type memConn struct {
	receive func(p []byte) (rest []byte) // the client
	partial []byte                       // written but not consumed by receive

	mu            sync.Mutex
	in            []byte
	ready         func()
	armed, closed bool
}

// change runs f under the lock and wakes the server if it waits for the result.
func (c *memConn) change(f func()) {
	c.mu.Lock()
	f()
	wake := c.armed && (len(c.in) > 0 || c.closed)
	c.armed = c.armed && !wake
	c.mu.Unlock()
	if wake {
		c.ready()
	}
}

func (c *memConn) send(p []byte)           { c.change(func() { c.in = append(c.in, p...) }) }
func (c *memConn) Close() error            { c.change(func() { c.closed = true }); return nil }
func (c *memConn) Forget()                 { c.change(func() { c.armed = false }) }
func (c *memConn) OnReadable(ready func()) { c.ready = ready }

func (c *memConn) Arm() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.armed = len(c.in) == 0 && !c.closed; !c.armed {
		go c.ready() // the caller holds a lock that ready takes
	}
	return nil
}

func (c *memConn) TryRead(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := copy(p, c.in)
	if c.in = c.in[n:]; len(c.in) == 0 {
		c.in = nil
	}
	switch {
	case n > 0:
		return n, nil
	case c.closed:
		return 0, io.EOF
	}
	return 0, poll.ErrWouldBlock
}

func (c *memConn) Read(p []byte) (int, error) {
	n, err := c.TryRead(p)
	if err == poll.ErrWouldBlock {
		err = os.ErrDeadlineExceeded
	}
	return n, err
}

func (c *memConn) Write(p []byte) (int, error) {
	c.partial = append([]byte(nil), c.receive(append(c.partial, p...))...)
	return len(p), nil
}

func (c *memConn) LocalAddr() net.Addr              { return memAddr }
func (c *memConn) RemoteAddr() net.Addr             { return memAddr }
func (c *memConn) SetDeadline(time.Time) error      { return nil }
func (c *memConn) SetReadDeadline(time.Time) error  { return nil }
func (c *memConn) SetWriteDeadline(time.Time) error { return nil }
