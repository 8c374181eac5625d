package route

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/targets"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Targets lists the devices of a set in ascending order.
func (r *Router) Targets(ctx context.Context, set targetspec.Set) ([]string, error) {
	ids, err := overTargets(ctx, r, set, machine.TargetsQuery, (*wire.Reader).String)
	slices.Sort(ids)
	return slices.Compact(ids), err
}

// Vitals tells how the devices of a set are, in ascending order of their ids.
func (r *Router) Vitals(ctx context.Context, set targetspec.Set) ([]targets.Vitals, error) {
	all, err := overTargets(ctx, r, set, machine.VitalsQuery, targets.ReadVitals)
	slices.SortFunc(all, func(a, b targets.Vitals) int { return strings.Compare(a.ID, b.ID) })
	return slices.CompactFunc(all, func(a, b targets.Vitals) bool { return a.ID == b.ID }), err
}

const (
	targetShards = 8               // asked at once: each looks at all its devices
	targetWait   = 5 * time.Second // for one of them, before its leader is looked for again
)

func overTargets[T any](ctx context.Context, r *Router, set targetspec.Set, query func(targetspec.Set, int64) []byte, read func(*wire.Reader) T) ([]T, error) {
	if err := targets.Check(&set); err != nil {
		return nil, err
	}
	shards := r.dir.Shards()
	if shards == 0 {
		return nil, fmt.Errorf("the cluster is not initialised: %w", store.ErrUnavailable)
	}
	now, found := clock.Micros(time.Now()), make([][]T, shards)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(targetShards)
	for id, part := range set.Split(shards) {
		if part.Empty() {
			continue
		}
		g.Go(func() error {
			b, err := r.ask(ctx, telemetry.ShardID(id), targetWait, append([]byte{rpc.Query, byte(machine.Devices)}, query(part, now)...))
			if err != nil {
				return err
			}
			in := wire.NewReader(b)
			for in.Err() == nil && in.Len() > 0 {
				found[id] = append(found[id], read(in))
			}
			return in.Err()
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return slices.Concat(found...), nil
}
