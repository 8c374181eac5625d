package connect

import (
	"cmp"
	"context"
	"net"
	"net/url"

	"github.com/sluice-iot/sluice/internal/lib/tcp"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// DialBroker connects to an mqtt:// or mqtts:// URL. ca names an optional PEM file of trusted CAs.
func DialBroker(ctx context.Context, u *url.URL, ca string) (net.Conn, error) {
	if u.Scheme == "mqtts" {
		conf, err := tlsfiles.Client(ca, "", "")
		if err != nil {
			return nil, err
		}
		return tcp.DialTLS(ctx, nil, net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "8883")), conf)
	}
	return tcp.Dial(ctx, nil, net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "1883")))
}
