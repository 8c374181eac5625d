package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/control/fitness"
	"github.com/sluice-iot/sluice/internal/features/operations"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// probes implements operations.Probes.
type probes struct {
	*node
	done  atomic.Bool
	mu    sync.Mutex // held while the cluster is asked: anybody may probe, and one question at a time is enough
	goals goals
}

// probeMax bounds the question to the other nodes; an orchestrator waits a few seconds for a probe.
const probeMax = 2 * time.Second

// Started implements operations.Probes.
func (p *probes) Started(ctx context.Context) error {
	if p.done.Load() {
		return nil
	}
	if err := p.member(); err != nil {
		return err
	}
	if !p.mu.TryLock() {
		return errors.New("the node is checking whether it has caught up")
	}
	defer p.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, probeMax)
	defer cancel()
	views, err := p.router.Status(ctx, false)
	if err != nil {
		return fmt.Errorf("query the leaders' log positions: %w", err)
	}
	st := p.meta.State()
	mine := slices.DeleteFunc(operations.View(st, views), func(s v1.Shard) bool { return !st.Table[s.ID].Has(p.identity.Node()) })
	// A shard that stays without a leader must not keep the node from serving the others for ever.
	patient := time.Since(*p.joined.Load()) < startingMax
	if err := p.goals.reached(mine, views[p.identity.Peer()], patient); err != nil {
		return err
	}
	p.done.Store(true)
	return nil
}

// goals are what the leaders had committed when they were first asked: under load, a follower never has all of it.
type goals map[telemetry.ShardID]uint64

// reached is nil when the replicas vote, and have applied their goals.
func (g *goals) reached(shards []v1.Shard, replicas []rpc.ReplicaStatus, waitForLeaders bool) error {
	if *g == nil {
		*g = goals{}
	}
	var leaderless, building, behind int
	for _, s := range shards {
		goal, known := (*g)[s.ID]
		if !known && s.Leader != "" {
			goal, known = s.Committed, true
			(*g)[s.ID] = goal
		}
		i := slices.IndexFunc(replicas, func(r rpc.ReplicaStatus) bool { return r.Shard == s.ID })
		switch {
		case !known:
			leaderless++
		case i < 0 || replicas[i].Role == v1.RoleNonvoter:
			building++
		case replicas[i].Applied < goal:
			behind++
		}
	}
	switch {
	case building > 0:
		return fmt.Errorf("%d of %d local replicas do not vote yet", building, len(shards))
	case behind > 0:
		return fmt.Errorf("%d of %d local replicas are still catching up", behind, len(shards))
	case leaderless > 0 && waitForLeaders:
		return fmt.Errorf("%d of %d local replicas have no leader yet", leaderless, len(shards))
	}
	return nil
}

// Serving implements operations.Probes.
func (p *probes) Serving(context.Context) error {
	if err := p.member(); err != nil {
		return err
	}
	if err := p.admission.Ready(); err != nil && p.othersHaveRoom() {
		return err // where nobody has, clients are better told so than turned away
	}
	if p.inMinority() || p.fitness.CutOff() {
		return errNoLeader
	}
	for id := range p.meta.State().Shards {
		if p.router.Leader(telemetry.ShardID(id)) != "" {
			return nil
		}
	}
	return errNoLeader
}

var errNoLeader = errors.New("no shard has a leader known to this node: it is cut off from the cluster, or most nodes are down")

// inMinority reports whether the node is cut off together with a few others, which the router would take for leaders.
func (n *node) inMinority() bool {
	replicas := n.host.Work().Replicas
	return replicas > 0 && n.host.Leadership().Leaderless == replicas && 2*len(n.reachablePeers()) < len(n.meta.Peers())
}

// Fit returns an error if the node should get no new clients.
func (p *probes) Fit(grace time.Duration) error {
	if p.fitness.Grade() == fitness.Unfit && time.Since(*p.joined.Load()) >= grace {
		return errors.New("the node is unfit, and other nodes can serve its clients: see sluice status")
	}
	return nil
}

// othersHaveRoom reports whether clients would fare better on another node.
func (n *node) othersHaveRoom() bool {
	_, spaces := n.otherSpaces()
	delete(spaces, n.identity.Node())
	for _, s := range spaces {
		if s == 0 {
			return n.admission.Space() != 0
		}
	}
	return false
}
