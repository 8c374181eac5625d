package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sluice-iot/sluice/telemetry"
)

// errUnconfirmed is a commit that this server has and a synchronous standby perhaps not.
// PostgreSQL ends the wait for the standby at a timeout or a cancel request, keeps the
// transaction, and answers with success and a warning.
var errUnconfirmed = errors.New("the server has committed, but no synchronous standby has confirmed it: check the standbys and synchronous_standby_names")

// unconfirmed is the key of a connection's data under which noticed leaves its mark.
const unconfirmed = "sluice unconfirmed"

// noticed hears the server's notices. The text of this one depends on lc_messages; the source
// file does not.
func noticed(c *pgconn.PgConn, n *pgconn.Notice) {
	if n.File == "syncrep.c" {
		c.CustomData()[unconfirmed] = true
	}
}

// commit ends a transaction, and fails when no standby has confirmed that. The warning must
// arrive whatever client_min_messages of the role is.
func (c *conn) commit(ctx context.Context) error {
	data := c.PgConn().CustomData()
	delete(data, unconfirmed)
	tag, err := c.Exec(ctx, "set local client_min_messages = warning; commit")
	switch {
	case err != nil:
		return fmt.Errorf("commit: %w", err)
	case tag.String() != "COMMIT":
		return fmt.Errorf("commit: the server returned %s", tag)
	case data[unconfirmed] != nil:
		return errUnconfirmed
	}
	return nil
}

// confirmWatermarks writes the rows as they are. The rows are locked in the order of their lanes,
// like everywhere.
const confirmWatermarks = `update flush_watermarks w set updated = now()
	from (select lane from flush_watermarks where cluster = $1 and namespace = $2 and shard = $3 and lane <> 6 order by lane for update) l
	where w.cluster = $1 and w.namespace = $2 and w.shard = $3 and w.lane = l.lane
	returning w.shard, w.lane, w.last_index, coalesce(w.until, 0), w.term`

// Confirm implements shard.SharedStore: it reads the watermarks of a shard with a commit. A
// standby confirms in the order of the log, so everything up to them is there too.
func (db *DB) Confirm(ctx context.Context, shard telemetry.ShardID) (out telemetry.Watermarks, err error) {
	err = db.withConn(ctx, db.writes, func(ctx context.Context, c *conn, cluster string) error {
		if _, err := c.Exec(ctx, c.begin()); err != nil {
			return err
		}
		rows, err := c.Query(ctx, confirmWatermarks, cluster, int64(db.cfg.Namespace), int64(shard))
		if err != nil {
			return err
		}
		at, err := scanPositions(rows)
		if err != nil {
			return err
		}
		out = watermarksOf(at, shard)
		if err := c.commit(ctx); err != nil {
			return err
		}
		return db.claims.checkRead(shard, at)
	})
	if err != nil {
		return out, fmt.Errorf("confirm watermarks of shard %d: %w", shard, explain(err))
	}
	return out, nil
}

// scanPositions reads watermarks.
func scanPositions(rows pgx.Rows) (map[laneOf]position, error) {
	out := map[laneOf]position{}
	var shard, index, until, term int64
	var lane int16
	_, err := pgx.ForEachRow(rows, []any{&shard, &lane, &index, &until, &term}, func() error {
		out[laneOf{telemetry.ShardID(shard), telemetry.Lane(lane)}] = position{uint64(index), uint64(until), uint64(term)}
		return nil
	})
	return out, err
}
