package clustercmd

import (
	"context"
	"fmt"
	"math"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/telemetry"
)

// clientCounts are the connections of the nodes that take some.
type clientCounts map[telemetry.NodeID]int

const (
	// clientsSlack is how far from the mean a node may be. The last tenth would take as many disconnects as the rest.
	clientsSlack = 0.1
	// futilePerNode disconnects that change nothing are no chance: at random, e^-10 of such runs miss one node.
	futilePerNode = 10
	// batchEvery keeps clients that come back at once from being a storm.
	batchEvery = time.Second
)

func clientsOf(plan *v1.Rebalance) clientCounts {
	out := clientCounts{}
	for _, n := range plan.Nodes {
		if n.State == v1.NodeAlive && n.Clients != nil {
			out[n.ID] = *n.Clients
		}
	}
	return out
}

func (c clientCounts) total() (n int) {
	for _, one := range c {
		n += one
	}
	return n
}

func (c clientCounts) mean() float64 { return float64(c.total()) / float64(len(c)) }

func (c clientCounts) even() bool {
	mean := c.mean()
	for _, n := range c {
		if f := float64(n); f > math.Ceil(mean*(1+clientsSlack)) || f < math.Floor(mean*(1-clientsSlack)) {
			return false
		}
	}
	return true
}

// surplus is what the fuller nodes have above the mean.
func (c clientCounts) surplus() clientCounts {
	out, mean := clientCounts{}, c.mean()
	for id, n := range c {
		if float64(n) > mean {
			out[id] = n - int(mean)
		}
	}
	return out
}

// spreadClients disconnects clients of the fuller nodes, batch by batch, until all have about as many. It gives up
// if they do not come back, or only to where they were.
func (w *moveWatch) spreadClients(ctx context.Context, batch int) (shed int, err error) {
	w.Step("balancing clients")
	first := clientsOf(&w.plan).surplus().total()
	for least, futile := first, 0; ; {
		before := clientsOf(&w.plan)
		if before.even() {
			return shed, nil
		}
		if futile >= futilePerNode*len(before) {
			return shed, fmt.Errorf("the last %s disconnected clients reconnected to the busier nodes: they need a load balancer or DNS name that covers all nodes and is not sticky", output.Count(futile))
		}
		surplus, now := before.surplus(), 0
		for id, n := range surplus {
			k, err := w.cl.Shed(ctx, id, max(1, min(n, n*batch/surplus.total())))
			if err != nil {
				return shed, err
			}
			now += k
		}
		shed, futile = shed+now, futile+max(now, 1)
		w.Set(int64(first-least), int64(first), output.Count(shed)+" disconnects")
		if err := w.awaitClients(ctx, before.total(), now); err != nil {
			return shed, err
		}
		if left := clientsOf(&w.plan).surplus().total(); left < least {
			least, futile = left, 0
		}
	}
}

// awaitClients waits until nine in ten of those that were disconnected are back.
func (w *moveWatch) awaitClients(ctx context.Context, total, shed int) error {
	began := time.Now()
	return w.until(ctx, func() (bool, error) {
		missing := total - clientsOf(&w.plan).total()
		back := missing <= max(shed/10, total/1000) // some of a large fleet always come and go
		if !back && time.Since(began) > stuckMax {
			return false, fmt.Errorf("stopped because %s of %s disconnected clients did not reconnect within %v: see sluice clients refusals", output.Count(min(missing, shed)), output.Count(shed), stuckMax)
		}
		return back && time.Since(began) >= batchEvery, nil
	})
}
