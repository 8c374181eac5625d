package sites

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/auth/authority"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// claim lets one gateway enroll. It is part of the site, so a new code or a deletion revokes it.
type claim struct {
	Digest  string `json:"digest"`        // of the code
	Expires int64  `json:"expires"`       // microseconds
	Key     string `json:"key,omitempty"` // digest of the public key that has used it, and may retry
}

func digest(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

func (s *Service) newClaim(ctx context.Context, id string, req *v1.SiteCodeRequest) (c claim, out v1.SiteEnrollment, err error) {
	validity := day
	if err := setDuration(&validity, "expires", req.Expires, time.Second); err != nil {
		return c, out, err
	}
	e, err := s.deps.Endpoint()
	if err != nil {
		return c, out, fmt.Errorf("%w: %w", err, v1.ErrConflict)
	}
	out = v1.SiteEnrollment{Site: id, Code: provision.NewCode(), Expires: v1.Time(clock.Now().Add(validity).Round(time.Second).UnixMicro()), CASHA256: e.pin()}
	if out.Cluster, err = e.address(cmp.Or(req.Cluster, e.Public)); err != nil {
		return c, out, err
	}
	address := out.Cluster
	if req.Cluster == "" && e.Public == "" {
		address = strings.Join(s.withOtherNodes(ctx, address, out.CASHA256), ",")
	}
	if strings.Contains(address, "[") { // a pattern to the shell
		address = "'" + address + "'"
	}
	out.Command = "sluice-edge enroll --cluster " + address + " --code " + out.Code
	if out.CASHA256 != "" {
		out.Command += " --ca-sha256 " + out.CASHA256
	}
	return claim{Digest: digest([]byte(out.Code)), Expires: int64(out.Expires)}, out, nil
}

// Entry implements identity.Entry for the codes of sites, and passes other requests on.
type Entry struct {
	*provision.Service
	Sites *Service
}

// claimPrefix and a site's ID name its claim. Other claims have no slash in their names.
const claimPrefix = "site/"

// Who implements identity.Entry. For a site, Caller.Template carries the digest of the code.
func (e Entry) Who(ctx context.Context, code string, chain ...*x509.Certificate) (provision.Caller, error) {
	shown := digest([]byte(code))
	for id, site := range *e.Sites.all.Load() {
		if site.Claim.Digest == shown {
			return provision.Caller{Claim: claimPrefix + id, Template: shown}, nil
		}
	}
	return e.Service.Who(ctx, code, chain...)
}

// Provision implements identity.Entry.
func (e Entry) Provision(ctx context.Context, who provision.Caller, request []byte, parameters map[string]string) (out provision.Issued, r provision.Registered, err error) {
	id, ok := strings.CutPrefix(who.Claim, claimPrefix)
	if !ok {
		return e.Service.Provision(ctx, who, request, parameters)
	}
	csr, err := authority.ParseRequest(request)
	if err != nil {
		return out, r, invalid("%v", err)
	}
	now, err := clock.Agreed(ctx)
	if err != nil {
		return out, r, &provision.Error{Status: http.StatusServiceUnavailable, Message: err.Error()}
	}
	site, err := e.Sites.change(ctx, id, func(site *Site) error {
		if why := site.Claim.redeem(who.Template, digest(csr.RawSubjectPublicKeyInfo), now); why != "" {
			return &provision.Error{Status: http.StatusForbidden, Message: "the code " + why + ": create a new one with sluice gateway code " + id}
		}
		return nil
	})
	if err != nil {
		return out, r, err
	}
	out, err = e.Replace(ctx, who, id, site.Lifetime, request)
	return out, provision.Registered{Device: id, Configuration: map[string]string{}}, err
}

// redeem binds the claim to a key, or says why it cannot.
func (c *claim) redeem(code, key string, now time.Time) string {
	switch {
	case code != c.Digest:
		return "was replaced"
	case c.Key != "" && c.Key != key:
		return "was already used"
	case now.UnixMicro() >= c.Expires:
		return "expired at " + time.UnixMicro(c.Expires).UTC().Format(time.RFC3339)
	}
	c.Key = key
	return ""
}
