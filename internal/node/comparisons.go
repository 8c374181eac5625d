package node

import (
	"context"
	"sync"

	comparing "github.com/sluice-iot/sluice/internal/features/peers"
	"github.com/sluice-iot/sluice/shard/detection"
)

func (n *node) openComparisons() *comparing.Service {
	n.comparisons = comparing.New(n.logger, comparing.Deps{
		Shards: n.router, Control: &detection.Control{Documents: n.settings, Shards: n.router.Detections}, Nodes: n.nodes,
		Settings: n.detection.Load, Leads: n.meta.IsLeader, Peers: n.reachablePeers, Sensors: n.sensors,
	})
	n.alarms.Register(n.comparisons.Alarms)
	return n.comparisons
}

func (n *node) runComparisons(ctx context.Context) (func() error, error) {
	return untilStopped(ctx, n.comparisons.Run), nil
}

// untilStopped starts run, and returns a function that cancels it and waits for it.
func untilStopped(ctx context.Context, run func(context.Context)) func() error {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	return func() error {
		cancel()
		running.Wait()
		return nil
	}
}
