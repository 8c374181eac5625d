package rollout

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/internal/features/firmware/state/watch"
	"github.com/sluice-iot/sluice/telemetry"
)

// shardsAtOnce are asked: a census keeps a core busy for as long as it takes.
const shardsAtOnce = 8

func (s *Service) eachShard(ctx context.Context, n uint32, do func(context.Context, telemetry.ShardID) error) error {
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(shardsAtOnce)
	for id := range telemetry.ShardID(n) {
		all.Go(func() error { return do(ctx, id) })
	}
	return all.Wait()
}

// tell has every shard apply a request.
func (s *Service) tell(ctx context.Context, request []byte) error {
	return s.eachShard(ctx, s.Count(), func(ctx context.Context, id telemetry.ShardID) error {
		_, err := s.Shards.Call(ctx, id, request)
		return err
	})
}

// ask adds up what all shards say of the devices of a rollout, or of a set that is to get one.
func (s *Service) ask(ctx context.Context, r *rolloutspec.Record, set *targetspec.Set, at time.Time) (*watch.Report, error) {
	n := s.Count()
	reports := make([]watch.Report, n)
	err := s.eachShard(ctx, n, func(ctx context.Context, id telemetry.ShardID) error {
		q := watch.Question{Job: r.ID, Model: r.Model, Attribute: r.Attribute, Version: r.Version, Rules: cohortRules(&r.Plan, r.StageBegan), Now: at.UnixMicro()}
		if set != nil {
			if q.Targets = new(set.For(id, n)); q.Targets.Empty() {
				return nil
			}
		}
		answer, err := s.Shards.Query(ctx, id, watch.Kind, q.Encode())
		if err != nil {
			return fmt.Errorf("count the devices of shard %d: %w", id, err)
		}
		return json.Unmarshal(answer, &reports[id])
	})
	if err != nil {
		return nil, err
	}
	sum := new(watch.Report)
	for i := range reports {
		sum.Add(&reports[i])
	}
	return sum, nil
}
