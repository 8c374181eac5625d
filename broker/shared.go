package broker

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"time"
)

// errHTTP says that a connection is for Endpoint.HTTP.
var errHTTP = errors.New("the client speaks HTTP")

// sort tells who speaks HTTP by what the client has chosen (ALPN). Who has chosen nothing is known by the first bytes, see
// overHTTP.
func (e *Endpoint) sort(nc secured) (net.Conn, error) {
	switch nc.ConnectionState().NegotiatedProtocol {
	case "h2": // for which net/http wants to see the TLS connection itself
		if small, ok := nc.(smallRecords); ok {
			return small.Conn, errHTTP
		}
		return nc, errHTTP
	case "http/1.1", "x-amzn-http-ca":
		return &webConn{secured: nc}, errHTTP
	}
	return nc, nil
}

// overHTTP is for a client that has not begun with CONNECT but with read: it may speak HTTP.
func (e *Endpoint) overHTTP(nc net.Conn, read []byte) (net.Conn, error) {
	secure, ok := nc.(secured)
	if e.HTTP == nil || !ok || secure.ConnectionState().NegotiatedProtocol != "" || read[0] < 'A' || read[0] > 'Z' {
		return nc, errNotConnect
	}
	return &webConn{secured: secure, read: read}, errHTTP
}

// handOver gives a connection away, which does not count here any more.
func (e *Endpoint) handOver(nc net.Conn) {
	if nc.SetDeadline(time.Time{}) != nil {
		_ = nc.Close() // it has ended
		return
	}
	e.HTTP(nc)
}

// webConn is a TLS connection on which HTTP/1 is spoken, whatever ALPN says.
type webConn struct {
	secured
	read []byte // here, and not yet by HTTP
}

// Read implements net.Conn.
func (w *webConn) Read(p []byte) (int, error) {
	if len(w.read) == 0 {
		return w.secured.Read(p)
	}
	n := copy(p, w.read)
	w.read = w.read[n:]
	return n, nil
}

// ConnectionState is what HTTP may know. Who has chosen no protocol was asked for a certificate of the authorities of
// MQTT clients, which say nothing about people.
func (w *webConn) ConnectionState() tls.ConnectionState {
	state := w.secured.ConnectionState()
	if state.NegotiatedProtocol == "" {
		state.VerifiedChains = nil
	}
	return state
}

// Upgrade answers a request for MQTT over WebSocket on a connection that e has handed over, until ctx ends; false if the
// request is for something else. It need not be the first one: proxies keep connections.
func (b *Broker) Upgrade(ctx context.Context, e *Endpoint, w http.ResponseWriter, r *http.Request) bool {
	if !e.WebSocket.serves(r.URL.Path) {
		return false
	}
	ws, err := e.WebSocket.answer(w, r)
	if err != nil {
		b.log.Debug("connection refused", "remote", r.RemoteAddr, "err", err)
		return true
	}
	if web, ok := ws.Conn.(*webConn); ok {
		ws.Conn = web.secured
		if state := web.secured.ConnectionState(); state.NegotiatedProtocol != "" && len(state.VerifiedChains) > 0 {
			ws.Conn = unverified{web.secured}
		}
	}
	b.traffic.sockets.Add(1)
	if !b.track() {
		_ = ws.Close() // the broker is closing
		return true
	}
	b.sockets.Add(1)
	place := b.halfOpen.enter(ws)
	b.halfOpen.answer(place)
	go b.serve(ctx, ws, &Endpoint{}, place) // the goroutine of the request has buffers that are of no use any more
	return true
}

// unverified is a connection whose certificate is of an authority of the API's clients, which says nothing about devices.
type unverified struct{ secured }

func (u unverified) ConnectionState() tls.ConnectionState {
	state := u.secured.ConnectionState()
	state.VerifiedChains = nil
	return state
}
