// Package relay stands between clients and their TCP server, and delays or cuts their connections.
package relay

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/tcp"
)

// Relay passes bytes between the clients of a free port of loopback and a server.
type Relay struct {
	Target string
	// Pick chooses the server of each connection in place of Target, as a load balancer does.
	Pick func() string
	// Each returns what one connection sends with; nil sends everything.
	Each func() Send
	// Delay is the least time that bytes take in each direction.
	Delay time.Duration

	listen net.Listener
	done   sync.WaitGroup

	mu    sync.Mutex
	away  bool
	conns map[net.Conn]struct{}
}

// Send passes on what came, up to the server or back; an error cuts the connection.
type Send func(to io.Writer, up bool, b []byte) error

const dialMax = 10 * time.Second

// Listen begins; Close ends it.
func (r *Relay) Listen() (err error) {
	if r.listen, err = tcp.Listen("127.0.0.1:0"); err != nil {
		return fmt.Errorf("listen for the clients of %s: %w", r.Target, err)
	}
	r.conns = map[net.Conn]struct{}{}
	r.done.Go(r.serve)
	return nil
}

// Addr is where clients connect.
func (r *Relay) Addr() string { return r.listen.Addr().String() }

func (r *Relay) serve() {
	for {
		client, err := r.listen.Accept()
		if err != nil {
			return // closed
		}
		r.done.Go(func() { r.relay(client) })
	}
}

func (r *Relay) relay(client net.Conn) {
	defer r.drop(client)
	if !r.hold(client) {
		return
	}
	target := r.Target
	if r.Pick != nil {
		target = r.Pick()
	}
	server, err := tcp.Dial(context.Background(), &net.Dialer{Timeout: dialMax}, target)
	if err != nil {
		return // the client sees its connection end, as it should
	}
	defer r.drop(server)
	if !r.hold(server) {
		return
	}
	send := func(to io.Writer, _ bool, b []byte) error {
		_, err := to.Write(b)
		return err
	}
	if r.Each != nil {
		send = r.Each()
	}
	r.done.Go(func() { r.pass(server, client, true, send) })
	r.pass(client, server, false, send)
}

// pass ends with either side, and ends the other direction then.
func (r *Relay) pass(to, from net.Conn, up bool, send Send) {
	defer r.drop(to)
	var out io.Writer = to
	if r.Delay > 0 {
		line := newDelayLine(to, r.Delay)
		defer line.close()
		out = line
	}
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		if n > 0 && send(out, up, buf[:n]) != nil || err != nil {
			return
		}
	}
}

// hold keeps a connection for Cut; false while the server is away.
func (r *Relay) hold(c net.Conn) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.away {
		r.conns[c] = struct{}{}
	}
	return !r.away
}

func (r *Relay) drop(c net.Conn) {
	r.mu.Lock()
	delete(r.conns, c)
	r.mu.Unlock()
	_ = c.Close() // often the second time
}

// Cut resets all connections.
func (r *Relay) Cut() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for c := range r.conns {
		_ = c.(*net.TCPConn).SetLinger(0)
		_ = c.Close() // the relay ends and forgets it
	}
}

// Away takes the server away or gives it back: to its clients it is gone meanwhile, as
// with a host that has lost its power and whose address refuses connections.
func (r *Relay) Away(away bool) {
	r.mu.Lock()
	r.away = away
	r.mu.Unlock()
	if away {
		r.Cut()
	}
}

// Close ends all connections.
func (r *Relay) Close() {
	_ = r.listen.Close() // fails only the second time
	r.Away(true)
	r.done.Wait()
}
