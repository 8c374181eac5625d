// Package tcp opens TCP connections and listeners. A test can replace the network of its whole process with a simulated one.
package tcp

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
)

// Network is a replacement for the network of the machine.
type Network interface {
	Dial(ctx context.Context, addr string) (net.Conn, error)
	Listen(addr string) (net.Listener, error)
}

var replacement atomic.Pointer[Network]

// Replace makes all functions of this package use n from now on.
func Replace(n Network) { replacement.Store(&n) }

// Listen is net.Listen.
func Listen(addr string) (net.Listener, error) {
	if n := replacement.Load(); n != nil {
		return (*n).Listen(addr)
	}
	return net.Listen("tcp", addr)
}

// Dial is d.DialContext. d may be nil.
func Dial(ctx context.Context, d *net.Dialer, addr string) (net.Conn, error) {
	if n := replacement.Load(); n != nil {
		return (*n).Dial(ctx, addr)
	}
	if d == nil {
		d = &net.Dialer{}
	}
	return d.DialContext(ctx, "tcp", addr)
}

// DialTLS is Dial with a TLS handshake, as by tls.Dialer.
func DialTLS(ctx context.Context, d *net.Dialer, addr string, config *tls.Config) (net.Conn, error) {
	if replacement.Load() == nil {
		return (&tls.Dialer{NetDialer: d, Config: config}).DialContext(ctx, "tcp", addr)
	}
	nc, err := Dial(ctx, d, addr)
	if err != nil {
		return nil, err
	}
	if config = config.Clone(); config == nil {
		config = &tls.Config{}
	}
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(addr) // Dial has checked the address
	}
	secured := tls.Client(nc, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = nc.Close()
		return nil, err
	}
	return secured, nil
}

// DialContext returns the dial function of an http.Transport. d may be nil.
func DialContext(d *net.Dialer) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, _, addr string) (net.Conn, error) { return Dial(ctx, d, addr) }
}
