package postgres

import (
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
	m.note(now.Sub(time.UnixMicro(newest)), now)
}

func (m *lagMeter) note(wait time.Duration, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.advance(now)
	m.longest[0] = max(m.longest[0], wait)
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
	} else if db.cfg.BatchWindow == 0 {
		remedy += "; store.batch_window needs much less of both, if SQL may lag"
	}
	for _, text := range db.obstacles() {
		remedy += "; " + text
	}
	return alarm.New(alarm.DatabaseOverloaded, "writes", "database: rows arrive faster than it stores them: "+remedy)
}

// selectBehind reports late readings that have waited too long for their aggregates, or short chunks for their compression.
const selectBehind = `select coalesce(sluice_oldest_mark() < now() - $1::interval, false) or $2 and exists (
	select from timescaledb_information.chunks where hypertable_schema = current_schema() and hypertable_name = 'telemetry' and not is_compressed
		and range_end - range_start < least($3::interval, '1 day') and range_end > now() - interval '2 days'
		and greatest(range_end + (range_end - range_start), chunk_creation_time) < now() - $1::interval)`

// layoutAlarms reports too few locks for the chunks that the ingest rate needs, and a job that falls behind.
func (db *DB) layoutAlarms(ctx context.Context, c *conn) (alarms []alarm.Alarm, err error) {
	if db.adapter.current.Load() == nil {
		return nil, nil
	}
	all := db.layouts()
	for _, t := range all {
		if t.crowded && t.idealChunk() < t.ChunkMax {
			alarms = append(alarms, alarm.Newf(alarm.DatabaseOverloaded, "locks/"+t.Name,
				"database: %s needs short chunks, but the server can lock no more: double max_locks_per_transaction, or shorten store.retention", t.Name))
		}
	}
	readings := &all[tableReadings]
	compresses := db.cfg.CompressAfter > 0 && readings.Chunk < readings.ChunkMax && !all.unsafe()
	var behind bool
	if err := c.QueryRow(ctx, selectBehind, maintenanceLagMax, compresses, readings.ChunkMax).Scan(&behind); err != nil {
		return nil, fmt.Errorf("check the progress of the jobs: %w", err)
	}
	if behind {
		alarms = append(alarms, alarm.Newf(alarm.DatabaseOverloaded, "maintenance",
			"database: compression or aggregation is more than %.0f hours behind, so the disk fills or the views lack late readings: "+
				"end dumps and long transactions that have read telemetry_complete, "+
				"raise maintenance_work_mem and work_mem, use faster cores, or divide the fleet among clusters", maintenanceLagMax.Hours()))
	}
	return alarms, nil
}
