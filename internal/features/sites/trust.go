package sites

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/auth/authority"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
)

// trustInterval is how soon a connected agent learns of a step in a CA rotation.
const trustInterval = time.Second

const recordTrustTimeout = 2 * time.Second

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
			s.recordTrust(ctx, c, ca)
		}
		sent = ca
	}
}

func trustDigest(ca *authority.Authority) string {
	return fmt.Sprintf("%x", sha256.Sum256(ca.NodesCA()))
}

// recordTrust outlasts the connection, because the agent has the CAs even if it disconnects now.
func (s *Service) recordTrust(ctx context.Context, c *Conn, ca *authority.Authority) {
	ctx, cancel := context.WithTimeout(fence.Detach(ctx), recordTrustTimeout)
	defer cancel()
	if _, err := s.records.update(ctx, c.site, c.created, func(r *record) { r.Trust = trustDigest(ca) }); err != nil {
		s.logger.Warn("cannot record that an edge site has the new CA", "device", c.site, "err", err)
	}
}

// Untrusting returns the enrolled sites that are offline, and have not been sent the CAs of a rotation.
func (s *Service) Untrusting(ctx context.Context) (ids []string, _ error) {
	ca, err := s.deps.Provision.Authority.Authority()
	if errors.Is(err, authority.ErrNone) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if issuers, _ := ca.Issuers(); len(issuers) < 2 {
		return nil, nil
	}
	list, err := s.List(ctx)
	for i := 0; i < len(list) && err == nil; i++ {
		site, exists := s.Lookup(list[i].ID)
		if !exists || list[i].State == v1.SiteOnline || list[i].State == v1.SiteNew {
			continue
		}
		var rec record
		if rec, err = s.records.read(ctx, list[i].ID, site.Created); rec.Trust != trustDigest(ca) {
			ids = append(ids, list[i].ID)
		}
	}
	return ids, err
}

// serveTrust answers an agent that may have missed the end of a rotation.
func (s *Service) serveTrust(_ context.Context, _ *Conn, r *broker.Request) error {
	ca, err := s.deps.Provision.Authority.Authority()
	if err == nil {
		r.Send(edgeproto.TopicTrust, ca.NodesCA())
	}
	return err
}
