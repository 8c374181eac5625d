package agreement

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/store"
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
