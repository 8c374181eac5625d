package operations

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/control/guard"
	"github.com/sluice-iot/sluice/internal/control/rebalance"
	"github.com/sluice-iot/sluice/telemetry"
)

// Load is what a node carries.
type Load struct {
	Shards  map[telemetry.ShardID]int64 `json:"shards"` // bytes that another replica would be sent
	Clients int                         `json:"clients"`
	Free    int64                       `json:"free,omitempty"` // bytes on its disk; 0: not known
}

var (
	load = noderpc.Method[struct{}, Load]{Name: "load"}
	shed = noderpc.Method[int, int]{Name: "shed"}
)

const (
	loadMax     = 3 * time.Second
	newNodesMax = 100 // that a plan supposes; planning takes time with their square
)

func (b *Service) serveLoad() {
	load.Handle(b.Nodes, func(context.Context, struct{}) (Load, error) { return b.Load(), nil })
	shed.Handle(b.Nodes, func(_ context.Context, clients int) (int, error) { return b.Shed(clients), nil })
}

// loads asks every node; one that does not answer in time is left out.
func (b *Service) loads(ctx context.Context) map[telemetry.NodeID]Load {
	return coordinator.AskNodes(ctx, b.Coordinator, load, loadMax)
}

// RegisteredNodes returns an error unless all nodes are registered.
func RegisteredNodes(st *meta.State, ids ...telemetry.NodeID) error {
	for _, id := range ids {
		if _, ok := st.Nodes[id]; !ok {
			return coordinator.WithKind(fmt.Errorf("node %q is not in this cluster: see sluice nodes", id), v1.ErrNotFound)
		}
	}
	return nil
}

// ShedClients disconnects clients of a node, and says how many.
func (b *Service) ShedClients(ctx context.Context, id telemetry.NodeID, clients int) (int, error) {
	st := b.Meta.State()
	if err := RegisteredNodes(st, id); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, loadMax)
	defer cancel()
	n, err := shed.Ask(ctx, b.Nodes, st.Nodes[id].Peer(), clients)
	if err != nil {
		return 0, &apitype.UnavailableError{Reason: fmt.Sprintf("node %s is not responding", id), Err: err}
	}
	return n, nil
}

// MayStop is nil if no quorum depends on a node.
func (b *Service) MayStop(ctx context.Context, id telemetry.NodeID) error {
	v, err := b.Guard.View(ctx)
	if err != nil {
		return err
	}
	return cmp.Or(RegisteredNodes(v.State, id), v.MayStop(id))
}

// Leave drains nodes if the others can take their replicas now, and returns when that is recorded.
func (b *Service) Leave(ctx context.Context, nodes []telemetry.NodeID) error {
	return b.Guard.Do(ctx, func(v *guard.View) (drains []meta.Command, err error) {
		if err := b.allowed(ctx, v, v1.RebalanceQuery{Remove: nodes}); err != nil {
			return nil, err
		}
		for _, id := range nodes {
			if !v.State.Nodes[id].Draining {
				drains = append(drains, meta.SetDraining{Node: id, Draining: true})
			}
		}
		return drains, nil
	})
}

// allowed refuses what the dry run says would be refused.
func (b *Service) allowed(ctx context.Context, v *guard.View, q v1.RebalanceQuery) error {
	plan, err := b.plan(ctx, v, q)
	if err == nil && plan.Refusal != "" {
		return fmt.Errorf("%s: %w", plan.Refusal, v1.ErrConflict)
	}
	return err
}

// Rebalance says what moves, or would; it changes nothing.
func (b *Service) Rebalance(ctx context.Context, q v1.RebalanceQuery) (v1.Rebalance, error) {
	v, err := b.Guard.View(ctx)
	if err != nil {
		return v1.Rebalance{}, err
	}
	return b.plan(ctx, v, q)
}

func (b *Service) plan(ctx context.Context, now *guard.View, q v1.RebalanceQuery) (v1.Rebalance, error) {
	st, err := supposed(now.State, q)
	if err != nil {
		return v1.Rebalance{}, err
	}
	p := planner{now: now, st: st, loads: b.loads(ctx)}
	out := p.plan(q.Remove)
	out.Node = b.Node
	for _, m := range b.Members() {
		if _, known := now.State.Nodes[m.Node]; !known && m.State == gossip.Alive && !now.State.Evicted[m.Peer] {
			out.Joining = append(out.Joining, m.Node)
		}
	}
	slices.Sort(out.Joining)
	if err := cmp.Or(p.refusal(q), room(out.Nodes, q)); err != nil {
		out.Refusal = err.Error()
	}
	return out, nil
}

// supposed is the state with the nodes that a query adds, and its copies.
func supposed(now *meta.State, q v1.RebalanceQuery) (*meta.State, error) {
	if q.Replicas > meta.ReplicasMax || len(q.Add) > newNodesMax {
		return nil, fmt.Errorf("a plan can have at most %d replicas and %d new nodes: %w", meta.ReplicasMax, newNodesMax, v1.ErrInvalid)
	}
	st := *now
	st.Nodes, st.Replicas = maps.Clone(now.Nodes), cmp.Or(q.Replicas, now.Replicas)
	for i, zone := range q.Add {
		if err := cluster.ValidateZone(zone); err != nil {
			return nil, coordinator.WithKind(err, v1.ErrInvalid)
		}
		id := telemetry.NodeID(fmt.Sprintf("new+%d", i+1)) // no node can have it
		st.Nodes[id] = meta.Node{ID: id, Zone: zone}
	}
	return &st, RegisteredNodes(now, q.Remove...)
}

// planner makes a v1.Rebalance.
type planner struct {
	now   *guard.View
	st    *meta.State // as it is supposed
	loads map[telemetry.NodeID]Load
}

func (p *planner) plan(remove []telemetry.NodeID) v1.Rebalance {
	leaving := map[telemetry.NodeID]bool{}
	for id, n := range p.st.Nodes {
		if n.Draining || slices.Contains(remove, id) {
			leaving[id] = true
		}
	}
	steps, want := rebalance.Preview(p.st, leaving)
	hold := guard.Hold(p.now.State, p.now.Now)
	out := v1.Rebalance{Moves: []v1.PlannedMove{}, ZoneSafe: placement.ZoneSafe(want, p.st.PlacementNodes(true)), Paused: hold == rebalance.HoldBalancing}
	for _, s := range steps {
		m := v1.PlannedMove{Move: v1.Move{Shard: s.Shard, From: s.From, To: s.To}, State: v1.MovePlanned, Why: p.obstacle(s, hold)}
		if s.To != "" {
			m.Bytes = p.size(s.Shard)
		}
		if m.Why != "" {
			m.State = v1.MoveWaiting
		} else if s.Begun {
			m.State = v1.MoveMoving
		}
		out.Moves, out.Bytes = append(out.Moves, m), out.Bytes+m.Bytes
	}
	before := p.shares(p.st.Table, func(id telemetry.ShardID) telemetry.NodeID { return p.now.Leaders[id] })
	after := p.shares(want, func(id telemetry.ShardID) telemetry.NodeID { return want[id].Preferred })
	for i, place := range want {
		if to := place.Preferred; p.now.Leaders[telemetry.ShardID(i)] != to && !leaving[to] && !p.away(to) { // such a node is handed none
			out.Leaders++
		}
	}
	for _, id := range slices.Sorted(maps.Keys(p.st.Nodes)) {
		n := v1.NodeLoad{ID: id, Zone: p.st.Nodes[id].Zone, State: p.state(id), Now: before[id], After: after[id]}
		if l, told := p.loads[id]; told {
			n.Clients, n.FreeBytes = &l.Clients, l.Free
		}
		out.Nodes = append(out.Nodes, n)
	}
	return out
}

func (p *planner) away(id telemetry.NodeID) bool {
	_, known := p.now.State.Nodes[id]
	return known && !p.now.Present[id]
}

func (p *planner) state(id telemetry.NodeID) string {
	switch n, known := p.now.State.Nodes[id]; {
	case !known:
		return "new"
	case p.away(id):
		return "away"
	case n.Draining:
		return v1.NodeDraining
	}
	return v1.NodeAlive
}

// obstacle says what a move is waiting for beside its turn, "" for nothing.
func (p *planner) obstacle(s rebalance.Step, hold rebalance.Hold) string {
	for _, id := range append(slices.Clone(p.st.Table[s.Shard].Replicas), s.To) {
		if p.away(id) && (!s.Begun || id == s.To) {
			return fmt.Sprintf("%s is not responding", id)
		}
	}
	switch {
	case p.now.Leaders[s.Shard] == "":
		return "the shard has no leader"
	case s.Begun || !hold.Holds(p.st, s.Shard):
		return ""
	case hold == rebalance.HoldAll:
		return "resharding is in progress"
	}
	return "moves are paused"
}

// size is that of the largest replica of a shard.
func (p *planner) size(id telemetry.ShardID) (bytes int64) {
	for _, node := range p.st.Table[id].Replicas {
		bytes = max(bytes, p.loads[node].Shards[id])
	}
	return bytes
}

func (p *planner) shares(t placement.Table, leader func(telemetry.ShardID) telemetry.NodeID) map[telemetry.NodeID]v1.Share {
	out := map[telemetry.NodeID]v1.Share{}
	for i, place := range t {
		id := telemetry.ShardID(i)
		for _, node := range place.Replicas {
			s := out[node]
			s.Replicas, s.Bytes = s.Replicas+1, s.Bytes+p.size(id)
			if leader(id) == node {
				s.Leaders++
			}
			out[node] = s
		}
	}
	return out
}

// refusal is what the guard would say to the commands that a query stands for, once its new nodes have joined.
func (p *planner) refusal(q v1.RebalanceQuery) error {
	v := *p.now
	st := *p.st
	st.Replicas, v.State = p.now.State.Replicas, &st
	if len(q.Add) > 0 {
		v.Present = maps.Clone(v.Present)
		for id := range st.Nodes {
			v.Present[id] = !p.away(id)
		}
		st.Table, st.Moves = placement.Rebalance(st.Table, st.PlacementNodes(false), st.Replicas), nil
	}
	if q.Replicas != 0 {
		if err := v.MaySetReplicas(q.Replicas); err != nil {
			return err
		}
		if q.Replicas != st.Replicas {
			st.Table, st.Replicas = placement.Rebalance(st.Table, st.PlacementNodes(false), q.Replicas), q.Replicas
		}
	}
	if len(q.Remove) == 0 {
		return nil
	}
	return v.MayRemove(q.Remove...)
}

// room refuses what a query supposes if a node's disk would not take it.
func room(nodes []v1.NodeLoad, q v1.RebalanceQuery) error {
	if len(q.Remove) == 0 && q.Replicas == 0 {
		return nil
	}
	for _, n := range nodes {
		// The log needs room, too.
		if more := n.After.Bytes - n.Now.Bytes; n.FreeBytes > 0 && more > n.FreeBytes/10*8 {
			return &guard.Refusal{
				Reason: fmt.Sprintf("%s would receive %d MiB but has only %d MiB free", n.ID, more>>20, n.FreeBytes>>20),
				Remedy: "give it a larger disk, or add a node to its zone",
			}
		}
	}
	return nil
}
