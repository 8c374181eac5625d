package identity

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/auth/trust"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/internal/lib/pemfile"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/telemetry"
)

// Templates lists them by name.
func (b *Service) Templates(ctx context.Context) ([]v1.Template, error) {
	texts := b.Documents.Texts(ctx, provision.TemplatesKind)
	out := make([]v1.Template, 0, len(texts))
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		t := v1.Template{Name: name, Text: texts[name]}
		if parsed, err := provision.ParseTemplate(texts[name]); err == nil { // else it is of a later version
			t.Needed, t.Optional = parsed.Parameters()
		}
		out = append(out, t)
	}
	return out, nil
}

// PutTemplate replaces one, and returns when every node that can be reached follows it. ErrInvalid says what is
// wrong with it.
func (b *Service) PutTemplate(ctx context.Context, name, text string) error {
	if t, err := provision.ParseTemplate(text); err == nil {
		policies := b.Documents.Texts(ctx, policy.Kind)
		for _, p := range t.PolicyNames() {
			if _, ok := policies[p]; !ok {
				return fmt.Errorf("PolicyName %q: no such policy. Create it first (sluice policy set, or sluice policy import for an AWS policy); its rules can select {fleet.policy: %s}: %w", p, p, v1.ErrInvalid)
			}
		}
	}
	return b.ChangeDocument(ctx, provision.TemplatesKind, name, coordinator.ReplaceWith(text))
}

// RemoveTemplate does the same without it; ErrNotFound when there is none, ErrConflict while a claim is for it.
func (b *Service) RemoveTemplate(ctx context.Context, name string) error {
	now := clock.Now()
	for id, text := range b.Documents.Texts(ctx, provision.ClaimsKind) {
		if c, err := provision.ParseClaim(id, text); err == nil && c.Template == name && c.Over(now) == "" {
			return fmt.Errorf("claim %s uses template %s: revoke it first: %w", id, name, v1.ErrConflict)
		}
	}
	for authority, text := range b.Documents.Texts(ctx, trust.Kind) {
		if trust.Describe(text).Template == name {
			return fmt.Errorf("template %s is used by CA %s: assign the CA another template (sluice ca add), or remove the CA first: %w", name, authority, v1.ErrConflict)
		}
	}
	return b.RemoveDocument(ctx, provision.TemplatesKind, "template", name)
}

func (b *Service) hasTemplate(ctx context.Context, name string) error {
	if _, ok := b.Documents.Texts(ctx, provision.TemplatesKind)[name]; !ok {
		return fmt.Errorf("template %q does not exist: create it first (sluice template set %s FILE): %w", name, name, v1.ErrInvalid)
	}
	return nil
}

// provisioned is the device that a template makes of a certificate, without asking its hook.
func (b *Service) provisioned(ctx context.Context, template string, c *x509.Certificate) (string, error) {
	t, err := provision.ParseTemplate(b.Documents.Texts(ctx, provision.TemplatesKind)[template])
	if err != nil {
		return "", fmt.Errorf("template %s: %w", template, err)
	}
	d, err := t.Device(trust.Parameters(c))
	if err != nil {
		return "", fmt.Errorf("template %s cannot provision a device from this certificate: %w", template, err)
	}
	return d.ID, nil
}

// Claims lists them by name, with the devices that they have brought in.
func (b *Service) Claims(ctx context.Context) ([]v1.Claim, error) {
	texts := b.Documents.Texts(ctx, provision.ClaimsKind)
	brought, err := b.DeviceRegistry().Claims(ctx)
	if err != nil {
		return nil, fmt.Errorf("count devices per claim: %w", err)
	}
	out := make([]v1.Claim, 0, len(texts))
	for _, id := range slices.Sorted(maps.Keys(texts)) {
		c, err := provision.ParseClaim(id, texts[id])
		if err != nil {
			return nil, fmt.Errorf("claim %s: %w", id, err)
		}
		one := describeClaim(&c)
		one.Brought = brought[id]
		out = append(out, one)
	}
	return out, nil
}

func describeClaim(c *provision.Claim) v1.Claim {
	method := "code"
	if c.Method == credentials.Certificate {
		method = "certificate"
	}
	return v1.Claim{Name: c.ID, Template: c.Template, Method: method, Created: v1.Time(c.Created.UnixMicro()), Expires: v1.Time(c.Expires.UnixMicro()),
		Devices: c.Devices, Rate: c.Rate, Again: c.Again, Note: c.Note}
}

const (
	codeLife        = time.Hour
	certificateLife = 365 * 24 * time.Hour
	claimLifeMax    = 3660 * 24 * time.Hour
)

// CreateClaim makes one. ErrInvalid says what is wrong with the request.
func (b *Service) CreateClaim(ctx context.Context, req v1.ClaimRequest) (out v1.NewClaim, err error) {
	c := provision.Claim{ID: cmp.Or(req.Name, strings.ToLower(rand.Text()[:8])), Template: req.Template, Created: clock.Now().UTC().Truncate(time.Second),
		Devices: req.Devices, Rate: cmp.Or(req.Rate, provision.RateDefault), Again: req.Again, Note: req.Note}
	if !telemetry.ValidDeviceID(c.ID) {
		return out, fmt.Errorf("invalid claim name %q: use letters, digits and . _ : @ = ~ -: %w", c.ID, v1.ErrInvalid)
	}
	if err := b.hasTemplate(ctx, c.Template); err != nil {
		return out, err
	}
	isCertificate := req.Certificate != "" || req.Fingerprint != "" || req.Issue
	life := codeLife
	if isCertificate {
		life = certificateLife
	}
	if req.Expires != "" {
		if life, err = duration.Parse(req.Expires); err != nil || life < time.Minute || life > claimLifeMax {
			return out, fmt.Errorf("invalid expires %q: use a duration from 1m to 3660d, such as 5m or 90d: %w", req.Expires, v1.ErrInvalid)
		}
	}
	c.Expires = c.Created.Add(life)
	if isCertificate {
		err = b.claimCertificate(ctx, &req, &c, &out, life)
	} else {
		out.Code = provision.NewCode()
		shown := provision.OfCode(out.Code)
		c.Method, c.Digest = shown.Method, shown.Digest
	}
	if err != nil {
		return out, err
	}
	if err := b.makeRoom(ctx); err != nil {
		return out, err
	}
	err = b.Documents.Change(ctx, provision.ClaimsKind, c.ID, func(old string) (string, error) {
		if old != "" {
			return "", fmt.Errorf("claim %s already exists: choose another name, or revoke it: %w", c.ID, v1.ErrInvalid)
		}
		return c.Text(), nil
	})
	if err != nil {
		return out, coordinator.AsInvalid(err)
	}
	out.Claim = describeClaim(&c)
	// A node that is behind hears of it later. The secret cannot be shown later.
	_ = b.AwaitSettings(ctx, provision.ClaimsKind)
	return out, nil
}

func (b *Service) claimCertificate(ctx context.Context, req *v1.ClaimRequest, c *provision.Claim, out *v1.NewClaim, life time.Duration) (err error) {
	c.Method = credentials.Certificate
	if req.Issue {
		issued, err := b.Provision.Shared(ctx, life)
		if err != nil {
			return coordinator.WithKind(err, v1.ErrInvalid)
		}
		out.Certificate, out.Key = issued.PEM, issued.Key
		c.Digest, err = credentials.ParseFingerprint(issued.ID)
		return err
	}
	if req.Certificate == "" {
		c.Digest, err = credentials.ParseFingerprint(req.Fingerprint)
		if err != nil {
			return coordinator.WithKind(err, v1.ErrInvalid)
		}
		return nil
	}
	leaf, err := pemfile.Leaf([]byte(req.Certificate))
	if err != nil {
		return coordinator.WithKind(err, v1.ErrInvalid)
	}
	c.Digest = credentials.OfCertificate(leaf.Raw).Digest
	return nil
}

const (
	// claimsKept is how many claims there are before those that have ended go: until then they can be looked at.
	claimsKept = provision.ClaimsMax / 4
	// claimsCleared is how many go with each new one.
	claimsCleared = 4
)

// makeRoom removes claims that have ended, the oldest first.
func (b *Service) makeRoom(ctx context.Context) error {
	texts := b.Documents.Texts(ctx, provision.ClaimsKind)
	if len(texts) < claimsKept {
		return nil
	}
	var ended []provision.Claim
	for id, text := range texts {
		if c, err := provision.ParseClaim(id, text); err == nil && c.Over(clock.Now()) != "" {
			ended = append(ended, c)
		}
	}
	slices.SortFunc(ended, func(x, y provision.Claim) int { return x.Expires.Compare(y.Expires) })
	for _, c := range ended[:min(claimsCleared, len(ended))] {
		if err := b.Documents.Change(ctx, provision.ClaimsKind, c.ID, func(string) (string, error) { return "", nil }); err != nil {
			return err
		}
	}
	return nil
}

// RevokeClaim returns when no node that can be reached lets a device in with it; ErrNotFound when there is none.
func (b *Service) RevokeClaim(ctx context.Context, name string) error {
	return b.RemoveDocument(ctx, provision.ClaimsKind, "claim", name)
}
