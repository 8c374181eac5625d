package scenarios

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// The speed of a shared machine changes by a third within seconds, which hides any difference of a few percent between two
// runs. Two clusters that are stopped and continued in short turns meet the same machine, and each has all of it.

// turnLength is many time slices of the scheduler, and less than a node waits for anything.
const turnLength = 50 * time.Millisecond

// share is what a cluster has done in its turns.
type share struct {
	result *bench.Result
	rate   float64       // acknowledged per second of its turns
	cpu    time.Duration // of its nodes
}

// loadInTurns puts the same load on two clusters at once, and lets only one of them run at a time.
func loadInTurns(ctx context.Context, clusters [2]*devcluster.Cluster, load bench.Load) (shares [2]share, err error) {
	var before [2]bench.Observation
	for i, c := range clusters {
		if before[i], err = bench.Observe(ctx, c); err != nil {
			return shares, err
		}
	}
	var (
		acked           [2]atomic.Uint64
		errs            [3]error
		connected, runs sync.WaitGroup
	)
	connected.Add(len(clusters))
	for i, c := range clusters {
		l, arrive := load, sync.OnceFunc(connected.Done)
		l.Addrs, l.Acked = bench.MQTTAddrs(c), func(string, uint64) { acked[i].Add(1) }
		l.Around = func(publish func()) error {
			arrive()
			connected.Wait()
			publish()
			return nil
		}
		runs.Go(func() {
			defer arrive() // also if it cannot connect
			shares[i].result, errs[i] = bench.Run(ctx, l)
		})
	}
	connected.Wait()
	var ran [2]time.Duration
	ran, errs[2] = takeTurns(ctx, clusters, load.Duration)
	for i := range shares {
		shares[i].rate = float64(acked[i].Load()) / ran[i].Seconds()
	}
	runs.Wait()
	if err := errors.Join(errs[:]...); err != nil {
		return shares, err
	}
	for i, c := range clusters {
		after, err := bench.Observe(ctx, c)
		if err != nil {
			return shares, err
		}
		shares[i].cpu = after.CPU - before[i].CPU
	}
	return shares, nil
}

// takeTurns returns how long each cluster has run. Both run again afterwards.
func takeTurns(ctx context.Context, clusters [2]*devcluster.Cluster, length time.Duration) (ran [2]time.Duration, err error) {
	signal := func(c *devcluster.Cluster, s syscall.Signal) {
		for _, n := range c.Nodes() {
			err = errors.Join(err, n.Signal(s))
		}
	}
	for i, last := 0, time.Now(); err == nil && ran[0]+ran[1] < length; i = 1 - i {
		signal(clusters[1-i], syscall.SIGSTOP)
		signal(clusters[i], syscall.SIGCONT)
		err = errors.Join(err, retry.Sleep(ctx, turnLength))
		now := time.Now()
		ran[i], last = ran[i]+now.Sub(last), now
	}
	for _, c := range clusters {
		signal(c, syscall.SIGCONT)
	}
	return ran, err
}
