package connect

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/url"

	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// DialBroker connects to an mqtt:// or mqtts:// URL. ca names an optional PEM file of trusted CAs.
func DialBroker(ctx context.Context, u *url.URL, ca string) (net.Conn, error) {
	if u.Scheme == "mqtts" {
		conf, err := tlsfiles.Client(ca, "", "")
		if err != nil {
			return nil, err
		}
		return (&tls.Dialer{Config: conf}).DialContext(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "8883")))
	}
	return (&net.Dialer{}).DialContext(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "1883")))
}
