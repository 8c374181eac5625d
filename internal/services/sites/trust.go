package sites

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/auth/authority"
	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

// trustInterval is how soon a connected agent learns of a step in a CA rotation.
const trustInterval = time.Second

// announceTrust sends the CAs of the nodes during a rotation and when they change. Otherwise it costs no bytes.
func (s *Service) announceTrust(ctx context.Context, c *Conn) {
	var sent *authority.Authority
	for delay := time.Duration(0); retry.Wait(ctx, delay); delay = trustInterval {
		ca, err := s.deps.Provision.Authority.Authority()
		if err != nil || ca == sent {
			continue
		}
		if issuers, _ := ca.Issuers(); len(issuers) > 1 || sent != nil {
			c.Send(edgeproto.TopicTrust, ca.NodesCA())
		}
		sent = ca
	}
}

// serveTrust answers an agent that may have missed the end of a rotation.
func (s *Service) serveTrust(_ context.Context, _ *Conn, r *broker.Request) error {
	ca, err := s.deps.Provision.Authority.Authority()
	if err == nil {
		r.Send(edgeproto.TopicTrust, ca.NodesCA())
	}
	return err
}
