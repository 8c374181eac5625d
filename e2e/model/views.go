package model

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/views"
)

// wideViewKind is the declaration of a wide SQL view. The view exists during migrations, deletions and restores of the database.
const wideViewKind = views.Kind

// writeWideView changes the sensor of the view's column once per load.
func (w *writer) writeWideView(ctx context.Context) error {
	if w.hasWideView {
		return nil
	}
	w.hasWideView = true
	sensor := fmt.Sprint("wide", w.unique())
	spec := fmt.Appendf(nil, `{"columns": [{"name": "reading", "sensor": %q}]}`, sensor)
	setting := v1.Setting{SettingID: v1.SettingID{Kind: wideViewKind, Name: "wide"}, Spec: spec}
	return w.set(ctx, key{wideViewKind, "", setting.Name}, sensor, func(ctx context.Context, cl *client.Client) error {
		_, err := cl.Apply(ctx, v1.ApplyRequest{Settings: []v1.Setting{setting}})
		return err
	})
}

func (r *run) readWideViews(ctx context.Context, cl *client.Client, into observed) error {
	settings, err := cl.Settings(ctx, wideViewKind)
	for _, s := range settings {
		var declared views.View
		if err := json.Unmarshal(s.Spec, &declared); err != nil {
			return err
		}
		for _, column := range declared.Columns {
			into.add(key{wideViewKind, "", s.Name}, column.Sensor)
		}
	}
	return err
}
