package parquet

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Aggregate answers a question for buckets from the same pages as Read would, with
// what Read says about upTo and errors, and from fresh: points of the device, ascending, that
// may be stored or not. A reading that is there twice counts once.
// It ends with the last bucket asked for; memory is that of Read and the buckets.
func (s *Store) Aggregate(ctx context.Context, shard telemetry.ShardID, upTo uint64, q store.Aggregate, fresh []store.Point) (buckets []store.Bucket, covered uint64, err error) {
	if q.Limit <= 0 || q.StepMicros <= 0 {
		return nil, 0, fmt.Errorf("query for %d buckets of %d microseconds: both must be positive", q.Limit, q.StepMicros)
	}
	covered, err = s.reading(ctx, shard, upTo, q.Device, objectsWith([]string{q.Device}, q.From, q.To), func(list []store.Segment) error {
		unstored, err := s.withoutRolledUp(ctx, list, &q, fresh)
		if err != nil {
			return err
		}
		if buckets, err = s.foldBuckets(ctx, list, q, unstored); err == nil {
			buckets, err = s.withRollups(ctx, list, upTo, &q, len(fresh) > 0, buckets)
		}
		return err
	})
	return buckets, covered, err
}
