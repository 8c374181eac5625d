package model

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// With Plan.Table, a wide table gets all readings. Its database outlives every loss of the cluster, so a return to a checkpoint must
// neither lose nor double a row.

func (r *run) declareTable(ctx context.Context, cl *client.Client) error {
	spec := fmt.Appendf(nil, `{"url": {"value": %q}, "other_sensors": "json"}`, r.cfg.Table)
	_, err := cl.Apply(ctx, v1.ApplyRequest{Settings: []v1.Setting{{SettingID: v1.SettingID{Kind: "table", Name: "wide"}, Spec: spec}}})
	return err
}

// checkTable requires one row per device and time, and a cell for every good number that the cluster stores.
func (r *run) checkTable(ctx context.Context) error {
	if !r.plan.Table {
		return nil
	}
	conn, err := pgx.Connect(ctx, r.cfg.Table)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()
	var surplus int
	if err := conn.QueryRow(ctx, "select count(*) - count(distinct (device_id, time)) from wide").Scan(&surplus); err != nil {
		return err
	}
	if surplus > 0 {
		return permanent{fmt.Errorf("the wide table has %d rows twice", surplus)}
	}
	cells := map[key]bool{}
	var device, sensor string
	var at time.Time
	rows, _ := conn.Query(ctx, "select device_id, time, jsonb_object_keys(other) from wide") // ForEachRow returns the error
	_, err = pgx.ForEachRow(rows, []any{&device, &at, &sensor}, func() error {
		cells[key{readingKind, device, fmt.Sprintf("%016d %s", at.UnixMicro(), sensor)}] = true
		return nil
	})
	lossy := r.postgres && r.follower.mayDrop
	r.model.each(readingKind, func(k key, v values) {
		fields := strings.Fields(k.name) // the time, sensor and value, and the status of a bad one
		if err != nil || lossy || len(fields) != 3 || !v.is(present) || r.follower.excused[k] {
			return
		}
		if !cells[key{readingKind, k.device, fields[0] + " " + fields[1]}] {
			err = fmt.Errorf("the wide table lacks %v", k)
		}
	})
	return err
}
