package slowlink

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

const (
	// attemptTime is for the write after a timeout, which needs only to be scheduled.
	attemptTime = time.Second
	// firmBelow keeps the short deadlines of connections that are being closed.
	firmBelow = 2 * time.Second
)

// Resume continues a write that has returned err. writeRest writes the remaining bytes and returns how many it wrote. renew
// sets the deadline, or returns false if it must stay.
func Resume(err error, timeout time.Duration, writeRest func() (int64, error), renew func(time.Duration) bool) error {
	for errors.Is(err, os.ErrDeadlineExceeded) && renew(min(timeout, attemptTime)) {
		var n int64
		n, err = writeRest()
		if n == 0 {
			return err
		}
		if renew(timeout) && errors.Is(err, os.ErrDeadlineExceeded) {
			_, err = writeRest()
		}
	}
	return err
}

// Deadline is the write deadline of one connection. The zero value has none. It is safe for concurrent use.
type Deadline struct {
	mu      sync.Mutex
	timeout time.Duration // the length of the deadline when it was set
}

// SetWrite sets a write deadline that progress extends, unless it is shorter than two seconds.
func (d *Deadline) SetWrite(nc net.Conn, t time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.timeout = time.Until(t)
	return nc.SetWriteDeadline(t)
}

// SetFirm sets a deadline for reads and writes that nothing extends.
func (d *Deadline) SetFirm(nc net.Conn, t time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.timeout = 0
	return nc.SetDeadline(t)
}

// Write writes to nc under the deadline.
func (d *Deadline) Write(nc net.Conn, b []byte) (int, error) {
	n, err := nc.Write(b)
	if err == nil {
		return n, nil
	}
	return d.resume(nc, b, n, err)
}

func (d *Deadline) resume(nc net.Conn, b []byte, written int, err error) (int, error) {
	writeRest := func() (int64, error) {
		n, err := nc.Write(b[written:])
		written += n
		return int64(n), err
	}
	renew := func(length time.Duration) bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.timeout >= firmBelow && nc.SetWriteDeadline(time.Now().Add(length)) == nil
	}
	d.mu.Lock()
	timeout := d.timeout
	d.mu.Unlock()
	err = Resume(err, timeout, writeRest, renew)
	return written, err
}

// Listener returns a listener whose connections have a Deadline.
func Listener(l net.Listener) net.Listener { return listener{l} }

type listener struct{ net.Listener }

func (l listener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: nc}, nil
}

type conn struct {
	net.Conn
	deadline Deadline
}

func (c *conn) Write(b []byte) (int, error)        { return c.deadline.Write(c.Conn, b) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.deadline.SetWrite(c.Conn, t) }
func (c *conn) SetDeadline(t time.Time) error      { return c.deadline.SetFirm(c.Conn, t) }

// NetConn returns the socket, as the method of a tls.Conn does.
func (c *conn) NetConn() net.Conn { return c.Conn }

// CloseWrite lets net/http deliver an error response before it closes a connection with unread input.
func (c *conn) CloseWrite() error {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		return tcp.CloseWrite()
	}
	return errors.ErrUnsupported
}
