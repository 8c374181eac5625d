package provision

import (
	"context"
	"crypto/x509"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/credentials"
)

// Who finds out who shows a code or a certificate, with those between it and its authority; either may be missing.
func (s *Service) Who(ctx context.Context, code string, chain ...*x509.Certificate) (Caller, error) {
	if _, err := clock.Agreed(ctx); err != nil {
		return Caller{}, busy("%v", err)
	}
	if code != "" {
		if id := s.Claimed(OfCode(code)); id != "" {
			return s.claimant(id), nil
		}
		return Caller{}, refuse(401, "Unauthorized", "unknown claim: it was revoked or is incomplete")
	}
	if len(chain) == 0 {
		return Caller{}, refuse(401, "Unauthorized", "this request needs a claim (Authorization: Bearer CODE, from sluice claim create) or a client certificate, which the node requests only without ALPN (curl --no-alpn --cert FILE --key FILE)")
	}
	shown := chain[0]
	if why := s.ended(chain); why != "" {
		s.logger.Info("renewal rejected: the certificate is no longer valid", "certificate", credentials.OfCertificate(shown.Raw).Digest, "cause", why)
		return Caller{}, refuse(401, "Unauthorized", "the client certificate is no longer valid: provision the device with a claim")
	}
	of := credentials.OfCertificate(shown.Raw)
	if id := s.Claimed(of); id != "" {
		return s.claimant(id), nil
	}
	id, err := s.registry.Holder(ctx, of.Digest)
	if err == nil && id == "" {
		err = refuse(401, "Unauthorized", "the client certificate %s is neither a claim nor registered for a device", of.Digest)
	}
	return Showing(id, shown), err
}

// ended says why a certificate is of no use any more, whatever is known of its owner; "" if it may be.
func (s *Service) ended(chain []*x509.Certificate) string {
	if end := chain[0].NotAfter; clock.Now().After(end) {
		return "it expired at " + end.UTC().Format(time.RFC3339)
	}
	if by := s.Revoked(chain); by != "" {
		return "authority " + by + " has revoked it"
	}
	return ""
}

func (s *Service) claimant(id string) Caller {
	who := Caller{Claim: id}
	if c := s.claims.Load().by[id]; c != nil {
		who.Template = c.Template
	}
	return who
}
