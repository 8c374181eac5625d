package operations

import (
	"context"
	"errors"
	"fmt"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/control/guard"
	"github.com/sluice-iot/sluice/internal/control/reshard"
	"github.com/sluice-iot/sluice/store"
)

// Resizer changes the number of shards.
type Resizer struct {
	Meta interface {
		State() *meta.State
		Leader() string
		Sync(context.Context) error
	}
	Shards    reshard.Shards
	Nodes     *noderpc.Nodes
	Guard     *guard.Guard
	Decide    func(context.Context, meta.Command) error
	LastPause func() time.Duration // of this node
}

// leaderMax is how long the leader of the meta group is waited for, before this node tells what it knows.
const leaderMax = time.Second

// Sharding says how many there are and, unless to is 0, what a change to so many would do. It changes nothing.
func (r *Resizer) Sharding(ctx context.Context, to int) (out v1.Sharding, err error) {
	asking, cancel := context.WithTimeout(ctx, leaderMax)
	defer cancel()
	synced := r.Meta.Sync(asking) == nil
	st := r.Meta.State()
	out = v1.Sharding{Shards: int(st.Shards), Groups: len(st.Table), Failed: st.ResizeFailed, PauseMillis: r.LastPause().Milliseconds()}
	if leader, ok := st.ByPeer(r.Meta.Leader()); ok {
		out.Driver = string(leader.ID)
	}
	switch z := st.Resize; {
	case !synced && z == nil: // it may have begun, or ended
		return out, &apitype.UnavailableError{Reason: "the cluster is not initialised, or no leader is responding: see `sluice status`"}
	case z != nil:
		out.Resize = &v1.Resize{From: int(z.From), To: int(z.To), Phase: string(z.Phase), Failures: z.Failures, Failure: z.Why, Canceled: z.Canceled}
		if !synced {
			out.Resize.Waiting = "no cluster leader is responding"
		} else if p, err := reshard.Told.Ask(asking, r.Nodes, r.Meta.Leader(), struct{}{}); err == nil && p.Phase == z.Phase {
			out.Resize.Done, out.Resize.Total, out.Resize.Bytes, out.Resize.Waiting = p.Done, p.Total, p.Bytes, p.Waiting
		}
	}
	if to != 0 {
		out.Plan, err = r.plan(ctx, st, to)
	}
	return out, err
}

func checkResize(st *meta.State, to int) error {
	switch {
	case to < 1 || to > meta.ShardsMax:
		return fmt.Errorf("invalid shard count %d: use 1 to %d (16 to 24 per node): %w", to, meta.ShardsMax, v1.ErrInvalid)
	case !st.Initialized():
		return fmt.Errorf("the cluster is not initialised: %w", store.ErrUnavailable)
	}
	return nil
}

func (r *Resizer) plan(ctx context.Context, st *meta.State, to int) (*v1.ResizePlan, error) {
	if err := checkResize(st, to); err != nil {
		return nil, err
	}
	p, err := reshard.Survey(ctx, r.Shards, st, uint32(to))
	if err != nil {
		return nil, err
	}
	out := &v1.ResizePlan{
		To: to, Added: p.Added, ReplicasPerNode: p.Replicas, Refusal: p.Refusal(),
		Moving: v1.ShardContent{Devices: p.Moving.Devices, Sessions: p.Moving.Sessions, Retained: p.Moving.Retained},
	}
	for _, s := range p.Before {
		out.All.Devices, out.All.Sessions, out.All.Retained = out.All.Devices+s.Devices, out.All.Sessions+s.Sessions, out.All.Retained+s.Retained
		out.LargestNow = max(out.LargestNow, s.Devices)
	}
	for _, s := range p.After {
		out.LargestAfter = max(out.LargestAfter, s.Devices)
	}
	v, err := r.Guard.View(ctx)
	if err != nil {
		return nil, err
	}
	if refusal := v.MayBegin(guard.Reshard); refusal != nil && out.Refusal == "" {
		out.Refusal = refusal.Error()
	}
	return out, nil
}

// Resize returns when the change is recorded, or if it is under way or made already.
func (r *Resizer) Resize(ctx context.Context, to int) error {
	if err := checkResize(r.Meta.State(), to); err != nil {
		return err
	}
	return r.Guard.Do(ctx, func(v *guard.View) ([]meta.Command, error) {
		st := v.State
		if z := st.Resize; z == nil && int(st.Shards) == to || z != nil && int(z.To) == to && !z.Canceled {
			return nil, nil
		}
		if err := v.MayBegin(guard.Reshard); err != nil {
			return nil, err
		}
		p, err := reshard.Survey(ctx, r.Shards, st, uint32(to))
		if err != nil {
			return nil, err
		}
		if why := p.Refusal(); why != "" {
			return nil, coordinator.WithKind(errors.New(why), v1.ErrConflict)
		}
		return []meta.Command{meta.BeginResize{From: st.Shards, To: uint32(to), Added: reshard.Added(st, uint32(to))}}, nil
	})
}

// CancelResize abandons the resize in progress.
func (r *Resizer) CancelResize(ctx context.Context) error { return r.Decide(ctx, meta.CancelResize{}) }

// resizeNotices say what is under way.
func resizeNotices(st *meta.State) []string {
	if z := st.Resize; z != nil {
		return []string{fmt.Sprintf("the number of shards is changing from %d to %d (%s): see `sluice shards resize` for progress", z.From, z.To, z.Phase)}
	}
	return nil
}
