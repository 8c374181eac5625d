package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// lagPeriod is the time over which the wait of rows is compared with the period before.
	lagPeriod = time.Minute
	// lagMax is a wait that no healthy flush reaches.
	lagMax = 30 * time.Second
	// maintenanceLagMax is how long after its end a chunk may wait for the jobs.
	maintenanceLagMax = 3 * time.Hour
)

// lagMeter detects a database that accepts rows more slowly than they arrive. After an outage rows wait long too, but
// less with every period.
type lagMeter struct {
	mu      sync.Mutex
	period  int64            // the number of the current one
	longest [4]time.Duration // wait of a batch in the current period and in those before it
}

// observe notes how long the newest row of a committed batch has waited, which does not depend on the flush interval.
func (m *lagMeter) observe(b *telemetry.Batch, now time.Time) {
	if b.Lane == telemetry.LaneLate || len(b.Rows) == 0 {
		return
	}
	var newest int64
	for i := range b.Rows {
		newest = max(newest, b.Rows[i].Received)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.advance(now)
	m.longest[0] = max(m.longest[0], now.Sub(time.UnixMicro(newest)))
}

func (m *lagMeter) advance(now time.Time) {
	period := now.UnixNano() / int64(lagPeriod)
	for range min(max(period-m.period, 0), int64(len(m.longest))) {
		copy(m.longest[1:], m.longest[:])
		m.longest[0] = 0
	}
	m.period = period
}

// growing reports whether rows have waited too long in three periods, and longer in the last than in the first.
func (m *lagMeter) growing(now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.advance(now)
	return slices.Min(m.longest[1:]) > lagMax && m.longest[1] > m.longest[3]
}

func (db *DB) overloadAlarm(columnstore bool) alarm.Alarm {
	remedy := "give the server more CPU or faster disks, and raise store.connections if it has idle cores"
	if !columnstore {
		remedy += "; TimescaleDB's Community edition needs less of both"
	}
	for _, t := range db.layouts() {
		switch {
		case t.Rate < columnarRate/10:
		case t.Obstacle != "":
			remedy += fmt.Sprintf("; %s gets no columnar batches because %s", t.Name, t.Obstacle)
		case t.Columnar && t.ColumnarResumed.After(time.Now()):
			remedy += fmt.Sprintf("; %s gets columnar batches from %s", t.Name, t.ColumnarResumed.UTC().Format(time.RFC3339))
		}
	}
	return alarm.New(alarm.DatabaseOverloaded, "writes", "database: rows arrive faster than it stores them: "+remedy)
}

// layoutAlarms reports too few locks for the chunks that the ingest rate needs, and a job that falls behind.
func (db *DB) layoutAlarms(ctx context.Context, c *conn) (alarms []alarm.Alarm, err error) {
	all := db.layouts()
	for _, t := range all {
		if p := t.plan(db.cfg.Columnar, db.cfg.Retention); p.chunk > p.ideal {
			chunks := int(cmp.Or(db.cfg.Retention, 365*day) / p.ideal)
			alarms = append(alarms, alarm.Newf(alarm.DatabaseOverloaded, "locks/"+t.Name,
				"database: %s needs chunks of %.0f h, but the server can lock too few: multiply max_locks_per_transaction by %d, or shorten store.retention",
				t.Name, p.ideal.Hours(), max(2, 2*(chunks+t.Chunks)/t.ChunksMax+1)))
		}
	}
	if !all[tableReadings].Columnar {
		return alarms, nil
	}
	var behind bool
	const sql = `select coalesce(aggregated_before < now() - $1::interval - interval '1 hour' or sluice_oldest_mark() < now() - $1::interval, false)
		or exists (select from sluice_unsorted(now() - $1::interval) p where lower(p) >= created) from sluice_layout where name = 'telemetry'`
	if err := c.QueryRow(ctx, sql, maintenanceLagMax).Scan(&behind); err != nil {
		return nil, fmt.Errorf("check the progress of the jobs: %w", err)
	}
	if behind {
		alarms = append(alarms, alarm.Newf(alarm.DatabaseOverloaded, "maintenance",
			"database: sorting or aggregation is more than %.0f hours behind, so queries are slow and the views lack late readings: raise maintenance_work_mem and work_mem, "+
				"use faster cores, or divide the fleet among clusters", maintenanceLagMax.Hours()))
	}
	return alarms, nil
}
