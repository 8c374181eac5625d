package agreement

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/lineage"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/store/window"
	"github.com/sluice-iot/sluice/telemetry"
)

// None is the store of a node whose configuration does not name that of its cluster.
var None none

type none struct{}

func (none) err() error { return fmt.Errorf("%w: %w", store.ErrUnavailable, ErrElsewhere) }

// Write implements shard.SharedStore, and so on.
func (s none) Write(context.Context, *telemetry.Batch) error { return s.err() }

func (s none) Watermarks(context.Context, telemetry.ShardID) (telemetry.Watermarks, error) {
	return telemetry.Watermarks{}, s.err()
}

func (s none) Confirm(context.Context, telemetry.ShardID) (telemetry.Watermarks, error) {
	return telemetry.Watermarks{}, s.err()
}

func (s none) Read(context.Context, telemetry.ShardID, store.Query) ([]store.Point, telemetry.Watermarks, error) {
	return nil, telemetry.Watermarks{}, s.err()
}

func (s none) Aggregate(context.Context, telemetry.ShardID, store.Aggregate, func(telemetry.Watermarks) (store.Fresh, error)) ([]store.Bucket, error) {
	return nil, s.err()
}

func (s none) AggregateMany(context.Context, telemetry.ShardID, *store.AggregateMany, *store.Required,
	func(telemetry.Watermarks) ([]store.Fresh, error),
) ([]store.DeviceBuckets, error) {
	return nil, s.err()
}

func (s none) Tier(context.Context) (*tier.Catalog, error) { return nil, s.err() }

func (s none) ReadTier(context.Context, store.Query) ([]store.Point, error) { return nil, s.err() }

func (s none) PlanTier(context.Context, *scan.Request, scan.Deletions) (scan.Stored, error) {
	return scan.Stored{}, s.err()
}

func (s none) ScanPage(telemetry.ShardID, *scan.Request, scan.Deletions, *store.Required, func(telemetry.Watermarks) error) scan.Page {
	return scan.Page{Load: func(context.Context, *scan.Rows) error { return s.err() }}
}

func (s none) NoteComplete(context.Context, telemetry.ShardID, uint32, time.Time, telemetry.Watermarks) error {
	return s.err()
}

func (s none) WriteWindow(context.Context, *window.Flush) error { return s.err() }

func (s none) UpdateDevices(context.Context, *telemetry.Batch) error { return s.err() }

func (s none) Followed(context.Context, telemetry.ShardID) (uint64, error) { return 0, s.err() }

func (s none) Delete(context.Context, telemetry.ShardID, []telemetry.Deletion, uint64) error {
	return s.err()
}

func (s none) DeleteRanges(context.Context, telemetry.ShardID, []telemetry.RangeDeletion) error {
	return s.err()
}

func (s none) ReadFeed(context.Context, telemetry.ShardID, uint64, uint64, telemetry.Watermarks, int) ([]*telemetry.Batch, uint64, error) {
	return nil, 0, s.err()
}

func (s none) CountFeed(context.Context, telemetry.ShardID, uint64, uint64) (uint64, error) {
	return 0, s.err()
}

func (s none) TrimFeed(context.Context, telemetry.ShardID, uint64, uint64, time.Duration) error {
	return s.err()
}

func (s none) Claim(context.Context, telemetry.ShardID, lineage.Log, func() error) (lineage.Plan, error) {
	return lineage.Plan{}, s.err()
}

func (s none) AcceptDivergence(context.Context, telemetry.ShardID) error { return s.err() }

func (none) BatchWindow() time.Duration { return 0 }

func (none) Expect(telemetry.ShardID, lineage.Log) {}

func (none) Claimed(telemetry.ShardID) bool { return false }
