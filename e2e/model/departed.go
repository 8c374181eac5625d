package model

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// departedKind is a meter that was deleted without its reading. It is present if a total by its attribute still includes it.
const (
	departedKind      = "deleted meter"
	departedSensor    = "last_kwh"
	departedAttribute = "former_site"
	departedPrefix    = "departed-"
)

// writeDeparted deletes one meter per load.
func (w *writer) writeDeparted(ctx context.Context) error {
	if w.hasDeparted {
		return nil
	}
	w.hasDeparted = true
	name := fmt.Sprint(w.unique())
	id := departedPrefix + name
	message := fmt.Sprintf(`{"device_id":%q,"backfill":true,"sensors":{%q:1},"metadata":{%q:%q}}`, id, departedSensor, departedAttribute, name)
	return w.set(ctx, key{departedKind, "", name}, present, func(ctx context.Context, cl *client.Client) error {
		if _, err := cl.Publish(ctx, []byte(message), ""); err != nil {
			return err
		}
		return cl.DeleteDevice(ctx, id)
	})
}

func (r *run) readDeparted(ctx context.Context, cl *client.Client, into observed) error {
	if r.postgres {
		rows := observed{}
		if err := r.addDepartedRows(ctx, rows); err != nil {
			return err
		}
		r.model.refilled(rows)
	}
	q := client.ReadingsQuery{Where: `id like "` + departedPrefix + `*"`, Sensor: departedSensor, Whole: true, Agg: []string{"count"}, By: []string{departedAttribute}}
	return each(cl.GroupBuckets(ctx, q), func(b v1.GroupBucket) {
		into.add(key{departedKind, "", b.Group[departedAttribute]}, present)
	})
}

// addDepartedRows adds the meters whose reading is in the database. This is no view of the kind: after a restore, the
// database can have the reading of a meter whose attribute the cluster has lost.
func (r *run) addDepartedRows(ctx context.Context, into observed) error {
	return r.sqlWithTier(ctx, func(conn *pgx.Conn) error {
		var device string
		rows, _ := conn.Query(ctx, "select device_id from telemetry where sensor = $1", departedSensor) // ForEachRow returns the error
		_, err := pgx.ForEachRow(rows, []any{&device}, func() error {
			into.add(key{departedKind, "", strings.TrimPrefix(device, departedPrefix)}, present)
			return nil
		})
		return err
	})
}
