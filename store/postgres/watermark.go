package postgres

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// laneOf is the key of a watermark.
type laneOf struct {
	shard telemetry.ShardID
	lane  telemetry.Lane
}

// position is a watermark; zero for a lane that was never written. until is the
// end of the gap of which the backlog lane has stored what is up to index.
type position struct{ index, until, term uint64 }

// Watermarks implements shard.SharedStore; 0 is a lane that was never written.
func (db *DB) Watermarks(ctx context.Context, shard telemetry.ShardID) (out telemetry.Watermarks, err error) {
	err = db.withConn(ctx, db.reads, func(ctx context.Context, c *conn, cluster string) (err error) {
		out, err = db.readWatermarks(ctx, c, cluster, shard)
		return err
	})
	if err != nil {
		return out, fmt.Errorf("read watermarks of shard %d: %w", shard, explain(err))
	}
	return out, nil
}

// readWatermarks is for the flusher, which has claimed the shard. So an idle one notices a failover, too.
func (db *DB) readWatermarks(ctx context.Context, c *conn, cluster string, shard telemetry.ShardID) (telemetry.Watermarks, error) {
	at, err := db.positions(ctx, c, cluster, []int64{int64(shard)})
	if err == nil {
		err = db.claims.checkWrite(shard, at)
	}
	return watermarksOf(at, shard), err
}

// requireWatermarks reads the watermarks for a query. It fails with store.ErrBehind unless other shards have reached theirs.
func (db *DB) requireWatermarks(ctx context.Context, c *conn, cluster string, shard telemetry.ShardID, required *store.Required) (telemetry.Watermarks, error) {
	if required == nil {
		required = new(store.Required)
	}
	shards := []int64{int64(shard)}
	for other := range *required {
		shards = append(shards, int64(other))
	}
	at, err := db.positions(ctx, c, cluster, shards)
	if err == nil {
		err = db.claims.checkRead(shard, at)
	}
	for other, want := range *required {
		have := watermarksOf(at, other)
		if both, ok := have.Union(want); err == nil && (!ok || both != have) {
			err = fmt.Errorf("shard %d had this device before a resize: %w", other, store.ErrBehind)
		}
	}
	return watermarksOf(at, shard), err
}

func watermarksOf(at map[laneOf]position, shard telemetry.ShardID) (out telemetry.Watermarks) {
	for lane := range telemetry.Lane(telemetry.Lanes) {
		out.To[lane] = at[laneOf{shard, lane}].index
	}
	backlog := at[laneOf{shard, telemetry.LaneBacklog}]
	if gap := (telemetry.Gap{From: backlog.index, To: backlog.until}); gap.Open() {
		out.Gap = gap
	}
	return out
}

// The condition on the lane adds the note of laneForeign.
const selectPositions = `select shard, lane, last_index, coalesce(until, 0), term from flush_watermarks
	where cluster = $1 and namespace = $2 and (shard = any($3) or shard = 0 and lane = 6)`

// positions reads the watermarks and notes of some shards.
func (db *DB) positions(ctx context.Context, c *conn, cluster string, shards []int64) (map[laneOf]position, error) {
	rows, err := c.Query(ctx, selectPositions, cluster, int64(db.cfg.Namespace), shards)
	if err != nil {
		return nil, fmt.Errorf("read watermarks: %w", err)
	}
	out, err := scanPositions(rows)
	if err != nil {
		return nil, fmt.Errorf("read watermarks: %w", err)
	}
	db.foreign.Store(int64(out[laneOf{0, laneForeign}].index))
	return out, nil
}

// watermarks reads those of the writer's requests.
func (w *writer) watermarks(ctx context.Context) (map[laneOf]position, error) {
	ctx, cancel := w.db.bounded(ctx)
	defer cancel()
	shards := make([]int64, len(w.requests))
	for i, r := range w.requests {
		shards[i] = int64(r.batch.Shard)
	}
	return w.db.positions(ctx, w.conn, w.cluster, shards)
}
