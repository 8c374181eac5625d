package model

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// departedKind is a meter that was deleted without its reading. It is present if a total by its attribute still includes it.
const (
	departedKind      = "deleted meter"
	departedSensor    = "last_kwh"
	departedAttribute = "former_site"
)

// writeDeparted deletes one meter per load.
func (w *writer) writeDeparted(ctx context.Context) error {
	if w.plan.Previous || w.hasDeparted {
		return nil
	}
	w.hasDeparted = true
	name := fmt.Sprint(w.unique())
	id := "departed-" + name
	message := fmt.Sprintf(`{"device_id":%q,"backfill":true,"sensors":{%q:1},"metadata":{%q:%q}}`, id, departedSensor, departedAttribute, name)
	return w.set(ctx, key{departedKind, "", name}, present, func(ctx context.Context, cl *client.Client) error {
		if _, err := cl.Publish(ctx, []byte(message), ""); err != nil {
			return err
		}
		return cl.DeleteDevice(ctx, id)
	})
}

func (r *run) readDeparted(ctx context.Context, cl *client.Client, into observed) error {
	if r.plan.Previous {
		return nil
	}
	q := client.ReadingsQuery{Where: `id like "departed-*"`, Sensor: departedSensor, Whole: true, Agg: []string{"count"}, By: []string{departedAttribute}}
	return each(cl.GroupBuckets(ctx, q), func(b v1.GroupBucket) {
		into.add(key{departedKind, "", b.Group[departedAttribute]}, present)
	})
}
