package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/telemetry"
)

// A database that has lost watermarks need not have lost the rows behind them: somebody has
// restored its tables from different backups, or emptied telemetry while it was written. So a
// refill brings only what is missing. The same goes for readings that a device may have sent again, and
// for those of the backlog lane, behind which they may have been stored already.

// refillPart is how many rows are looked for at once.
const refillPart = 10_000

// lockStored is the first key of the locks that are held from looking for rows until the others are committed; the
// second is the shard.
const lockStored = 0x736c7563 // "sluc"

// limit 1 makes the server use the index for each change. Another history, up to $6, has stored the same change at another position.
const selectStoredChanges = `select r.i - 1 from unnest($1::text[], $2::text[], $3::timestamptz[], $4::bigint[], $5::text[])
		with ordinality as r(device_id, attribute, changed, position, value, i),
		lateral (select from device_changes c where c.device_id = r.device_id and c.changed = r.changed and c.attribute = r.attribute and c.changed between $7 and $8
			and (c.position = r.position or r.changed <= $6 and coalesce(c.value, '') = r.value) limit 1) there`

// leaveOut takes out of the batches what is there.
func (w *writer) leaveOut(ctx context.Context) error {
	for _, r := range w.requests {
		all := r.batch.Refill || r.batch.Lane == telemetry.LaneBacklog
		w.markForeign(r.batch.Rows)
		if !all && !slices.ContainsFunc(r.batch.Rows, mayBeThere) && !w.checksChanges(r.batch) {
			continue
		}
		if err := w.lockStored(ctx, r.batch.Shard); err != nil {
			return err
		}
		if all && !r.batch.Refill && r.batch.Repeating != nil {
			marked, err := w.markRepeated(ctx, r.batch)
			if err != nil {
				return err
			}
			all = !marked
		}
		b, err := w.missing(ctx, r.batch, all, r.tiered)
		if err != nil {
			return fmt.Errorf("look up stored rows: %w", err)
		}
		if !b.Refill {
			r.known += len(r.batch.Rows) - len(b.Rows)
		}
		r.batch = b
	}
	return nil
}

// markRepeated marks the rows of a backlog batch whose repeats the live lane may have stored, and reports whether it could.
// The caller holds lockStored, so a later repeat waits for this transaction and finds its original.
func (w *writer) markRepeated(ctx context.Context, b *telemetry.Batch) (bool, error) {
	at, err := w.watermarks(ctx)
	if err != nil {
		return false, err
	}
	to := watermarksOf(at, b.Shard).To
	devices, ok := b.Repeating(slices.Max(to[:]))
	for i := 0; len(devices) > 0 && i < len(b.Rows); i++ {
		r := &b.Rows[i]
		r.Again = r.Again || devices[b.Devices[r.Device]]
	}
	return ok, nil
}

// lockStored keeps two writers of a shard from both finding a reading missing. The lock ends with the transaction.
func (w *writer) lockStored(ctx context.Context, shard telemetry.ShardID) error {
	if _, err := w.exec(ctx, "select pg_advisory_xact_lock($1, $2)", lockStored, int32(shard)); err != nil {
		return fmt.Errorf("wait for the other lanes: %w", err)
	}
	return nil
}

// markForeign marks the rows that another history may have stored.
func (w *writer) markForeign(rows []telemetry.Row) {
	for i := 0; w.foreign > 0 && i < len(rows); i++ {
		r := &rows[i]
		r.Again = r.Again || r.Time <= w.foreign || r.Quality&telemetry.QualityFuture != 0
	}
}

// checksChanges reports whether the database may have some of a batch's changes of attributes.
func (w *writer) checksChanges(b *telemetry.Batch) bool {
	return b.Refill || w.foreign > 0 && slices.ContainsFunc(b.Changes, func(c telemetry.Change) bool { return c.Time <= w.foreign })
}

func mayBeThere(r telemetry.Row) bool { return r.Again }

// missing is a batch without what the tables have of it; all: not only of what was sent again.
func (w *writer) missing(ctx context.Context, b *telemetry.Batch, all bool, tiered tierAnswers) (*telemetry.Batch, error) {
	rest := *b
	rest.Rows = nil
	var from []int // where the rows were
	for lo := 0; lo < len(b.Rows); lo += refillPart {
		there, err := w.stored(ctx, b, b.Rows[lo:min(lo+refillPart, len(b.Rows))], all)
		if err != nil {
			return nil, err
		}
		for i, known := range there {
			if !known && tiered.of(b.Rows[lo+i]) != tierHas {
				rest.Rows, from = append(rest.Rows, b.Rows[lo+i]), append(from, lo+i)
			}
		}
	}
	changes := w.checksChanges(b)
	if changes {
		rest.Changes = nil
	}
	for lo := 0; changes && lo < len(b.Changes); lo += refillPart {
		part := b.Changes[lo:min(lo+refillPart, len(b.Changes))]
		there, err := w.storedChanges(ctx, part)
		if err != nil {
			return nil, err
		}
		for i := range part {
			if !there[i] {
				rest.Changes = append(rest.Changes, part[i])
			}
		}
	}
	if b.Sources != nil {
		rest.Sources = func(rows []int, give func(int, *telemetry.Source) error) error {
			before, now := make([]int, len(rows)), make(map[int]int, len(rows))
			for i, row := range rows {
				before[i], now[from[row]] = from[row], row
			}
			return b.Sources(before, func(row int, s *telemetry.Source) error { return give(now[row], s) })
		}
	}
	return &rest, nil
}

func (w *writer) storedChanges(ctx context.Context, changes []telemetry.Change) (map[int]bool, error) {
	devices, attributes, values := make([]string, len(changes)), make([]string, len(changes)), make([]string, len(changes))
	times, positions := make([]time.Time, len(changes)), make([]int64, len(changes))
	for i := range changes {
		c := &changes[i]
		devices[i], attributes[i], values[i] = asText(c.Device), asText(c.Attribute), asText(c.Value)
		times[i], positions[i] = time.UnixMicro(c.Time), int64(c.Position)
	}
	p := parameters{devices, attributes, times, positions, values, time.UnixMicro(w.foreign - 1)}
	first, last := slices.MinFunc(times, time.Time.Compare), slices.MaxFunc(times, time.Time.Compare)
	return w.db.numbers(ctx, w.conn, selectStoredChanges, append(p, first, last).planned()...)
}

// asText is "" for a text that no table can have, and no statement either.
func asText(s string) string {
	if !utf8.ValidString(s) || strings.ContainsRune(s, 0) {
		return ""
	}
	return s
}

func (db *DB) numbers(ctx context.Context, c *conn, sql string, args ...any) (map[int]bool, error) {
	ctx, cancel := db.bounded(ctx)
	defer cancel()
	rows, err := c.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	out := map[int]bool{}
	for rows.Next() {
		var i int
		if err := rows.Scan(&i); err != nil {
			return nil, err
		}
		out[i] = true
	}
	return out, rows.Err()
}
