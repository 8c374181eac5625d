package devices

import (
	"context"

	"github.com/sluice-iot/sluice/broker"
)

func (l *Login) isSite(id string) bool { return l.cfg.IsSite != nil && l.cfg.IsSite(id) }

// site identifies an edge site. In every mode, only a certificate that is registered in its account proves it.
func (l *Login) site(ctx context.Context, c *broker.Credentials, w *claim) (broker.Identity, error) {
	remedy := "enroll the gateway with a new code: sluice gateway code " + c.Client
	if c.TLS == nil || len(c.TLS.PeerCertificates) == 0 {
		return broker.Identity{}, refuse("the client id belongs to an edge site, but the client presented no certificate", "", "use another client id")
	}
	if c.Refused {
		const said = "the certificate is not valid for this site: it was revoked or replaced, or the site is disabled"
		return broker.Identity{}, refuse(said, said, remedy)
	}
	if err := l.certificate(ctx, c, w); err != nil {
		return broker.Identity{}, err
	}
	w.proof.Vouched = false
	return w.identity(c, c.Client), nil
}
