package model

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/identity/people"
)

const teamKind = "team"

// writeTeam changes a team once per load.
func (w *writer) writeTeam(ctx context.Context) error {
	if w.hasTeam {
		return nil
	}
	w.hasTeam = true
	value := fmt.Sprint("team-", w.unique())
	spec := fmt.Appendf(nil, `{"value": %q, "role": "operator", "groups": ["team"], "manage": true}`, value)
	setting := v1.Setting{SettingID: v1.SettingID{Kind: teamKind, Name: teamKind}, Spec: spec}
	return w.set(ctx, key{teamKind, "", teamKind}, value, func(ctx context.Context, cl *client.Client) error {
		_, err := cl.Apply(ctx, v1.ApplyRequest{Settings: []v1.Setting{setting}})
		return err
	})
}

func (r *run) readTeam(ctx context.Context, cl *client.Client, into observed) error {
	settings, err := cl.Settings(ctx, teamKind)
	for _, s := range settings {
		team, err := people.ParseTeam(string(s.Spec))
		if err != nil {
			return err
		}
		into.add(key{teamKind, "", s.Name}, team.Value)
	}
	return err
}
