package model

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// shadowKind is a field of the desired state of a device.
const shadowKind = "shadow"

func (w *writer) writeShadow(ctx context.Context) error {
	k, value := key{shadowKind, w.device(), fmt.Sprint("field", w.rng.IntN(3))}, fmt.Sprint(w.unique())
	return w.set(ctx, k, value, func(ctx context.Context, cl *client.Client) error {
		_, err := cl.UpdateShadow(ctx, client.ShadowID{Device: k.device}, fmt.Appendf(nil, `{"state":{"desired":{%q:%q}}}`, k.name, value), nil)
		return err
	})
}

func (r *run) readShadows(ctx context.Context, cl *client.Client, into observed) error {
	for _, d := range devices {
		s, err := cl.Shadow(ctx, client.ShadowID{Device: d}, false)
		if errors.Is(err, v1.ErrNotFound) {
			continue
		} else if err != nil {
			return err
		}
		var doc struct{ Desired map[string]string }
		if err := json.Unmarshal(s.State, &doc); err != nil {
			return fmt.Errorf("decode shadow of %s: %w", d, err)
		}
		for field, value := range doc.Desired {
			into.add(key{shadowKind, d, field}, value)
		}
	}
	return nil
}
