package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const memoryRate = 1000 // messages per second

// memory reports the peak resident size in each phase of an outage, and the largest anonymous part at the end of a phase.
func (b *testbed) memory(ctx context.Context) error {
	b.printf("\nPeak resident MB at %d messages/s, with a backlog of %d, or %d for the bridge", memoryRate, b.largeBacklog, b.backlog)
	b.printf("%-7s %8s %12s %8s %8s %9s %10s", "", "devices", "connections", "online", "backlog", "draining", "anonymous")
	agent := b.agentWith(defaults)
	for _, c := range []struct {
		name                 string
		start                starter
		devices, connections int
	}{
		{"agent", agent, 10, 10}, {"agent", agent, 100, 100}, {"agent", agent, 500, 500}, {"agent", agent, 1000, 10},
		{"bridge", b.bridgeToMosquitto, 100, 100},
	} {
		l := load{c.devices, c.connections, time.Duration(c.devices) * time.Second / memoryRate, max(b.backlog, b.largeBacklog) + 3*memoryRate*int(b.duration.Seconds())}
		err := b.with(ctx, c.start, l, func(g *gateway) error {
			mb, anonymous, err := b.outagePeaks(ctx, g)
			if err == nil {
				b.printf("%-7s %8d %12d %8.1f %8.1f %9.1f %10.1f", c.name, c.devices, c.connections,
					mb[0], mb[1], mb[2], anonymous)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func megabytes(kib int64) float64 { return float64(kib) * 1024 / 1e6 }

func (b *testbed) outagePeaks(ctx context.Context, g *gateway) (mb []float64, anonymous float64, err error) {
	pace := func() error { return g.fleet.pace(ctx, memoryRate, b.duration) }
	peak := func() error {
		kib, err := g.proc("status", "VmHWM")
		anonymousKiB, anonymousErr := g.proc("status", "RssAnon")
		mb, anonymous = append(mb, megabytes(kib)), max(anonymous, megabytes(anonymousKiB))
		return errors.Join(err, anonymousErr, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", g.pid), []byte("5"), 0)) // resets the peak
	}
	for _, step := range []func() error{
		pace, peak,
		func() error { return b.fillBacklog(ctx, g) }, pace, peak,
		func() error { g.restore(); return pace() }, func() error { return g.delivered(ctx) }, peak,
	} {
		if err := step(); err != nil {
			return nil, 0, err
		}
	}
	return mb, anonymous, nil
}

// fillBacklog publishes at full speed. It then restarts an agent, so that the peak covers opening the backlog instead.
func (b *testbed) fillBacklog(ctx context.Context, g *gateway) error {
	g.cut()
	if g.agent == nil {
		return g.fleet.publish(ctx, b.backlog)
	}
	if err := g.fleet.publish(ctx, b.largeBacklog); err != nil {
		return err
	}
	g.agent.Kill()
	if err := g.startAgent(ctx); err != nil {
		return err
	}
	return until(ctx, "the devices to reconnect", func() bool {
		for _, p := range g.fleet.publishers {
			if p.Err() != nil {
				return false
			}
		}
		return true
	})
}

// flash reports the bytes that the agent makes the kernel write, without the file system's journal.
func (b *testbed) flash(ctx context.Context) error {
	b.printf("\nBytes written to storage per message, by queue.commit_delay")
	b.printf("%10s %8s %8s", "messages/s", "0s", "100ms")
	for _, rate := range []int{1, 100, 1000} {
		var cost [2]int64
		l := load{10, 10, 10 * time.Second / time.Duration(rate), 0}
		group, ctx := errgroup.WithContext(ctx)
		for i, delay := range []string{"0s", "100ms"} {
			group.Go(func() error {
				return b.with(ctx, b.agentWith(defaults+"queue: {commit_delay: "+delay+"}"), l, func(g *gateway) (err error) {
					cost[i], err = b.writtenPerMessage(ctx, g, rate)
					return err
				})
			})
		}
		if err := group.Wait(); err != nil {
			return err
		}
		b.printf("%10d %8d %8d", rate, cost[0], cost[1])
	}
	return nil
}

func (b *testbed) writtenPerMessage(ctx context.Context, g *gateway, rate int) (int64, error) {
	retry.Wait(ctx, settleTime)
	before, err := g.proc("io", "write_bytes")
	if err != nil {
		return 0, err
	}
	if before == 0 {
		return 0, fmt.Errorf("the kernel counts no writes in %s: set -dir to a directory on a disk", b.parent)
	}
	if err := g.fleet.pace(ctx, rate, b.duration); err != nil {
		return 0, err
	}
	if err := g.delivered(ctx); err != nil {
		return 0, err
	}
	after, err := g.proc("io", "write_bytes")
	return (after - before) / int64(g.fleet.sent), err
}
