package identity

import (
	"context"
	"fmt"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/auth/token"
	"github.com/sluice-iot/sluice/internal/features/identity/people"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// userBytesMax is above the 255 characters that OpenID Connect allows for a subject, and the 254 of a mail address.
const userBytesMax = 512

// LogOut ends the console logins and JWTs that a user has so far. It returns when no reachable node accepts them.
func (b *Service) LogOut(ctx context.Context, user string) error {
	if len(user) > userBytesMax {
		return fmt.Errorf("the name of the user has %d bytes, the limit is %d: %w", len(user), userBytesMax, v1.ErrInvalid)
	}
	if b.Documents.Texts(ctx, token.Kind)[user] != "" {
		return fmt.Errorf("%s is the name of a token: revoke it with sluice token revoke, or name the user by subject: %w", user, v1.ErrInvalid)
	}
	now := clock.Now()
	memory := max(people.LogoutMemory, b.SessionLifetime)
	return b.RecordLogout(ctx, user, people.Logout{Sessions: now.UnixMilli(), Tokens: now.UnixMilli(), Expires: now.Add(memory).UnixMilli()})
}

// logoutTimeout keeps the logout of a browser from waiting long for a quorum.
const logoutTimeout = 10 * time.Second

// RecordLogout commits a logout, and returns when the reachable nodes apply it.
func (b *Service) RecordLogout(ctx context.Context, user string, l people.Logout) error {
	ctx, cancel := context.WithTimeout(ctx, logoutTimeout)
	defer cancel()
	return b.ChangeDocument(ctx, people.LogoutsKind, people.LogoutsKind, people.AddLogout(user, l, clock.Now()))
}
