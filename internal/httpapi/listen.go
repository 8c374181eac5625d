package httpapi

import (
	"container/list"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/protocol/httpingest"
)

// withInputAge lets the requests of a connection find out how long they have waited in its socket.
func withInputAge(ctx context.Context, nc net.Conn) context.Context {
	return httpingest.WithInputAge(ctx, func() time.Duration { return broker.InputAge(nc) })
}

// limited bounds the connections of a listener. It does not wrap them, as a limiting listener usually does: net/http
// knows HTTP/2 and client certificates by the type of the connection.
type limited struct {
	net.Listener
	places chan struct{} // holds one for each connection
	closed chan struct{}
	once   sync.Once
	cfg    *Config

	mu       sync.Mutex
	newcomer map[net.Conn]*list.Element // of waiting
	waiting  list.List                  // of newcomer, oldest first
}

// newcomer is a connection that has not completed its first request header.
type newcomer struct {
	nc    net.Conn
	since time.Time
}

const (
	// newcomerGrace is how long a connection without a request keeps its place while all places are taken.
	newcomerGrace = 10 * time.Second
	displacePoll  = 100 * time.Millisecond
	// displacedPerPoll frees 4,096 places in a few seconds.
	displacedPerPoll = 128
)

func limit(ln net.Listener, cfg *Config) *limited {
	return &limited{
		Listener: ln, cfg: cfg,
		places: make(chan struct{}, cfg.ConnectionsMax), closed: make(chan struct{}),
		newcomer: map[net.Conn]*list.Element{},
	}
}

// awaitPlace returns false if the listener is closed.
func (l *limited) awaitPlace() bool {
	for {
		select {
		case l.places <- struct{}{}:
			return true
		case <-l.closed:
			return false
		case <-time.After(displacePoll):
			l.displace()
		}
	}
}

// displace closes the newest of the connections whose grace is over. The oldest may be slow devices that are about to finish.
func (l *limited) displace() {
	var victims []net.Conn
	l.mu.Lock()
	for e := l.waiting.Back(); e != nil && len(victims) < displacedPerPoll; e = e.Prev() {
		if n := e.Value.(newcomer); time.Since(n.since) >= newcomerGrace {
			victims = append(victims, n.nc)
		}
	}
	l.mu.Unlock()
	for _, nc := range victims {
		if _, ok := l.forget(nc); ok {
			l.report(nc, true)
			_ = nc.Close() // its reader finds out
		}
	}
}

// forget returns the age of a connection if it was a newcomer.
func (l *limited) forget(nc net.Conn) (time.Duration, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e, ok := l.newcomer[nc]
	if !ok {
		return 0, false
	}
	delete(l.newcomer, nc)
	return time.Since(l.waiting.Remove(e).(newcomer).since), true
}

func (l *limited) report(nc net.Conn, displaced bool) {
	if l.cfg.Unfinished != nil {
		l.cfg.Unfinished(nc.RemoteAddr(), displaced)
	}
}

// Accept implements net.Listener. It waits while there are too many connections.
func (l *limited) Accept() (net.Conn, error) {
	if !l.awaitPlace() {
		return nil, net.ErrClosed
	}
	nc, err := l.Listener.Accept()
	if err != nil {
		<-l.places
	}
	return nc, err
}

// Close implements net.Listener.
func (l *limited) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

// observe is the hook of the server, which calls it once when a connection has ended, or is somebody else's.
func (l *limited) observe(nc net.Conn, state http.ConnState) {
	if state == http.StateNew {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.newcomer[nc] = l.waiting.PushBack(newcomer{nc, time.Now()})
		return
	}
	// A header that times out halfway makes the connection active before it is closed.
	if age, ok := l.forget(nc); ok && age >= l.cfg.HeaderTimeout && (state == http.StateClosed || !isTLS(nc)) {
		l.report(nc, false)
	}
	if state == http.StateClosed || state == http.StateHijacked {
		<-l.places
	}
}

// isTLS reports whether the timeout of the header has begun anew after a handshake.
func isTLS(nc net.Conn) bool {
	_, ok := nc.(*tls.Conn)
	return ok
}
