package model

import (
	"context"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/meaning"
)

// meaningsKind is the compatibility setting.
const meaningsKind = meaning.Kind

// writeMeanings changes the setting once per load. No other kind depends on the meanings that it chooses.
func (w *writer) writeMeanings(ctx context.Context) error {
	if w.plan.Previous || w.hasMeanings {
		return nil
	}
	w.hasMeanings = true
	text := meaning.Set{LiteralReferences: true, ExactSensorNames: w.rng.IntN(2) == 0}.Text()
	setting := v1.Setting{SettingID: v1.SettingID{Kind: meaningsKind}, Spec: []byte(text)}
	return w.set(ctx, key{meaningsKind, "", meaningsKind}, text, func(ctx context.Context, cl *client.Client) error {
		_, err := cl.Apply(ctx, v1.ApplyRequest{Settings: []v1.Setting{setting}})
		return err
	})
}

func (r *run) readMeanings(ctx context.Context, cl *client.Client, into observed) error {
	if r.plan.Previous {
		return nil
	}
	settings, err := cl.Settings(ctx, meaningsKind)
	for _, s := range settings {
		set, err := meaning.Parse(string(s.Spec))
		if err != nil {
			return err
		}
		into.add(key{meaningsKind, "", meaningsKind}, set.Text())
	}
	return err
}
