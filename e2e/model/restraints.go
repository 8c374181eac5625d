package model

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/broker/restraint"
)

// restraintKind is a rate limit and a block, which both name a client that the model does not use.
const restraintKind = "restraint"

// writeRestraints changes the client of both settings once per load.
func (w *writer) writeRestraints(ctx context.Context) error {
	if w.hasRestraints {
		return nil
	}
	w.hasRestraints = true
	culprit := fmt.Sprint("culprit", w.unique())
	for _, s := range []struct{ kind, rule string }{
		{restraint.LimitKind, `"messages_per_second": 1`},
		{restraint.BlockKind, `"until": "2100-01-01T00:00:00Z"`},
	} {
		setting := v1.Setting{SettingID: v1.SettingID{Kind: s.kind, Name: "culprit"}, Spec: fmt.Appendf(nil, `{"client": %q, %s}`, culprit, s.rule)}
		err := w.set(ctx, key{restraintKind, "", s.kind}, culprit, func(ctx context.Context, cl *client.Client) error {
			_, err := cl.Apply(ctx, v1.ApplyRequest{Settings: []v1.Setting{setting}})
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *run) readRestraints(ctx context.Context, cl *client.Client, into observed) error {
	for _, kind := range []string{restraint.LimitKind, restraint.BlockKind} {
		settings, err := cl.Settings(ctx, kind)
		if err != nil {
			return err
		}
		for _, s := range settings {
			var spec struct{ Client string }
			if err := json.Unmarshal(s.Spec, &spec); err != nil {
				return err
			}
			into.add(key{restraintKind, "", kind}, spec.Client)
		}
	}
	return nil
}
