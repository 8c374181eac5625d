package model

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// endAfterKind is the time after which a steady critical anomaly ends.
const endAfterKind = "end after"

// writeEndAfter changes the setting once per load, to a time that no tank reaches.
func (w *writer) writeEndAfter(ctx context.Context) error {
	if w.hasEndAfter {
		return nil
	}
	w.hasEndAfter = true
	after := time.Duration(30+w.rng.IntN(300)) * 24 * time.Hour
	return w.set(ctx, key{endAfterKind, "", endAfterKind}, v1.FormatEndAfter(after), func(ctx context.Context, cl *client.Client) error {
		return cl.SetEndAfter(ctx, after)
	})
}

func (r *run) readEndAfter(ctx context.Context, cl *client.Client, into observed) error {
	settings, err := cl.WatchSettings(ctx)
	if err == nil && settings.EndAfter != v1.FormatEndAfter(anomaly.EndAfterUsual) {
		into.add(key{endAfterKind, "", endAfterKind}, settings.EndAfter)
	}
	return err
}
