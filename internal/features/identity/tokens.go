package identity

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/auth/token"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/telemetry"
)

// Tokens lists them by name.
func (b *Service) Tokens(ctx context.Context) ([]v1.Token, error) {
	texts := b.Documents.Texts(ctx, token.Kind)
	out := make([]v1.Token, 0, len(texts))
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		t, err := token.Parse(texts[name])
		if err != nil {
			return nil, fmt.Errorf("token %s: %w", name, err)
		}
		out = append(out, described(name, &t))
	}
	return out, nil
}

func described(name string, t *token.Token) v1.Token {
	return v1.Token{Name: name, Role: t.Role, Created: v1.Time(t.Created.UnixMicro()), Expires: v1.Time(t.Expires.UnixMicro()), LastUsed: t.Used, AccessKeyID: t.AccessKeyID(), Scope: t.Scope}
}

// CreateToken makes one, which every node that can be reached knows when it returns. ErrInvalid for a name that
// is taken, and what else is wrong with the request.
func (b *Service) CreateToken(ctx context.Context, req v1.TokenRequest) (out v1.NewToken, err error) {
	if !telemetry.ValidDeviceID(req.Name) {
		return out, fmt.Errorf("invalid token name %q: use letters, digits and . _ : @ = ~ -: %w", req.Name, v1.ErrInvalid)
	}
	life, err := duration.Parse(req.Expires)
	if err != nil {
		return out, fmt.Errorf("invalid expires %q: use a duration such as 90d or 12h: %w", req.Expires, v1.ErrInvalid)
	}
	secret, t, err := token.Make(req.Role, life, clock.Now())
	if err != nil {
		return out, coordinator.WithKind(err, v1.ErrInvalid)
	}
	if req.Scope != nil {
		if err := t.Restrict(*req.Scope); err != nil {
			return out, coordinator.WithKind(err, v1.ErrInvalid)
		}
	}
	if req.AWS {
		if err := token.Keyring(b.Keeper.Secrets()).Seal(&t, secret); err != nil {
			return out, coordinator.WithKind(err, v1.ErrConflict)
		}
	}
	if err := b.insertToken(ctx, req.Name, &t); err != nil {
		return out, coordinator.AsInvalid(err)
	}
	// A node that is behind hears of it later. The secret cannot be shown later.
	_ = b.AwaitSettings(ctx, token.Kind)
	return v1.NewToken{Token: described(req.Name, &t), Secret: secret}, nil
}

// insertTries allows for concurrent requests, which may take the room that this one has made.
const insertTries = 10

// insertToken stores a new token. At the limit, an expired one makes room.
func (b *Service) insertToken(ctx context.Context, name string, t *token.Token) error {
	for try := 0; ; try++ {
		err := b.Documents.Change(ctx, token.Kind, name, func(old string) (string, error) {
			if old != "" {
				return "", fmt.Errorf("token %s already exists: choose another name, or revoke it: %w", name, v1.ErrInvalid)
			}
			return t.Text(), nil
		})
		if !errors.As(err, new(*settings.InvalidError)) || try == insertTries {
			return err
		}
		texts := b.Documents.Texts(ctx, token.Kind)
		if len(texts) < token.Max {
			continue
		}
		expired := token.Expendable(texts, clock.Now(), clock.Now())
		if len(expired) == 0 {
			return err
		}
		if err := b.removeToken(ctx, expired[0], texts[expired[0]]); err != nil {
			return err
		}
	}
}

// removeToken keeps a token that has replaced the given one under its name.
func (b *Service) removeToken(ctx context.Context, name, text string) error {
	return b.Documents.Change(ctx, token.Kind, name, func(old string) (string, error) {
		if old != text {
			return old, nil
		}
		return "", nil
	})
}

// RemoveExpiredTokens removes the tokens that expired before a time, unless an alarm still names them.
func (b *Service) RemoveExpiredTokens(ctx context.Context, before time.Time) (removed int, _ error) {
	texts := b.Documents.Texts(ctx, token.Kind)
	for _, name := range token.Expendable(texts, before, clock.Now()) {
		if err := b.removeToken(ctx, name, texts[name]); err != nil {
			return removed, fmt.Errorf("remove token %s: %w", name, err)
		}
		removed++
	}
	return removed, nil
}

// RevokeToken returns when no node that can be reached takes the token any more; ErrNotFound when there is none.
func (b *Service) RevokeToken(ctx context.Context, name string) error {
	return b.RemoveDocument(ctx, token.Kind, "token", name)
}
