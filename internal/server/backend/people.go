package backend

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth/token"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/features/identity/people"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// userBytesMax is above the 255 characters that OpenID Connect allows for a subject, and the 254 of a mail address.
const userBytesMax = 512

// LogOut implements api.Tokens.
func (b *Backend) LogOut(ctx context.Context, user string) error {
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
func (b *Backend) RecordLogout(ctx context.Context, user string, l people.Logout) error {
	ctx, cancel := context.WithTimeout(ctx, logoutTimeout)
	defer cancel()
	return b.changeDocument(ctx, people.LogoutsKind, people.LogoutsKind, people.AddLogout(user, l, clock.Now()))
}

func (d declared) teamKind() *apply.Kind {
	return apply.Define(v1.SettingKind{Name: "team", Role: rbac.Admin}, apply.Store[people.Team]{
		Read: d.teams,
		Set:  d.setTeam,
		Delete: func(ctx context.Context, name string) error {
			return d.removeDocument(ctx, people.TeamsKind, "team", name)
		},
		Selectors: []string{"groups"},
	})
}

func (d declared) teams(ctx context.Context) (map[string]people.Team, error) {
	teams := map[string]people.Team{}
	for name, text := range d.Documents.Texts(ctx, people.TeamsKind) {
		teams[name], _ = people.ParseTeam(text) // an invalid one can still be replaced
	}
	return teams, nil
}

func (d declared) setTeam(ctx context.Context, name string, team people.Team) error {
	text, err := json.Marshal(team)
	if err != nil {
		return err
	}
	return d.changeDocument(ctx, people.TeamsKind, name, replace(string(text)))
}
