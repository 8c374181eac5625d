package reshard

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// Added places the shards that the table lacks for so many.
func Added(st *meta.State, to uint32) placement.Table {
	more := int(to) - len(st.Table)
	if more <= 0 {
		return nil
	}
	nodes := st.PlacementNodes(false)
	if len(nodes) < min(st.Replicas, len(st.Nodes)) { // drained ones keep their replicas then
		nodes = st.PlacementNodes(true)
	}
	return placement.Rebalance(slices.Concat(st.Table, make(placement.Table, more)), nodes, st.Replicas)[len(st.Table):]
}

// Plan is what a change would do.
type Plan struct {
	Before, After []machine.Content // by shard
	Moving        machine.Content
	Replicas      int // on the node that has most afterwards
	Added         int // Raft groups
}

// surveysAtOnce shards are asked: each looks at all its devices.
const surveysAtOnce = 8

// Survey asks the shards what would go where.
func Survey(ctx context.Context, shards Shards, st *meta.State, to uint32) (*Plan, error) {
	added := Added(st, to)
	p := &Plan{Before: make([]machine.Content, st.Shards), After: make([]machine.Content, to), Added: len(added)}
	for id := range st.Nodes {
		p.Replicas = max(p.Replicas, st.Table.Held(id)+added.Held(id))
	}
	var mu sync.Mutex
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(surveysAtOnce)
	for source := range int(st.Shards) {
		all.Go(func() error {
			b, err := shards.Query(ctx, telemetry.ShardID(source), machine.Handover, machine.Resize{From: st.Shards, To: to}.Contents())
			if err != nil {
				return err
			}
			var shares []machine.Content
			if err := json.Unmarshal(b, &shares); err != nil {
				return fmt.Errorf("decode usage of shard %d: %w", source, err)
			}
			mu.Lock()
			defer mu.Unlock()
			for target, share := range shares[:min(len(shares), len(p.After))] {
				add(&p.Before[source], share)
				if add(&p.After[target], share); target != source {
					add(&p.Moving, share)
				}
			}
			return nil
		})
	}
	return p, all.Wait()
}

func add(sum *machine.Content, s machine.Content) {
	sum.Devices, sum.Sessions = sum.Devices+s.Devices, sum.Sessions+s.Sessions
	sum.Retained, sum.RetainedBytes = sum.Retained+s.Retained, sum.RetainedBytes+s.RetainedBytes
}

// ReplicasPerNodeMax is how many Raft groups a node runs well. They cannot be removed again.
const ReplicasPerNodeMax = 256

// Refusal says why the change would do harm, and what to do; "" if it would not.
func (p *Plan) Refusal() string {
	if p.Added > 0 && p.Replicas > ReplicasPerNodeMax {
		return fmt.Sprintf("a node would have %d replicas, and more than %d slow it down: add nodes first, or choose fewer shards (16 to 24 per node)", p.Replicas, ReplicasPerNodeMax)
	}
	if len(p.After) > len(p.Before) {
		return ""
	}
	for id, s := range p.After {
		switch {
		case s.Sessions > session.SessionsMax:
			return fmt.Sprintf("shard %d would have %d sessions, the limit is %d: choose more shards", id, s.Sessions, session.SessionsMax)
		case s.Retained > session.RetainedMax || s.RetainedBytes > session.RetainedBytesMax:
			return fmt.Sprintf("shard %d would have %d retained messages totalling %d MiB, the limits are %d and %d MiB: choose more shards",
				id, s.Retained, s.RetainedBytes>>20, session.RetainedMax, session.RetainedBytesMax>>20)
		}
	}
	return ""
}
