package route

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// DeletedRanges returns the range deletions of some devices.
func (r *Router) DeletedRanges(ctx context.Context, ids []string) (all telemetry.RangeDeletions, _ error) {
	byShard := map[telemetry.ShardID][]string{}
	for _, id := range ids {
		home := telemetry.ShardOf(id, r.dir.Shards())
		byShard[home] = append(byShard[home], id)
	}
	var mu sync.Mutex
	var queries errgroup.Group
	for home, ids := range byShard {
		queries.Go(func() error {
			kind, request := machine.RangesQuery(ids)
			response, err := r.Query(ctx, home, kind, request)
			if err != nil {
				return err
			}
			list, err := machine.ReadRanges(response)
			mu.Lock()
			defer mu.Unlock()
			all = append(all, list...)
			return err
		})
	}
	err := queries.Wait()
	return all, err
}
