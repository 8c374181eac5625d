package repair

import (
	"context"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// ReadFeed implements tail.Store, like Read.
func (s *Store) ReadFeed(ctx context.Context, id telemetry.ShardID, from, upTo uint64, flushed telemetry.Watermarks, rowsMax int) ([]*telemetry.Batch, uint64, error) {
	batches, to, err := s.Store.ReadFeed(ctx, id, from, upTo, flushed, rowsMax)
	return batches, to, s.damaged(ctx, err)
}

// ReadFlushes is that of the files. A damaged file is set aside, as in Read.
func (s *Store) ReadFlushes(ctx context.Context, id telemetry.ShardID, from, upTo uint64, rowsMax int) ([]store.Flush, store.Segment, error) {
	flushes, file, err := s.Store.ReadFlushes(ctx, id, from, upTo, rowsMax)
	return flushes, file, s.damaged(ctx, err)
}
