package api

import (
	"context"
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
}

func limit(ln net.Listener, connections int) *limited {
	return &limited{Listener: ln, places: make(chan struct{}, connections), closed: make(chan struct{})}
}

// Accept implements net.Listener. It waits while there are too many connections.
func (l *limited) Accept() (net.Conn, error) {
	select {
	case l.places <- struct{}{}:
	case <-l.closed:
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
func (l *limited) observe(_ net.Conn, state http.ConnState) {
	if state == http.StateClosed || state == http.StateHijacked {
		<-l.places
	}
}
