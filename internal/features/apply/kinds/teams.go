package kinds

import (
	"context"
	"encoding/json"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/features/identity/people"
)

func (d Declared) teamKind() *apply.Kind {
	return apply.Define(v1.SettingKind{Name: "team", Role: rbac.Admin}, apply.Store[people.Team]{
		Read: d.teams,
		Set:  d.setTeam,
		Delete: func(ctx context.Context, name string) error {
			return d.RemoveDocument(ctx, people.TeamsKind, "team", name)
		},
		Selectors: []string{"groups"},
	})
}

func (d Declared) teams(ctx context.Context) (map[string]people.Team, error) {
	teams := map[string]people.Team{}
	for name, text := range d.Documents.Texts(ctx, people.TeamsKind) {
		teams[name], _ = people.ParseTeam(text) // an invalid one can still be replaced
	}
	return teams, nil
}

func (d Declared) setTeam(ctx context.Context, name string, team people.Team) error {
	text, err := json.Marshal(team)
	if err != nil {
		return err
	}
	return d.ChangeDocument(ctx, people.TeamsKind, name, coordinator.ReplaceWith(string(text)))
}
