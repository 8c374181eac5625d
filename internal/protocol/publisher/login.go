package publisher

import (
	"context"
	"crypto/tls"
	"net"
)

// Login is how a client secures its connection and authenticates. The zero value is anonymous, over plain TCP.
type Login struct {
	Username, Password string
	TLS                *tls.Config
}

// Dial opens a connection, including its TLS handshake.
func (l Login) Dial(ctx context.Context, d *net.Dialer, addr string) (net.Conn, error) {
	if l.TLS != nil {
		return (&tls.Dialer{NetDialer: d, Config: l.TLS}).DialContext(ctx, "tcp", addr)
	}
	return d.DialContext(ctx, "tcp", addr)
}
