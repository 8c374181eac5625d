package modelcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/query/interpret"
)

// loadValidity evaluates the declarations of the inputs, so that training has the same rows as serving.
func (h *history) loadValidity(ctx context.Context, inputs []string) error {
	if slices.Equal(inputs, h.inputs) {
		return nil
	}
	settings, err := h.client.Settings(ctx, "sensor")
	if err != nil {
		return fmt.Errorf("read the declarations of sensors: %w", err)
	}
	texts := map[string]string{}
	for _, s := range settings {
		texts[s.Name] = string(s.Spec)
	}
	var declared sensor.Registry // the defaults of mappings exclude no values
	if err := declared.Use(texts); err != nil {
		return err
	}
	h.validity, err = interpret.NewValidity(&declared, inputs, func(selector string) (ids []string, _ error) {
		for d, err := range h.client.Devices(ctx, selector) {
			if err != nil {
				return nil, err
			}
			ids = append(ids, d.ID)
		}
		return ids, nil
	})
	if err != nil {
		return err
	}
	h.inputs = inputs
	return nil
}
