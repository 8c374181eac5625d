package tables

import (
	"context"
	"fmt"
	"hash/maphash"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/telemetry"
)

const (
	createAlerts = `create table %[1]s (id text, opened timestamptz, closed timestamptz, device_id text not null, sensor text, kind text, rule text,
			cause text, severity double precision, value double precision, detail text, acknowledged_by text, primary key (id, opened));
		create index on %[1]s (device_id, opened desc)`
	upsertAlert = `insert into %s (id, opened, closed, device_id, sensor, kind, rule, cause, severity, value, detail, acknowledged_by)
		values ($1, $2, $3, $4, nullif($5, ''), $6, nullif($7, ''), $8, $9, nullif($10::float8, 'NaN'), nullif($11, ''), nullif($12, ''))
		on conflict (id, opened) do update set (closed, sensor, cause, severity, value, detail, acknowledged_by) =
			(excluded.closed, excluded.sensor, excluded.cause, excluded.severity, excluded.value, excluded.detail, excluded.acknowledged_by)`
)

// alertKey has the time because a restored cluster can use an ID again.
type alertKey struct {
	id     string
	opened int64
}

var alertSeed = maphash.MakeSeed()

// alertVersion changes with the columns that can change.
func alertVersion(a *telemetry.Anomaly) uint64 {
	return maphash.Comparable(alertSeed, struct {
		numbers [3]uint64
		texts   [4]string
	}{
		[3]uint64{uint64(a.Closed), math.Float64bits(a.Severity), math.Float64bits(a.Value)},
		[4]string{a.Sensor, a.Cause, a.Detail, a.AckedBy},
	})
}

func (db *database) createAlertsTable(ctx context.Context) error {
	return db.exec(ctx, fmt.Sprintf(createAlerts, quote(db.def.AlertsTable)))
}

// copyAlerts writes the alerts of a shard that have changed since this session wrote them.
func (s *session) copyAlerts(ctx context.Context, state *shardState) error {
	replica := s.Replica(state.id)
	if s.def.AlertsTable == "" || replica == nil {
		return nil
	}
	versions := map[alertKey]uint64{}
	var changed []telemetry.Anomaly
	var ids []string
	list, lock, owns := replica.AlertList()
	list.Scan(lock, "", func(a *telemetry.Anomaly) {
		if !owns(a.Device) {
			return
		}
		key := alertKey{a.ID, a.Opened}
		if versions[key] = alertVersion(a); versions[key] != state.alerts[key] {
			changed = append(changed, a.Typed())
			ids = append(ids, a.Device)
		}
	})
	if s.def.Devices != "" {
		slices.Sort(ids)
		selected, err := deviceLookup(s.Devices).selected(ctx, s.def, slices.Compact(ids))
		if err != nil {
			return &feedError{fmt.Errorf("select the devices of alerts: %w", err)}
		}
		changed = slices.DeleteFunc(changed, func(a telemetry.Anomaly) bool {
			_, ok := selected[a.Device]
			return !ok
		})
	}
	if err := s.db.upsertAlerts(ctx, changed); err != nil {
		return fmt.Errorf("write the alerts: %w", err)
	}
	state.alerts = versions
	return nil
}

func (db *database) upsertAlerts(ctx context.Context, alerts []telemetry.Anomaly) error {
	sql := fmt.Sprintf(upsertAlert, quote(db.def.AlertsTable))
	for part := range slices.Chunk(alerts, mergesAtOnce) {
		var statements pgx.Batch
		for i := range part {
			a := &part[i]
			var closed *time.Time
			if a.Closed != 0 {
				closed = new(sqlTime(a.Closed))
			}
			statements.Queue(sql, a.ID, sqlTime(a.Opened), closed, a.Device, a.Sensor, string(a.Kind), a.Rule,
				storable(a.Cause), a.Severity, a.Value, storable(a.Detail), storable(a.AckedBy))
		}
		if err := db.conn.SendBatch(ctx, &statements).Close(); err != nil {
			return err
		}
	}
	return nil
}
