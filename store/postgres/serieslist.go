package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/lib/obs"
)

// The repairs of sluice_series: after deletions, and for the readings that no writer has listed.

const (
	// scanBudget is the time that a node spends on the scan in each pingInterval, and the intended duration of a step.
	scanBudget = time.Second
	// scanStepTimeout keeps a step that meets a dense period from delaying the keeper.
	scanStepTimeout = 10 * time.Second
	// scanStepMax bounds the chunks that a step locks.
	scanStepMax = 366 * day

	restartScan = `update sluice_listed_scan set before = 'infinity' where before <> 'infinity'`
	selectScan  = `select nullif(before, 'infinity'), step from sluice_listed_scan where before <> '-infinity' for update skip locked`
	// Versions before 1.3 may have deleted the readings at since. The scan sets it again for the series that have
	// readings, and at its end removes those of deleted devices.
	distrustSeries = `update sluice_listed_series set since = '-infinity' where (device_id, sensor, marked) in (
		select device_id, sensor, marked from sluice_listed_series where since <> '-infinity' limit $1)`
	deleteUnfound = `delete from sluice_listed_series s where since = '-infinity' and not exists (select from devices d where d.device_id = s.device_id)`
	scanSeries    = `insert into sluice_listed_series as s select * from (
			select device_id, sensor, %t, max(time), max(time) + interval '1 microsecond' from %%s and quality & 2 = 0 group by 1, 2
		) found(device_id, sensor, marked, since, until) where not exists (select from sluice_listed_series l
			where (l.device_id, l.sensor, l.marked) = (found.device_id, found.sensor, found.marked) and l.since >= found.since)` + widenSeries
)

// completeSeries advances the scan. It is the keeper's.
func (db *DB) completeSeries(now time.Time) {
	if db.cfg.TransferTarget {
		return
	}
	var err error
	for more := true; more && err == nil && time.Since(now) < scanBudget; {
		more, err = db.scanStep(db.ctx)
	}
	if err != nil && db.ctx.Err() == nil && !passing(err) {
		db.logger.Warn("cannot list the series for telemetry_latest, retrying", "err", obs.OneLine(explain(err).Error()))
	}
}

// changeInBackground runs a transaction that takes no connection from the flushes, and waits for no standby.
func (db *DB) changeInBackground(ctx context.Context, do func(context.Context, *conn) error) error {
	return db.withConn(ctx, db.reads, func(ctx context.Context, c *conn, _ string) error {
		settings := fmt.Sprintf("; set local synchronous_commit = local; set local statement_timeout = %d", scanStepTimeout.Milliseconds())
		return c.within(ctx, settings, func() error { return do(ctx, c) })
	})
}

// scanStep lists the series of the next older period. more is false if the scan is complete, or another node is at it.
func (db *DB) scanStep(ctx context.Context) (more bool, err error) {
	err = db.changeInBackground(ctx, func(ctx context.Context, c *conn) error {
		var before *time.Time
		var step time.Duration
		if err := c.QueryRow(ctx, selectScan).Scan(&before, &step); err != nil {
			return err
		}
		more = true
		if before == nil {
			return beginScan(ctx, c)
		}
		began := time.Now()
		period := gap{before.Add(-step).UnixMicro(), before.UnixMicro()}
		if err := scanPeriod(ctx, c, period); err != nil {
			return err
		}
		if took := time.Since(began); took < scanBudget/2 {
			step = min(2*step, scanStepMax)
		} else if took > 2*scanBudget {
			step = max(step/2, time.Second)
		}
		more = period.from > 0 // no reading is from before 1970
		if !more {
			if _, err := c.Exec(ctx, deleteUnfound); err != nil {
				return err
			}
		}
		_, err := c.Exec(ctx, "update sluice_listed_scan set before = case when $1 then $2::timestamptz else '-infinity' end, step = $3", more, clamp(period.from), step)
		return err
	})
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return false, nil
	case sqlState(err) == codeStatement:
		return false, db.changeInBackground(ctx, func(ctx context.Context, c *conn) error {
			_, err := c.Exec(ctx, "update sluice_listed_scan set step = greatest(step / 8, '1 second')")
			return err
		})
	}
	return more, err
}

// beginScan distrusts a part of the list. After the last part, it scans the readings that are ahead of the clock.
func beginScan(ctx context.Context, c *conn) error {
	if tag, err := c.Exec(ctx, distrustSeries, seriesPerStatement); err != nil || tag.RowsAffected() == seriesPerStatement {
		return err
	}
	now := time.Now().UnixMicro()
	if err := scanPeriod(ctx, c, gap{now, timeMax}); err != nil {
		return err
	}
	_, err := c.Exec(ctx, "update sluice_listed_scan set before = $1, step = '1 minute'", clamp(now))
	return err
}

func scanPeriod(ctx context.Context, c *conn, period gap) error {
	for _, table := range []int{tableReadings, tableMarked} {
		sql, args := rowSet{tableNames[table], "true", nil}.statement(fmt.Sprintf(scanSeries, table == tableMarked), period)
		if _, err := c.Exec(ctx, sql, args...); err != nil {
			return fmt.Errorf("list the series of %s: %w", tableNames[table], err)
		}
	}
	return nil
}

// listReplayed lists the series of a dead letter. A trigger may have dropped its reading, so since stays as it is.
const listReplayed = `insert into sluice_listed_series as s select device_id, content ->> 'sensor', content ? 'status', timestamptz '-infinity',
		timestamptz 'epoch' + ((content ->> 'time_us')::bigint / 1000000 + 1) * interval '1 second'
	from dead_letters where id = $1 and (content ->> 'quality')::int & 2 = 0` + widenSeries

// loosenSeries follows a deletion that may have taken the reading at since.
func (db *DB) loosenSeries(ctx context.Context, device, sensor string) error {
	return db.change(ctx, func(ctx context.Context, c *conn, _ string) error {
		_, err := c.Exec(ctx, "update sluice_listed_series set since = '-infinity' where device_id = $1 and sensor = $2", device, sensor)
		return err
	})
}

// A device that was registered again keeps the series of its new readings.
const deleteSeries = `delete from sluice_listed_series s where device_id = $1 and sensor not in (
		select sensor from telemetry where device_id = $1 union select sensor from telemetry_marked where device_id = $1)
	returning sensor, marked`

// unlistDevice removes the series of a device after its readings.
func (db *DB) unlistDevice(ctx context.Context, device string) error {
	return db.change(ctx, func(ctx context.Context, c *conn, _ string) error {
		// This waits for the flushes that have listed a series, so that the next statement sees their readings.
		if _, err := c.Exec(ctx, "update sluice_listed_series set since = '-infinity' where device_id = $1", device); err != nil {
			return err
		}
		name := seriesName{device: device}
		rows, _ := c.Query(ctx, deleteSeries, pgx.QueryExecModeSimpleProtocol, device) // ForEachRow returns the error
		_, err := pgx.ForEachRow(rows, []any{&name.sensor, &name.marked}, func() error {
			db.leases.forgetSeries(name)
			return nil
		})
		return err
	})
}

// expireSeries removes the series whose readings are all past store.retention, including those that wait for their chunk.
func (db *DB) expireSeries(ctx context.Context, now time.Time) error {
	db.leases.forgetOld(now)
	if db.Retention() == 0 {
		return nil
	}
	return db.changeInBackground(ctx, func(ctx context.Context, c *conn) error {
		_, err := c.Exec(ctx, `delete from sluice_listed_series where (device_id, sensor, marked) in (
			select device_id, sensor, marked from sluice_listed_series where until < $1 limit $2) and until < $1`,
			now.Add(-enforced(db.Retention())-db.cfg.Chunk), expireMax)
		return err
	})
}
