package postgres

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/telemetry"
)

const (
	ofJournal     = `cluster = $1 and namespace = $2 and shard = $3`
	insertJournal = `insert into feed_journal (cluster, namespace, shard, lane, from_index, to_index, readings, data) values ($1, $2, $3, $4, $5, $6, $7, $8)`
	// The first live flush to keep bounds both lanes, so that every remaining entry is complete.
	trimJournal = `delete from feed_journal where ` + ofJournal + ` and lane in (0, 1) and to_index <= least($4::bigint, (
		select from_index from feed_journal where ` + ofJournal + ` and lane = 0 and (to_index > $5 or written > now() - $6::bigint * interval '1 microsecond')
			and ($7::bigint = 0 or written > now() - $7::bigint * interval '1 microsecond') order by to_index limit 1))`
	// About a million rows at most.
	selectToErase = `select id, to_index, data from (
		select id, data, sum(readings) over (order by to_index, id) - readings as before, to_index from (
			select id, data, readings, to_index from feed_journal where ` + ofJournal + ` and lane = $4 and readings > 0 and from_index < $5
				and to_index >= $6 and (to_index, id) > ($6, $7) order by to_index, id limit 256) page
		) counted where before < 1000000 order by to_index, id`
)

// forkJournal keeps the flushes of a history up to a fork, for the cluster that continues it. The arguments are those of abandonRows.
var forkJournal = []string{
	`delete from feed_journal where cluster = $1 and $2::text is not null and shard = $3 and from_index >= $4`,
	`update feed_journal set cluster = $2, to_index = least(to_index, $4) where cluster = $1 and shard = $3 and (cluster <> $2 or to_index > $4)`,
}

// journaled is a batch as it was given to Write, before any stored rows are left out.
type journaled struct {
	batch *telemetry.Batch
	again []bool // Row.Again, which markForeign changes
}

// newJournaled returns nil if the feed has no consumers.
func newJournaled(b *telemetry.Batch) *journaled {
	if b.Entries == nil {
		return nil
	}
	j := &journaled{batch: b, again: make([]bool, len(b.Rows))}
	for i := range b.Rows {
		j.again[i] = b.Rows[i].Again
	}
	return j
}

// rows returns the rows of the feed, given those that are written to the tables. It omits only duplicates: a row that is
// left out for another reason, as in a refill, was readable from the log, and must stay readable.
func (j *journaled) rows(written []telemetry.Row) []telemetry.Row {
	if len(written) == len(j.batch.Rows) {
		return written
	}
	var out []telemetry.Row
	for i, r := range j.batch.Rows {
		if len(written) > 0 && sameRow(&r, &written[0]) {
			written = written[1:]
		} else if j.again[i] {
			continue
		}
		out = append(out, r)
	}
	return out
}

func sameRow(a, b *telemetry.Row) bool {
	return a.Device == b.Device && a.Sensor == b.Sensor && a.Time == b.Time && a.Received == b.Received && math.Float64bits(a.Value) == math.Float64bits(b.Value)
}

// writeJournal adds a row for each batch of a shard that has consumers. The backlog lane continues the live one.
func (w *writer) writeJournal(ctx context.Context) error {
	var all pgx.Batch
	for _, r := range w.requests {
		if r.journal == nil {
			continue
		}
		b, lane, from := r.batch, r.batch.Lane, r.batch.From
		if lane == telemetry.LaneBacklog {
			lane = telemetry.LaneLive
		} else if b.GapEnd > 0 {
			from = b.GapEnd
		}
		var rows []telemetry.Row
		var data []byte
		if !b.Lost {
			rows = r.journal.rows(b.Rows)
			data = encodeJournal(b, rows)
		}
		all.Queue(insertJournal, w.cluster, int64(b.Namespace), int64(b.Shard), int16(lane), int64(from), int64(b.To), int64(len(rows)), data)
	}
	if all.Len() == 0 {
		return nil
	}
	ctx, cancel := w.db.bounded(ctx)
	defer cancel()
	if err := w.conn.SendBatch(ctx, &all).Close(); err != nil {
		return fmt.Errorf("write the feed's journal: %w", err)
	}
	return nil
}

// TrimFeed implements tail.Journal.
func (db *DB) TrimFeed(ctx context.Context, shard telemetry.ShardID, upTo, read uint64, keep time.Duration) error {
	err := db.change(ctx, func(ctx context.Context, c *conn, cluster string) error {
		_, err := c.Exec(ctx, trimJournal, cluster, int64(db.cfg.Namespace), int64(shard), int64(upTo), int64(read), keep.Microseconds(), db.certainLimits().Readings.Microseconds())
		return err
	})
	if err != nil {
		return fmt.Errorf("trim the feed's journal of shard %d: %w", shard, explain(err))
	}
	return nil
}

// eraseDevicesFromJournal removes the readings of deleted devices.
func (db *DB) eraseDevicesFromJournal(ctx context.Context, shard telemetry.ShardID, list []telemetry.Deletion) error {
	received, before := map[string]int64{}, uint64(0)
	for _, d := range list {
		received[d.Device], before = d.Received, max(before, d.Index)
	}
	return db.eraseFromJournal(ctx, shard, before, func(device, _ string, r *telemetry.Row) bool {
		bound, ok := received[device]
		return ok && r.Received <= bound
	})
}

// eraseRangesFromJournal removes the readings that range deletions cover.
func (db *DB) eraseRangesFromJournal(ctx context.Context, shard telemetry.ShardID, list []telemetry.RangeDeletion) error {
	ranges, before := map[string]telemetry.RangeDeletions{}, uint64(0)
	for _, d := range list {
		ranges[d.Device], before = append(ranges[d.Device], d), max(before, d.Index)
	}
	return db.eraseFromJournal(ctx, shard, before, func(device, sensor string, r *telemetry.Row) bool {
		return ranges[device].Covers(sensor, r.Time, r.Received)
	})
}

// journalRow is a row of feed_journal that is being rewritten.
type journalRow struct {
	ID, To int64
	Data   []byte
}

// eraseFromJournal rewrites the flushes that begin before an entry without some of their rows.
func (db *DB) eraseFromJournal(ctx context.Context, shard telemetry.ShardID, before uint64, deleted func(device, sensor string, r *telemetry.Row) bool) error {
	for lane := int16(0); before > 0 && lane < telemetry.Lanes; lane++ {
		for last, more := (journalRow{}), true; more; {
			err := db.change(ctx, func(ctx context.Context, c *conn, cluster string) error {
				rows, _ := c.Query(ctx, selectToErase, cluster, int64(db.cfg.Namespace), int64(shard), lane, int64(before), last.To, last.ID)
				page, err := pgx.CollectRows(rows, pgx.RowToStructByPos[journalRow]) // reports the error of Query, too
				if more = len(page) > 0; err != nil || !more {
					return err
				}
				last = page[len(page)-1]
				return rewriteJournal(ctx, c, page, deleted)
			})
			if err != nil {
				return fmt.Errorf("erase readings from the feed's journal: %w", err)
			}
		}
	}
	return nil
}

func rewriteJournal(ctx context.Context, c *conn, page []journalRow, deleted func(device, sensor string, r *telemetry.Row) bool) error {
	var all pgx.Batch
	for _, row := range page {
		b, err := decodeJournal(row.Data)
		if err != nil {
			return err
		}
		n := len(b.Rows)
		rest := slices.DeleteFunc(b.Rows, func(r telemetry.Row) bool { return deleted(b.Devices[r.Device], b.Sensors[r.Sensor], &r) })
		if len(rest) < n {
			all.Queue(`update feed_journal set readings = $2, data = $3 where id = $1`, row.ID, int64(len(rest)), encodeJournal(b, rest))
		}
	}
	return c.SendBatch(ctx, &all).Close()
}
