package node

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/control/endpoint"
	"github.com/sluice-iot/sluice/internal/control/fitness"
	"github.com/sluice-iot/sluice/internal/control/headroom"
	"github.com/sluice-iot/sluice/internal/lib/capacity"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// runFitness starts the monitor after the replay of the log, during which a node is expected to be slow.
func (n *node) runFitness(ctx context.Context) (func() error, error) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for n.host.Replaying() > 0 && time.Since(*n.joined.Load()) < startingMax {
			if !retry.Wait(ctx, time.Second) {
				return
			}
		}
		n.fitness.Run(ctx, &monitoredNode{node: n})
	})
	return func() error {
		cancel()
		running.Wait()
		return nil
	}, nil
}

// avoidsLeading reports whether the node should leave leadership to any replica that can take it.
func (n *node) avoidsLeading() bool { return n.fitness.Grade() != fitness.Fit || n.strained() }

// monitoredNode implements fitness.Node.
type monitoredNode struct {
	*node
	saturation headroom.Saturation
}

// Conditions implements fitness.Node. It also tells the log about a general overload.
func (n *monitoredNode) Conditions() fitness.Conditions {
	st := n.meta.State()
	c := fitness.Conditions{
		SpreadClients: endpoint.Of(st).SpreadClients,
		Clients:       n.connections(),
		Sync:          n.log.SyncLatency(),
		Syncs:         n.log.Position(),
	}
	c.Override, _ = fitness.ParseOverride(st.Settings[fitness.Kind].Texts[fitness.Kind]) // validated before it was stored
	if n.sys.listen == nil {
		// Simulated nodes share a process, and their time is virtual.
		c.Saturated = n.saturation.Recent(time.Now(), capacity.ReadCPU)
		n.log.SetOverloaded(n.fitness.Overloaded())
	}
	_, spaces := n.otherSpaces()
	spaces[n.identity.Node()] = n.admission.Space()
	for _, id := range slices.Sorted(maps.Keys(st.Nodes)) {
		m := st.Nodes[id]
		c.Members = append(c.Members, fitness.Member{ID: id, Zone: m.Zone, Peer: m.Peer(), Available: !m.Draining && spaces[id] == 0})
	}
	return c
}

// Shed implements fitness.Node.
func (n *monitoredNode) Shed(clients int) int { return n.shed(clients) }
