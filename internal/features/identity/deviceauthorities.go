package identity

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/auth/trust"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/telemetry"
)

// loginRefusals of a client, or of all, as far as a node knows.
var loginRefusals = noderpc.Method[string, []devices.Refusal]{Name: "login-refusals", Bulk: true}

// LoginRefusals are the last logins of a client that were refused, or of all for "", the latest first.
func (b *Service) LoginRefusals(ctx context.Context, client string) (out []v1.LoginRefusal, err error) {
	ctx, cancel := context.WithTimeout(ctx, coordinator.ConnectionsTimeout)
	defer cancel()
	for _, part := range loginRefusals.AskAll(ctx, b.Nodes, b.Reachable(), client) {
		for _, r := range part.Value {
			out = append(out, v1.LoginRefusal{Client: r.Client, Address: r.Address, Cause: r.Cause, Remedy: r.Remedy, Count: r.Count, Last: v1.Time(r.Last)})
		}
	}
	slices.SortFunc(out, func(x, y v1.LoginRefusal) int { return int(y.Last - x.Last) })
	return out, nil
}

// DeviceAuthorities lists them by name.
func (b *Service) DeviceAuthorities(ctx context.Context) (out []v1.DeviceAuthority, err error) {
	texts := b.Documents.Texts(ctx, trust.Kind)
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		i := trust.Describe(texts[name])
		one := v1.DeviceAuthority{Name: name, Subject: i.Subject, Device: i.Device, Template: i.Template, Expires: v1.Time(i.Expires.UnixMicro()), Revoked: i.Revoked}
		if list := i.Authority.Revoked; list != nil && !list.Next.IsZero() {
			due := v1.Time(list.Next.UnixMicro())
			one.ListDue = &due
		}
		out = append(out, one)
	}
	return out, nil
}

// PutDeviceAuthority replaces one, or makes it, and returns when every node that can be reached knows it. ErrInvalid
// says what is wrong with it.
func (b *Service) PutDeviceAuthority(ctx context.Context, a v1.DeviceAuthorityRequest) error {
	if !telemetry.ValidDeviceID(a.Name) {
		return fmt.Errorf("invalid CA name %q: use letters, digits and . _ : @ = ~ -: %w", a.Name, v1.ErrInvalid)
	}
	if a.Template != "" {
		if err := b.hasTemplate(ctx, a.Template); err != nil {
			return err
		}
	}
	return b.changeAuthority(ctx, a.Name, func(old string) (string, error) {
		return trust.Replace(old, trust.Authority{Certificate: a.Certificate, Device: a.Device, Template: a.Template})
	})
}

// RemoveDeviceAuthority removes one; ErrNotFound when there is none.
func (b *Service) RemoveDeviceAuthority(ctx context.Context, name string) error {
	return b.changeAuthority(ctx, name, func(old string) (string, error) { return "", known(old, name) })
}

// PutRevocations gives one a revocation list, in PEM or DER, and returns how many certificates are in it.
func (b *Service) PutRevocations(ctx context.Context, name string, crl []byte) (n int, err error) {
	err = b.changeAuthority(ctx, name, func(old string) (text string, err error) {
		if err = known(old, name); err == nil {
			if text, n, err = trust.Revoke(old, crl); err != nil {
				err = fmt.Errorf("%w: %w", err, v1.ErrInvalid)
			}
		}
		return text, err
	})
	return n, err
}

func known(text, name string) error {
	if text == "" {
		return fmt.Errorf("CA %s: %w", name, v1.ErrNotFound)
	}
	return nil
}

func (b *Service) changeAuthority(ctx context.Context, name string, edit func(string) (string, error)) error {
	if err := b.Documents.Change(ctx, trust.Kind, name, edit); err != nil {
		return coordinator.AsInvalid(err)
	}
	return b.AwaitSettings(ctx, trust.Kind)
}

// IdentifyCertificate says which device somebody with a certificate, in PEM, would be.
func (b *Service) IdentifyCertificate(ctx context.Context, pem string) (out v1.CertificateOwner, err error) {
	chain, err := trust.ParseChain([]byte(pem))
	if err != nil {
		return out, fmt.Errorf("%w: %w", err, v1.ErrInvalid)
	}
	if name := b.Login.Authorities.Revoked(chain); name != "" {
		return v1.CertificateOwner{Authority: name, Cause: "the CA has revoked the certificate"}, nil
	}
	claim, err := b.Login.Authorities.Identify(chain, clock.Now())
	out = v1.CertificateOwner{Device: claim.Device, Authority: claim.Authority, Template: claim.Template}
	if err == nil && claim.Template != "" {
		out.Device, err = b.provisioned(ctx, claim.Template, chain[0])
	}
	if err != nil {
		out.Cause = err.Error()
		if errors.Is(err, trust.ErrStranger) {
			out.Cause = fmt.Sprintf("not signed by a registered CA; the issuer is %q", chain[len(chain)-1].Issuer)
		}
	}
	return out, nil
}
