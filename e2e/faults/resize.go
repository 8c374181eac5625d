package faults

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// Shards are split and merged again and again, so that devices also return to where they have been, and nodes are killed in
// the middle of it. The checks are those of every fault.

// shardCounts are gone through in turn. The greatest is little above shardsCount: groups stay, and C8 counts goroutines.
var shardCounts = []int{15, 5, 13, 1, 14, 8}

const (
	phaseLook = 2 * time.Millisecond
	// missesMax changes may end without the phase having been seen that a kill is meant for.
	missesMax = 20
)

// killDuringResizes kills the node that drives the change, and all nodes, in each phase.
func killDuringResizes(ctx context.Context, r *Run) error {
	ctx, cancel := context.WithTimeout(ctx, 5*readyMax)
	defer cancel()
	changes, kills := 0, 0
	for _, phase := range []meta.Phase{meta.Preparing, meta.Pausing, meta.Copying, meta.Switching} {
		for _, all := range []bool{false, true} {
			for misses, struck := 0, false; !struck; misses, changes = misses+1, changes+1 {
				if misses > missesMax {
					return fmt.Errorf("%d changes have ended, and none was seen %s", misses, phase)
				}
				var err error
				if struck, err = r.resizeAndKill(ctx, shardCounts[changes%len(shardCounts)], phase, all); err != nil {
					return fmt.Errorf("change %d, killed when %s: %w", changes, phase, err)
				}
			}
			kills++
		}
	}
	r.note = fmt.Sprintf("%d changes of the number of shards, %d of them with a kill", changes, kills)
	return nil
}

// growAndResize has groups begun by a node that has not founded the cluster.
func growAndResize(ctx context.Context, r *Run) error {
	if err := addNode(ctx, r); err != nil {
		return err
	}
	return killDuringResizes(ctx, r)
}

// resizeAndKill makes one change, and reports whether it has struck in the phase. Nobody tells the cluster to go on.
func (r *Run) resizeAndKill(ctx context.Context, to int, phase meta.Phase, all bool) (struck bool, err error) {
	s, err := followResize(ctx, r.nodes(), meta.Ended)
	if err != nil {
		return false, err
	}
	driver := max(0, slices.IndexFunc(r.Cluster.Nodes(), func(n *devcluster.Node) bool { return n.ID == s.Driver }))
	victims := []int{driver}
	if all {
		victims = r.everyNode()
	}
	// The other nodes learn of a phase up to 100 ms later than the driver, and so can miss a short one.
	driverFirst := append([]*devcluster.Node{r.Cluster.Nodes()[driver]}, r.nodes()...)
	if err := beginResize(ctx, driverFirst, to); err != nil {
		return false, err
	}
	s, err = followResize(ctx, driverFirst, phase)
	if err == nil && s.Resize != nil {
		r.say("%d to %d shards, %s, step %d of %d: kill %v", s.Resize.From, to, phase, s.Resize.Done, s.Resize.Total, victims)
		r.strikes()
		if err := r.kill(victims...); err != nil {
			return true, err
		}
		retry.Wait(ctx, r.upTo(away))
		if err := errors.Join(r.startNodes(victims...), r.ready(ctx)); err != nil {
			return true, err
		}
		struck = true
		s, err = followResize(ctx, r.nodes(), meta.Ended)
	}
	if err == nil && s.Shards != to {
		err = fmt.Errorf("there are %d shards, not %d: %s", s.Shards, to, s.Failed)
	}
	r.say("%d shards, the last pause was %d ms", s.Shards, s.PauseMillis)
	return struck, err
}

// beginResize asks until it is not refused for a node that is away, or for replicas that move.
func beginResize(ctx context.Context, nodes []*devcluster.Node, to int) (err error) {
	for ; ctx.Err() == nil; retry.Wait(ctx, scrapeEvery) {
		err = anyNode(ctx, nodes, func(ctx context.Context, cl *client.Client) error { return cl.Resize(ctx, to) })
		if !errors.Is(err, v1.ErrConflict) {
			return err
		}
	}
	return errors.Join(err, ctx.Err())
}

// followResize waits until the change is in a phase, or has ended.
func followResize(ctx context.Context, nodes []*devcluster.Node, phase meta.Phase) (s v1.Sharding, err error) {
	err = anyNode(ctx, nodes, func(ctx context.Context, cl *client.Client) (err error) {
		for ; ; retry.Wait(ctx, phaseLook) {
			if s, err = cl.Sharding(ctx, 0); err != nil || s.Resize == nil || s.Resize.Phase == string(phase) {
				return err
			}
			if phase == meta.Ended {
				retry.Wait(ctx, commandPause)
			}
		}
	})
	if err != nil && s.Resize != nil {
		err = fmt.Errorf("%+v: %w", *s.Resize, err)
	}
	return s, err
}

// duringResizes is another fault, with one change after another beside it.
func duringResizes(strike func(context.Context, *Run) error) func(context.Context, *Run) error {
	return func(ctx context.Context, r *Run) error {
		ctx, cancel := context.WithTimeout(ctx, 5*readyMax)
		defer cancel()
		struck := make(chan error, 1)
		go func() { struck <- strike(ctx, r) }()
		changes := 0
		var err error
		for ; len(struck) == 0 && err == nil; changes++ {
			if err = beginResize(ctx, r.nodes(), shardCounts[changes%len(shardCounts)]); err == nil {
				_, err = followResize(ctx, r.nodes(), meta.Ended)
			}
			retry.Wait(ctx, time.Duration(2+changes)*time.Second/4) // ever longer, so that the other one gets its work done
		}
		err = errors.Join(err, <-struck)
		r.note += fmt.Sprintf("; %d changes of the number of shards", changes)
		return err
	}
}

// shardsOf is how many shards devices are spread over.
func shardsOf(st *v1.Status) (n uint32) {
	for i := range st.Shards {
		if !st.Shards[i].WithoutDevices {
			n++
		}
	}
	return n
}
