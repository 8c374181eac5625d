package postgres

import (
	"context"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// TimescaleDB gives every new chunk the same length. While that is an hour, an import of a year or a device with a random
// clock would create thousands. The writer therefore creates longer chunks for times far from the present.

const (
	// shortSpan is the distance from the present within which chunks are short. It covers all time zones.
	shortSpan = day
	// sparseChunk is the length of chunks of marked readings and attribute changes that are not near the present. About
	// 240 cover all valid times, so these tables refuse no rows.
	sparseChunk = wideChunks * chunkDefault
)

// locate returns the position of the first chunk that ends after a time, and whether it contains that time.
func locate(chunks []gap, t int64) (i int, found bool) {
	i = sort.Search(len(chunks), func(i int) bool { return chunks[i].to > t })
	return i, i < len(chunks) && chunks[i].from <= t
}

// wideChunk returns the chunk for a time, or false if TimescaleDB's own choice is right.
func (t *tableLayout) wideChunk(at, now int64) (gap, bool) {
	if t.Chunk == 0 || at < timeMin || at >= timeMax {
		return gap{}, false
	}
	if t.Name != tableNames[tableReadings] {
		nearby := gap{now - recent.Microseconds(), now + aheadMax.Microseconds()}
		if chunk, ok := chunkOutside(nearby.widened(t.ChunkMax.Microseconds()), at, sparseChunk); ok {
			return chunk, true
		}
	}
	present := gap{now - shortSpan.Microseconds(), now + shortSpan.Microseconds()}
	chunk, ok := chunkOutside(present.widened(t.Chunk.Microseconds()), at, t.ChunkMax)
	return chunk, ok && t.Chunk < t.ChunkMax
}

// chunkOutside returns the chunk for a time, cut so that it does not overlap a period, or false if the time is in the period.
func chunkOutside(period gap, at int64, length time.Duration) (gap, bool) {
	chunk := gap{at, at + 1}.widened(length.Microseconds())
	if at < period.from {
		return gap{chunk.from, min(chunk.to, period.from)}, true
	}
	return gap{max(chunk.from, period.to), chunk.to}, at >= period.to
}

// eachTime calls do with the table and time of every row of a batch.
func eachTime(b *telemetry.Batch, do func(table int, t int64)) {
	rows := rowRange{marked: markedSensors(b)}
	for i := range b.Rows {
		do(rows.table(&b.Rows[i]), b.Rows[i].Time)
	}
	for i := range b.Changes {
		do(tableChanges, b.Changes[i].Time)
	}
}

// ensureWideChunks runs before the transaction of a batch.
func (db *DB) ensureWideChunks(ctx context.Context, c *conn, b *telemetry.Batch) error {
	all, now := db.layouts(), time.Now().UnixMicro()
	var far [tableCount][]int64
	eachTime(b, func(table int, t int64) {
		if max(t-now, now-t) > shortSpan.Microseconds() {
			far[table] = append(far[table], t)
		}
	})
	for table, times := range far {
		known, _ := db.chunks.get(table, chunkListAge)
		times = slices.DeleteFunc(times, func(t int64) bool {
			_, found := locate(known, t)
			_, wide := all[table].wideChunk(t, now)
			return found || !wide
		})
		if len(times) > 0 {
			if err := db.createWideChunks(ctx, c, table, &all[table], times, now); err != nil {
				return fmt.Errorf("create chunks of %s: %w", tableNames[table], err)
			}
		}
	}
	return nil
}

func (db *DB) createWideChunks(ctx context.Context, c *conn, table int, l *tableLayout, times []int64, now int64) error {
	ctx, cancel := db.bounded(ctx)
	defer cancel()
	r, err := db.roomOf(ctx, c, l.Name)
	for err == nil && len(times) > 0 {
		t := times[0]
		i, found := locate(r.there, t)
		if found || table == tableReadings && r.full(t) && !near(t, now) { // checkTimes refuses it
			times = times[1:]
			continue
		}
		chunk, wide := l.wideChunk(t, now)
		if !wide || max(t-now, now-t) <= shortSpan.Microseconds() {
			chunk = gap{t, t + 1}.widened(l.Chunk.Microseconds())
		}
		if i > 0 {
			chunk.from = max(chunk.from, r.there[i-1].to)
		}
		if i < len(r.there) {
			chunk.to = min(chunk.to, r.there[i].from)
		}
		var created bool
		if err = c.QueryRow(ctx, "select sluice_create_chunk($1, $2, $3)", l.Name, chunk.from, chunk.to).Scan(&created); created {
			r.there = slices.Insert(r.there, i, chunk)
			r.count(t)
		} else if err == nil { // another node was faster
			r, err = db.roomOf(ctx, c, l.Name)
		}
	}
	if err == nil {
		db.chunks.set(table, r.there)
	}
	return err
}
