package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

// tierDeleted is sluice_tier_deleted up to one row. It is immutable.
type tierDeleted struct {
	byDevice map[string]*scan.Deletion
	last     tier.Deletion
	read     time.Time
}

// TierDeletions lists the deletions since the tier was enabled. Their indexes are serial numbers.
func (db *DB) TierDeletions(ctx context.Context) ([]tier.Deletion, error) {
	return db.tierDeletionsFrom(ctx, 0)
}

func (db *DB) tierDeletionsFrom(ctx context.Context, index uint64) (list []tier.Deletion, err error) {
	err = db.withConn(ctx, db.reads, func(ctx context.Context, c *conn, _ string) (err error) {
		// CollectRows returns the error.
		rows, _ := c.Query(ctx, "select deletion::json, position from sluice_tier_deleted where position >= $1 order by position", int64(index))
		list, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (d tier.Deletion, err error) {
			err = row.Scan(&d, &d.Index)
			return d, err
		})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the deletions for the tier: %w", explain(err))
	}
	return list, nil
}

// DeletedInTier returns the recorded deletions by device; the map is shared. A restored or rolled-back shard has forgotten some
// of them. Their rows have left the tables and are going to leave the objects, so readers of objects must hide them too.
func (db *DB) DeletedInTier(ctx context.Context) (map[string]*scan.Deletion, error) {
	if catalog, err := db.Tier(ctx); err != nil || catalog.End == 0 {
		return nil, err
	}
	var next tierDeleted
	if old := db.tierDeleted.Load(); old != nil {
		next = *old
	}
	if time.Since(next.read) < tierLease {
		return next.byDevice, nil
	}
	list, err := db.tierDeletionsFrom(ctx, next.last.Index)
	switch {
	case len(list) > 0 && list[0] == next.last:
		list = list[1:]
	case err == nil && next.last.Index > 0: // the database has lost its latest commits
		next = tierDeleted{}
		list, err = db.tierDeletionsFrom(ctx, 0)
	}
	if err != nil {
		return nil, err
	}
	next.add(list)
	next.read = time.Now()
	db.tierDeleted.Store(&next)
	return next.byDevice, nil
}

func (t *tierDeleted) add(list []tier.Deletion) {
	if len(list) == 0 {
		return
	}
	all := map[string]*scan.Deletion{}
	maps.Copy(all, t.byDevice)
	for _, d := range list {
		one := &scan.Deletion{Ranges: telemetry.RangeDeletions{d.RangeDeletion}}
		if d.Whole {
			one = &scan.Deletion{Since: d.Received}
		}
		all[d.Device] = all[d.Device].With(one)
	}
	t.byDevice, t.last = all, list[len(list)-1]
}

// addTierDeletions keeps tiered rows that are due to be erased from making a row of the batch a duplicate.
func (db *DB) addTierDeletions(ctx context.Context, b *telemetry.Batch) error {
	recorded, err := db.DeletedInTier(ctx)
	if len(recorded) == 0 {
		return err
	}
	all, seen := map[string]telemetry.RangeDeletions{}, map[[2]uint32]bool{}
	for _, id := range b.Devices {
		if ranges := recorded[id].With(&scan.Deletion{Ranges: b.Deleted[id]}).Ranges; len(ranges) > 0 {
			all[id] = slices.Clip(ranges)
		}
	}
	for _, r := range b.Rows {
		id, series := b.Devices[r.Device], [2]uint32{r.Device, r.Sensor}
		if d := recorded[id]; d != nil && d.Since != 0 && !seen[series] {
			seen[series] = true
			whole := tier.OfDevice(&telemetry.Deletion{Device: id, Received: d.Since}).RangeDeletion
			whole.Sensor = telemetry.SensorOf(b.Sensors[r.Sensor])
			all[id] = append(all[id], whole)
		}
	}
	b.Deleted = all
	return nil
}
