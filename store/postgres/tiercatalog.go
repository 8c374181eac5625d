package postgres

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// tierLease is how long a node uses the catalog without reading it again. Rows stay in the database for twice as long
	// after their objects are listed, so a query that reads the database and then the catalog misses none.
	tierLease = 500 * time.Millisecond
	// tierCheckpointEvery bounds the changes that a starting node applies.
	tierCheckpointEvery = 256

	// lockTier orders changes of the catalog, recorded deletions and retention rules.
	lockTier = "select pg_advisory_xact_lock(x'736c7574'::int, 0)"
	// selectTier returns the changes after a known one, or all if that is gone.
	selectTier = `with known as (select coalesce((select position from sluice_tier where position = $1 and id = $2), 0) as position)
		select t.position, id, checkpoint, case when t.position > known.position then data end
		from sluice_tier t, known where t.position >= known.position order by 1`
)

// tierState is the catalog as of one row of sluice_tier.
type tierState struct {
	catalog      *tier.Catalog
	position, id int64
	read         time.Time
}

// fresh consults both clocks, because the monotonic one stops while a machine is suspended.
func (s *tierState) fresh() bool {
	return time.Since(s.read) < tierLease && time.Since(s.read.Round(0)) < tierLease
}

// lastTier returns the latest state that was read.
func (db *DB) lastTier() *tierState {
	if s := db.tier.Load(); s != nil {
		return s
	}
	return &tierState{catalog: &tier.Catalog{}}
}

// Tier returns a catalog that lists all readings which had left the database before the call.
func (db *DB) Tier(ctx context.Context) (*tier.Catalog, error) {
	s := db.lastTier()
	if s.fresh() {
		return s.catalog, nil
	}
	err := db.withConn(ctx, db.reads, func(ctx context.Context, c *conn, _ string) (err error) {
		if s = db.lastTier(); !s.fresh() {
			s, err = db.readTier(ctx, c)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the catalog of the tier: %w", explain(err))
	}
	return s.catalog, nil
}

func (db *DB) readTier(ctx context.Context, c *conn) (*tierState, error) {
	last, next := db.lastTier(), &tierState{catalog: &tier.Catalog{}, read: time.Now()}
	var checkpoint bool
	var data []byte
	rows, _ := c.Query(ctx, selectTier, last.position, last.id) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&next.position, &next.id, &checkpoint, &data}, func() (err error) {
		switch in := wire.NewReader(data); {
		case data == nil:
			next.catalog = last.catalog
		case checkpoint:
			next.catalog = tier.ReadCatalog(in)
			err = in.Err()
		default:
			next.catalog, err = next.catalog.ApplyEncoded(data)
		}
		return err
	})
	if err == nil {
		db.keepTier(next)
	}
	return next, err
}

// keepTier ignores a state whose read has been overtaken.
func (db *DB) keepTier(s *tierState) {
	db.mu.Lock()
	defer db.mu.Unlock()
	if !s.read.Before(db.lastTier().read) {
		db.tier.Store(s)
	}
}

// ChangeTier commits a change of the catalog, or fails with tier.ErrConflict.
func (db *DB) ChangeTier(ctx context.Context, change *tier.Change) error {
	err := db.change(ctx, func(ctx context.Context, c *conn, _ string) error {
		if _, err := c.Exec(ctx, lockTier); err != nil {
			return err
		}
		last, err := db.readTier(ctx, c)
		if err != nil {
			return err
		}
		next, err := last.catalog.Apply(change)
		if err != nil {
			return err
		}
		data, checkpoint := change.Append(nil), last.position%tierCheckpointEvery == 0
		if checkpoint {
			data = next.Append(nil)
		}
		_, err = c.Exec(ctx, "insert into sluice_tier values ($1, $2, nullif($3, timestamptz 'epoch'), $4, $5)",
			last.position+1, rand.Int64(), clamp(next.Horizon), checkpoint, data)
		if err == nil && checkpoint {
			_, err = c.Exec(ctx, "select sluice_tier_trim()")
		}
		return err
	})
	if err == nil {
		err = db.withConn(ctx, db.reads, func(ctx context.Context, c *conn, _ string) error {
			_, err := db.readTier(ctx, c)
			return err
		})
	}
	if err != nil {
		return fmt.Errorf("change the catalog of the tier: %w", explain(err))
	}
	return nil
}

// recordDeletion notes a deletion for the tier. It follows the removal of the rows, so that a later export has none of them.
func (db *DB) recordDeletion(ctx context.Context, d tier.Deletion) error {
	d.Index = 0 // several shards can report the same deletion
	text, err := json.Marshal(d)
	if err != nil {
		return err
	}
	return db.change(ctx, func(ctx context.Context, c *conn, _ string) error {
		if _, err := c.Exec(ctx, lockTier); err != nil {
			return err
		}
		_, err := c.Exec(ctx, `insert into sluice_tier_deleted select coalesce((select position from sluice_tier_deleted order by 1 desc limit 1), 0) + 1, $1
			where exists (select from sluice_tier) on conflict do nothing`, string(text))
		return err
	})
}

// UnerasedInTier returns a function that reports whether objects may still have rows of a deleted device. While the database is
// unavailable, all may.
func (db *DB) UnerasedInTier(ctx context.Context) func(device string) bool {
	catalog, err := db.Tier(ctx)
	var deletions []tier.Deletion
	if err == nil && catalog.Enabled() {
		deletions, err = db.TierDeletions(ctx)
	}
	if err != nil {
		return func(string) bool { return db.cfg.LocalRetention > 0 }
	}
	followed, pending := uint64(math.MaxUint64), map[string]bool{}
	for _, o := range catalog.Objects {
		followed = min(followed, o.Followed)
	}
	for _, d := range deletions {
		if d.Whole && d.Index > followed {
			pending[d.Device] = true
		}
	}
	return func(device string) bool { return pending[device] }
}

// spareTiered shortens the span of a retention rule to the readings that cannot also be in the tier, where they would count
// a second time beside their rollup.
func spareTiered(ctx context.Context, c *conn, span gap) (gap, error) {
	if _, err := c.Exec(ctx, lockTier); err != nil {
		return span, err
	}
	var from time.Time
	err := c.QueryRow(ctx, "select greatest(max(horizon), $1) from sluice_tier", clamp(span.from)).Scan(&from)
	return gap{from.UnixMicro(), span.to}, err
}

// tierAnswer says whether the tier has a row.
type tierAnswer uint8

const (
	tierLacks tierAnswer = iota
	tierHas
	tierUnknown // see unchecked.go
)

// tierAnswers has rows without their flag Again.
type tierAnswers map[telemetry.Row]tierAnswer

func (a tierAnswers) of(row telemetry.Row) tierAnswer {
	row.Again = false
	return a[row]
}

// tieredRows looks for those rows of a batch in the tier that may be there.
func (db *DB) tieredRows(ctx context.Context, b *telemetry.Batch) tierAnswers {
	local := clock.Micros(time.Now().Add(-db.cfg.LocalRetention))
	used := db.cfg.KnownInTier != nil && (db.cfg.LocalRetention > 0 || db.lastTier().catalog.Enabled())
	if !used || !slices.ContainsFunc(b.Rows, func(r telemetry.Row) bool { return r.Time < local }) {
		return nil
	}
	old := &telemetry.Batch{Devices: b.Devices, Sensors: b.Sensors, Deleted: b.Deleted}
	for _, r := range b.Rows {
		if r.Time < local && (r.Again || b.Refill || r.Time <= db.foreign.Load()) {
			r.Again = false
			old.Rows = append(old.Rows, r)
		}
	}
	if len(old.Rows) == 0 {
		return nil
	}
	known, err := db.askTier(ctx, old)
	if err != nil {
		db.logger.Warn("cannot check the tier for resent readings", "shard", b.Shard, "err", err)
	}
	answers := tierAnswers{}
	for i, row := range old.Rows {
		switch {
		case i < len(known) && known[i]:
			answers[row] = tierHas
		case err != nil:
			answers[row] = tierUnknown
		default:
			answers[row] = tierLacks
		}
	}
	return answers
}

// askTier reports which rows of a batch the tier has.
func (db *DB) askTier(ctx context.Context, b *telemetry.Batch) ([]bool, error) {
	const timeout = 15 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	rows := &telemetry.Batch{Devices: b.Devices, Sensors: b.Sensors, Deleted: b.Deleted, Rows: b.Rows} // the tier is that of shard 0
	if err := db.addTierDeletions(ctx, rows); err != nil {
		return nil, err
	}
	return db.cfg.KnownInTier(ctx, rows)
}
