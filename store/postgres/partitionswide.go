package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// Every partition slows down all queries without a time range, so sparse readings of the past share wide partitions.
const (
	// wideChunks is the length of a wide partition in units of Config.Chunk. With weeks, about 50 reach back to 1970.
	wideChunks = 64
	// narrowPartitions is the number of partitions below which none is wide.
	narrowPartitions = 12
	// denseRows in one batch give a stretch its own partition, as in the import of a fleet's history.
	denseRows = 10_000
)

// rowsByStretch counts the rows of a batch, which may be nil.
func rowsByStretch(b *telemetry.Batch, chunk int64) map[int64]int {
	rows := map[int64]int{}
	for i := 0; b != nil && i < len(b.Rows); i++ {
		rows[floorDiv(b.Rows[i].Time-firstMonday, chunk)]++
	}
	return rows
}

func (p *partitions) crowded() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.count >= narrowPartitions
}

// makeWidePartition covers a sparse stretch of the past, if it can. passes is as in makePartition.
func (db *DB) makeWidePartition(ctx context.Context, c *conn, stretch gap, now int64) (passes bool, err error) {
	chunk := stretch.to - stretch.from
	start := func(t, length int64) int64 { return firstMonday + floorDiv(t-firstMonday, length)*length }
	from := start(stretch.from, wideChunks*chunk)
	wide := gap{from, min(from+wideChunks*chunk, start(now-recent.Microseconds(), chunk))}
	if stretch.to > wide.to || !db.partitions.crowded() {
		return false, nil
	}
	for _, g := range db.partitions.lacking(wide) {
		if g.from <= stretch.from && stretch.to <= g.to {
			return db.makePartition(ctx, c, g)
		}
	}
	return false, nil
}

// expireWide deletes expired readings from the wide partition that contains the cutoff. They go at the same time as they
// would with a narrow one.
func (db *DB) expireWide(ctx context.Context, cutoff time.Time) error {
	chunk := db.cfg.Chunk.Microseconds()
	expired := gap{timeMin, firstMonday + floorDiv(cutoff.UnixMicro()-firstMonday, chunk)*chunk}
	all := rowSet{"telemetry", "true", nil}
	err := db.eachSpan(ctx, all, expired, all.delete)
	if err != nil {
		return fmt.Errorf("delete readings older than %v: %w", db.Retention(), err)
	}
	return nil
}
