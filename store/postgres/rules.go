package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/store"
)

const (
	// The deleted rows are returned as text, whatever the defaults of the role.
	exactText = `select set_config('extra_float_digits', '3', true), set_config('datestyle', 'iso', true)`
	// The deletion of whole compressed batches returns no rows.
	deleteRowByRow = `select set_config(name, 'off', true) from pg_settings where name = 'timescaledb.enable_compressed_direct_batch_delete'`
)

// ApplyRules replaces expired readings by hourly rollups, and returns the number of the good
// ones. It may be repeated. All deletions must have been followed: a rollup cannot be taken apart again.
func (db *DB) ApplyRules(ctx context.Context, e *store.Expiry) (rows uint64, err error) {
	materialised, err := db.materialised(ctx)
	if err == nil {
		err = db.prepareRules(ctx, e)
	}
	from := int64(timeMin)
	if err == nil {
		from, err = db.completeFrom(ctx, e.Now)
	}
	roll := func(ctx context.Context, c *conn, cluster string, set rowSet, span *gap) error {
		statements := []string{unpackAll, deleteRowByRow, exactText}
		if len(materialised) > 0 && c.timescale >= releaseSkipInvalidation {
			statements = append(statements, skipInvalidation)
		}
		for _, sql := range statements {
			if _, err := c.Exec(ctx, sql); err != nil {
				return err
			}
		}
		span.to = ceilDiv(span.to, store.RollupStep) * store.RollupStep // not beyond the cutoff, which is a whole hour
		local, err := spareTiered(ctx, c, *span)
		if err != nil {
			return err
		}
		n, err := rollUp(ctx, c, e, set, local)
		if err != nil {
			return err
		}
		rows += n
		_, err = c.Exec(ctx, forgetCanary, cluster, int64(db.cfg.Namespace), laneCanary)
		return err
	}
	if err == nil {
		err = db.eachExpired(ctx, e, "telemetry", from, roll)
	}
	if err == nil {
		err = db.eachExpired(ctx, e, "telemetry_marked", timeMin, roll)
	}
	if err != nil {
		return rows, fmt.Errorf("apply retention rules to the database: %w", explain(err))
	}
	return rows, nil
}

// completeFrom returns the first hour of which store.retention has dropped no readings. A rollup of an earlier one would hide
// the continuous aggregate, which has more.
func (db *DB) completeFrom(ctx context.Context, now int64) (int64, error) {
	var before *time.Time
	err := db.withConn(ctx, db.reads, func(ctx context.Context, c *conn, _ string) error {
		return c.QueryRow(ctx, "select max(expired_before) from "+versionTable).Scan(&before)
	})
	from := int64(timeMin)
	if before != nil {
		from = before.UnixMicro()
	}
	if keep := db.certainLimits().Readings; keep > 0 {
		from = max(from, now-keep.Microseconds())
	}
	return ceilDiv(from, store.RollupStep) * store.RollupStep, err
}

// eachExpired calls do for the expired rows of a table, with a transaction for each group of devices and span of time.
func (db *DB) eachExpired(ctx context.Context, e *store.Expiry, table string, from int64, do func(context.Context, *conn, string, rowSet, *gap) error) error {
	for i := range e.Schedules {
		for keep, sensors := range sensorsByKeep(&e.Schedules[i]) {
			period := gap{from, keep.Cutoff(e.Now)}
			series := rowSet{table, "received < $1 and " + sensors.condition("sensor", "$2"), parameters{clamp(e.ReceivedBefore), sensors.names}}
			devices := devicesOf(e, i)
			all := rowSet{table, series.condition + " and " + devices.condition("device_id", "$3"), append(series.args[:2:2], devices.names)}
			for period.from < period.to {
				window, found, err := db.nextDevices(ctx, all, period)
				if err == nil {
					err = inGroups(found, func(ids []string) error {
						some := rowSet{table, series.condition + " and device_id = any($3::text[])", append(series.args[:2:2], ids)}
						return db.eachSpan(ctx, some, window, func(ctx context.Context, c *conn, cluster string, span *gap) error {
							return do(ctx, c, cluster, some, span)
						})
					})
				}
				if err != nil {
					return err
				}
				period.from = window.to
			}
		}
	}
	return nil
}

const (
	expiredGroupMax  = 256
	expiredGroupTime = time.Second
)

// inGroups passes on devices in groups that grow while they are quick. A group that times out is retried device by device.
func inGroups(devices []string, do func([]string) error) error {
	slices.Sort(devices)
	for size := 1; len(devices) > 0; {
		n, began := min(size, len(devices)), time.Now()
		err := do(devices[:n])
		if n > 1 && sqlState(err) == codeStatement {
			size = 1
			continue
		}
		if err != nil {
			return err
		}
		devices = devices[n:]
		size = min(2*n, expiredGroupMax)
		if time.Since(began) > expiredGroupTime {
			size = max(1, n/2)
		}
	}
	return nil
}

// nextDevices returns the first window of a period that may have rows, and the devices that have some in it.
func (db *DB) nextDevices(ctx context.Context, set rowSet, period gap) (window gap, devices []string, err error) {
	for length := deleteSpan; ; length /= 4 {
		err = db.change(ctx, func(ctx context.Context, c *conn, _ string) error {
			// Any row will do. Looking for an expired one could take longer than a statement may.
			var oldest time.Time
			sql, args := rowSet{set.table, "true", nil}.statement("select time from %s order by time limit 1", period)
			if err := c.QueryRow(ctx, sql, args...).Scan(&oldest); errors.Is(err, pgx.ErrNoRows) {
				window = period
				return nil
			} else if err != nil {
				return err
			}
			window = gap{period.from, min(period.to, store.HourOf(oldest.Add(length).UnixMicro())+store.RollupStep)}
			sql, args = set.statement("select distinct device_id from %s", window)
			rows, err := c.Query(ctx, sql, args...)
			if err == nil {
				devices, err = pgx.CollectRows(rows, pgx.RowTo[string])
			}
			return err
		})
		if sqlState(err) != codeStatement || length < time.Hour || ctx.Err() != nil {
			return window, devices, err
		}
	}
}

// nameSet is some names, or all but these.
type nameSet struct {
	names  []string // not nil, which would be null
	except bool
}

func (s nameSet) condition(column, parameter string) string {
	if s.except {
		return column + " <> all(" + parameter + "::text[])"
	}
	return column + " = any(" + parameter + "::text[])"
}

// sensorsByKeep divides all sensors by their retention.
func sensorsByKeep(s *store.Schedule) map[store.Keep]nameSet {
	out, others := map[store.Keep]nameSet{}, nameSet{names: []string{}, except: true}
	for sensor, keep := range s.Sensors {
		if keep != s.Other {
			out[keep] = nameSet{names: append(out[keep].names, asText(sensor))}
			others.names = append(others.names, asText(sensor))
		}
	}
	out[s.Other] = others
	return out
}

// devicesOf returns the devices that have one of the schedules.
func devicesOf(e *store.Expiry, schedule int) nameSet {
	out := nameSet{names: []string{}, except: schedule == 0}
	for device, i := range e.Devices {
		if (i == schedule) != out.except {
			out.names = append(out.names, device)
		}
	}
	return out
}
