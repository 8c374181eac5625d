package operations

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/control/guard"
	"github.com/sluice-iot/sluice/telemetry"
)

// SetReplicas changes how many copies of every shard are wanted, and returns when that
// is recorded; the copies follow. ErrInvalid for a number out of range.
func (b *Service) SetReplicas(ctx context.Context, replicas int) error {
	return b.Guard.Do(ctx, func(v *guard.View) (_ []meta.Command, err error) {
		if replicas >= 1 && replicas <= meta.ReplicasMax && replicas != v.State.Replicas { // the meta group refuses other numbers
			err = b.allowed(ctx, v, v1.RebalanceQuery{Replicas: replicas})
		}
		return []meta.Command{meta.SetReplicas{Replicas: replicas}}, err
	})
}

// ForceReplicas sets the number of replicas per shard.
func (b *Service) ForceReplicas(ctx context.Context, replicas int) error {
	return b.Guard.Do(ctx, func(*guard.View) ([]meta.Command, error) {
		return []meta.Command{meta.SetReplicas{Replicas: replicas}}, nil
	})
}

// Drain begins to move leaders, and replicas where the other nodes can take
// them, off a node, and returns when that is recorded; ErrNotFound for a node
// that is not registered.
func (b *Service) Drain(ctx context.Context, id telemetry.NodeID) error {
	return b.setDraining(ctx, id, true)
}

// EndDrain lets a node be used again, and returns when that is recorded; nothing
// for a node that is not draining. ErrNotFound as above.
func (b *Service) EndDrain(ctx context.Context, id telemetry.NodeID) error {
	return b.setDraining(ctx, id, false)
}

func (b *Service) setDraining(ctx context.Context, id telemetry.NodeID, draining bool) error {
	if _, ok := b.Meta.State().Nodes[id]; !ok {
		return fmt.Errorf("node %s: %w", id, v1.ErrNotFound)
	}
	return b.Decide(ctx, meta.SetDraining{Node: id, Draining: draining}) // always safe: the node goes on voting
}

// Evict removes a node for ever and returns when that is recorded; ErrNotFound
// as above, ErrConflict for one that is alive and holds replicas.
func (b *Service) Evict(ctx context.Context, id telemetry.NodeID) error {
	return b.evict(ctx, id, (*guard.View).MayEvict)
}

// ForceEvict and ForceReplicas are Evict and SetReplicas of Cluster, safe or not.
func (b *Service) ForceEvict(ctx context.Context, id telemetry.NodeID) error {
	return b.evict(ctx, id, func(*guard.View, telemetry.NodeID) error { return nil })
}

func (b *Service) evict(ctx context.Context, id telemetry.NodeID, may func(*guard.View, telemetry.NodeID) error) error {
	n, ok := b.Meta.State().Nodes[id]
	if !ok {
		return fmt.Errorf("node %s: %w", id, v1.ErrNotFound)
	}
	judge := func(v *guard.View) ([]meta.Command, error) {
		if v.State.Evicted[n.Peer()] {
			return nil, nil
		}
		busy := v.State.Table.Held(id)
		for _, m := range v.State.Moves {
			if m.To == id {
				busy++
			}
		}
		if busy > 0 && b.Alive(n.Peer()) {
			return nil, fmt.Errorf("node %s is alive and has %d replicas: remove it with `sluice nodes remove %s`, or stop it first: %w", id, busy, id, v1.ErrConflict)
		}
		return []meta.Command{meta.Evict{Peer: n.Peer()}}, may(v, id)
	}
	if n.Peer() != b.Peer {
		return b.Guard.Do(ctx, judge)
	}
	// The leader hangs up on an evicted node, maybe before its answer is out. That it refuses this one then says as much.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-b.Evicted:
			cancel()
		case <-ctx.Done():
		}
	}()
	err := b.Guard.Do(ctx, judge)
	select {
	case <-b.Evicted:
		return nil
	default:
		return err
	}
}

// Ledger adds up all shards. An UnavailableError says that one did not answer.
func (b *Service) Ledger(ctx context.Context) (v1.Ledger, error) {
	counts, err := b.Shards.Counts(ctx)
	if err != nil {
		return v1.Ledger{}, err
	}
	out := v1.Ledger{Shards: []v1.ShardLedger{}}
	for id, c := range counts {
		l := v1.LedgerCounts{Applied: c.Applied, Duplicate: c.Duplicate, Quarantined: c.Quarantined, Flushed: c.Flushed, Pending: c.Applied - c.Flushed, Repeats: c.Repeats}
		l.Received = l.Applied + l.Duplicate + l.Quarantined
		out.Shards = append(out.Shards, v1.ShardLedger{ID: id, LedgerCounts: l})
		out.Totals.Add(l)
	}
	for _, r := range b.Reports(ctx) {
		out.Totals.Add(v1.LedgerCounts{Received: r.Refused, Refused: r.Refused})
	}
	slices.SortFunc(out.Shards, func(x, y v1.ShardLedger) int { return cmp.Compare(x.ID, y.ID) })
	return out, nil
}
