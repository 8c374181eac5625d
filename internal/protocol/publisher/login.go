package publisher

import (
	"context"
	"crypto/tls"
	"net"

	"github.com/sluice-iot/sluice/internal/lib/tcp"
)

// Login is how a client secures its connection and authenticates. The zero value is anonymous, over plain TCP.
type Login struct {
	Username, Password string
	TLS                *tls.Config
}

// Dial opens a connection, including its TLS handshake.
func (l Login) Dial(ctx context.Context, d *net.Dialer, addr string) (net.Conn, error) {
	if l.TLS != nil {
		return tcp.DialTLS(ctx, d, addr, l.TLS)
	}
	return tcp.Dial(ctx, d, addr)
}
