package model

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/retention/cleanup"
)

// cleanupKind is the cleanup setting. Its times are too long for anything in the model, so its passes must remove nothing.
const cleanupKind = cleanup.Kind

// writeCleanup changes the setting once per load.
func (w *writer) writeCleanup(ctx context.Context) error {
	if w.hasCleanup {
		return nil
	}
	w.hasCleanup = true
	limit := fmt.Sprint(3000+w.rng.IntN(300), "d")
	spec, err := json.Marshal(cleanup.Setting{WaitingExecutions: limit, SilentDevices: limit})
	if err != nil {
		return err
	}
	return w.set(ctx, key{cleanupKind, "", cleanupKind}, limit, func(ctx context.Context, cl *client.Client) error {
		_, err := cl.Apply(ctx, v1.ApplyRequest{Confirm: true, Settings: []v1.Setting{{SettingID: v1.SettingID{Kind: cleanup.Kind}, Spec: spec}}})
		return err
	})
}

func (r *run) readCleanup(ctx context.Context, cl *client.Client, into observed) error {
	list, err := cl.Settings(ctx, cleanup.Kind)
	if err != nil || len(list) == 0 {
		return err
	}
	setting, err := cleanup.Parse(string(list[0].Spec))
	into.add(key{cleanupKind, "", cleanupKind}, setting.SilentDevices)
	return err
}
