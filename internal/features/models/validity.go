package models

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/query/interpret"
)

// validityOf evaluates the declarations of the inputs for some devices.
func (d *Deps) validityOf(ctx context.Context, inputs, ids []string) (interpret.Validity, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return interpret.NewValidity(d.Sensors, inputs, func(selector string) (selected []string, _ error) {
		for part := range slices.Chunk(ids, devicesPerQuery) {
			found, err := d.Shards.Devices(ctx, machine.DeviceQuery{IDs: part, Where: selector, Now: clock.Micros(time.Now())})
			if err != nil {
				return nil, err
			}
			for i := range found {
				selected = append(selected, found[i].ID)
			}
		}
		return selected, nil
	})
}

// declarationsKey changes with the declarations of the inputs.
func (d *Deps) declarationsKey(inputs []string) uint64 {
	text, _ := json.Marshal(d.Sensors.For(inputs)) // they come from JSON
	return xxh3.Hash(text)
}

// refreshValidity prepares w.validity for the devices of a batch. After a change of declarations, windows are read again.
func (w *worker) refreshValidity(ctx context.Context, ids []string) (err error) {
	var inputs []string
	for _, m := range w.models {
		inputs = append(inputs, m.Features.Sensors...)
	}
	if key := w.declarationsKey(inputs); key != w.declared {
		w.declared = key
		w.cache.clear()
	}
	w.validity, err = w.validityOf(ctx, inputs, ids)
	return err
}
