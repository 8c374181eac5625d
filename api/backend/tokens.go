package backend

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/auth/token"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/telemetry"
)

// Tokens implements api.Tokens.
func (b *Backend) Tokens(ctx context.Context) ([]api.Token, error) {
	texts := b.Documents.Texts(ctx, token.Kind)
	out := make([]api.Token, 0, len(texts))
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		t, err := token.Parse(texts[name])
		if err != nil {
			return nil, fmt.Errorf("token %s: %w", name, err)
		}
		out = append(out, described(name, &t))
	}
	return out, nil
}

func described(name string, t *token.Token) api.Token {
	return api.Token{Name: name, Role: t.Role, Created: api.Time(t.Created.UnixMicro()), Expires: api.Time(t.Expires.UnixMicro()), LastUsed: t.Used, AccessKeyID: t.AccessKeyID(), Scope: t.Scope}
}

// CreateToken implements api.Tokens.
func (b *Backend) CreateToken(ctx context.Context, req api.TokenRequest) (out api.NewToken, err error) {
	if !telemetry.ValidDeviceID(req.Name) {
		return out, fmt.Errorf("invalid token name %q: use letters, digits and . _ : @ = ~ -: %w", req.Name, api.ErrInvalid)
	}
	life, err := duration.Parse(req.Expires)
	if err != nil {
		return out, fmt.Errorf("invalid expires %q: use a duration such as 90d or 12h: %w", req.Expires, api.ErrInvalid)
	}
	secret, t, err := token.Make(req.Role, life, clock.Now())
	if err != nil {
		return out, kindError{err, api.ErrInvalid}
	}
	if req.Scope != nil {
		if err := b.require(feature.Version11, "limiting tokens"); err != nil {
			return out, err
		}
		if err := b.require(feature.Version12, "tokens that manage groups or name consumers"); err != nil && len(req.Scope.Manage)+len(req.Scope.Consumers) > 0 {
			return out, err
		}
		if err := t.Restrict(*req.Scope); err != nil {
			return out, kindError{err, api.ErrInvalid}
		}
	}
	if req.AWS {
		if err := feature.Require(b.Meta.State().Feature, feature.AccessKeys, "AWS access keys"); err != nil {
			return out, kindError{err, api.ErrConflict}
		}
		if err := token.Keyring(b.Deps.Authority.Secrets()).Seal(&t, secret); err != nil {
			return out, kindError{err, api.ErrConflict}
		}
	}
	err = b.Documents.Change(ctx, token.Kind, req.Name, func(old string) (string, error) {
		if old != "" {
			return "", fmt.Errorf("token %s already exists: choose another name, or revoke it: %w", req.Name, api.ErrInvalid)
		}
		return t.Text(), nil
	})
	if err != nil {
		return out, refused(err)
	}
	// A node that is behind hears of it later. The secret cannot be shown later.
	_ = b.inForce(ctx, token.Kind)
	return api.NewToken{Token: described(req.Name, &t), Secret: secret}, nil
}

// RevokeToken implements api.Tokens.
func (b *Backend) RevokeToken(ctx context.Context, name string) error {
	return b.removeDocument(ctx, token.Kind, "token", name)
}
