package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// settleTime lets a new gateway fetch its settings and prepare its files.
const settleTime = 5 * time.Second

// uplink counts the TCP payload of both directions. Each simulated minute is delivered before the next one is published,
// so no batch spans two.
func (b *testbed) uplink(ctx context.Context) error {
	b.printf("\nUplink bytes per message with TLS, %d one-minute batches", b.minutes)
	b.printf("%8s %9s %8s %8s %6s   %s", "devices", "interval", "agent", "bridge", "ratio", "bytes to connect")
	for _, l := range []load{{1, 1, time.Minute, 0}, {10, 1, time.Minute, 0}, {100, 1, time.Minute, 0}, {1, 1, time.Second, 0}} {
		perMinute := l.devices * int(time.Minute/l.interval)
		l.messages = b.minutes * perMinute
		var connect [2]int64
		var cost [2]float64
		group, ctx := errgroup.WithContext(ctx)
		for i, start := range []starter{b.counted(b.agentWith("uplink: {batch_interval: 60ms}")), b.bridgeToMosquitto} {
			group.Go(func() error {
				return b.with(ctx, start, l, func(g *gateway) (err error) {
					retry.Wait(ctx, settleTime)
					connect[i] = g.bytes.Swap(0)
					for err == nil && g.fleet.sent < l.messages {
						err = g.deliver(ctx, perMinute)
					}
					retry.Wait(ctx, time.Second) // for the last acknowledgements
					cost[i] = float64(g.bytes.Load()) / float64(l.messages)
					return err
				})
			})
		}
		if err := group.Wait(); err != nil {
			return err
		}
		b.printf("%8d %9v %8.1f %8.1f %6.1f   %d, %d", l.devices, l.interval, cost[0], cost[1], cost[1]/cost[0], connect[0], connect[1])
	}
	return nil
}

// drain measures from the first connection after an outage to the arrival of the last message.
func (b *testbed) drain(ctx context.Context) error {
	for _, o := range []outage{
		{"loopback", b.backlog, 0, 0},
		{"5 Mbit/s with a round trip of 50 ms", b.backlog, 5e6, 50 * time.Millisecond},
		{"1 Mbit/s with a round trip of 100 ms", b.backlog / 5, 1e6, 100 * time.Millisecond},
	} {
		if err := b.compareDrain(ctx, o); err != nil {
			return err
		}
	}
	return nil
}

// outage is a backlog with the link that drains it.
type outage struct {
	link      string
	backlog   int
	bandwidth int64
	roundTrip time.Duration
}

func (b *testbed) compareDrain(ctx context.Context, o outage) error {
	b.printf("\nDrain of %d messages from 100 devices over %s", o.backlog, o.link)
	b.printf("%-20s %10s %6s   %s", "", "messages/s", "ratio", "µs of CPU per message: gateway, receivers")
	var agentRate float64
	for _, c := range []struct {
		name  string
		start starter
	}{
		{"agent to cluster", b.counted(b.agentWith("uplink: {batch_interval: 1s, max_backoff: 500ms}"))},
		{"bridge to cluster", b.counted(b.bridgeToCluster)},
		{"bridge to mosquitto", b.bridgeToMosquitto},
	} {
		d, err := b.measureDrain(ctx, c.start, o)
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		agentRate = cmp.Or(agentRate, d.rate)
		b.printf("%-20s %10.0f %6.1f   %.1f, %.1f", c.name, d.rate, agentRate/d.rate, d.cpu[0], d.cpu[1])
	}
	return nil
}

// drainResult has messages per second, and microseconds of CPU per message for the gateway and its receivers.
type drainResult struct {
	rate float64
	cpu  [2]float64
}

func (b *testbed) measureDrain(ctx context.Context, start starter, o outage) (d drainResult, err error) {
	err = b.with(ctx, start, load{100, 1, time.Minute, o.backlog}, func(g *gateway) error {
		retry.Wait(ctx, settleTime)
		g.cut()
		g.roundTrip.Store(int64(o.roundTrip))
		g.bandwidth.Store(o.bandwidth)
		if err := g.fleet.publish(ctx, o.backlog); err != nil {
			return err
		}
		retry.Wait(ctx, settleTime)
		g.restore()
		for g.connected.Load() == nil && ctx.Err() == nil { // the backoff is not measured
			time.Sleep(time.Millisecond)
		}
		before, err := g.cpu()
		if err == nil {
			err = g.delivered(ctx)
		}
		if err != nil {
			return err
		}
		d.rate = float64(o.backlog) / time.Since(*g.connected.Load()).Seconds()
		after, err := g.cpu()
		for i := range d.cpu {
			d.cpu[i] = float64((after[i] - before[i]).Microseconds()) / float64(o.backlog)
		}
		return err
	})
	return d, err
}

// idle reads the kernel's counters of a direct connection, because a relay would hide TCP keep-alives.
func (b *testbed) idle(ctx context.Context) error {
	b.printf("\nIdle traffic with TCP/IP headers, extrapolated from %v", b.idleFor)
	var perDay [2]float64
	group, ctx := errgroup.WithContext(ctx)
	for i, start := range []starter{b.agentWith(defaults), b.bridgeToCluster} {
		group.Go(func() error {
			return b.with(ctx, start, load{}, func(g *gateway) error {
				retry.Wait(ctx, 4*settleTime)
				first, before, err := socketBytes(ctx, g.pid, b.node.Shared)
				if err != nil {
					return err
				}
				retry.Wait(ctx, b.idleFor)
				last, after, err := socketBytes(ctx, g.pid, b.node.Shared)
				if err == nil && first != last {
					err = errors.New("the idle connection was replaced")
				}
				perDay[i] = float64(after-before) / 1000 * 24 / b.idleFor.Hours()
				return err
			})
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	b.printf("agent %.0f kB a day, bridge %.0f kB a day", perDay[0], perDay[1])
	return nil
}

// packetHeaderBytes are IPv4 and TCP with timestamps.
const packetHeaderBytes = 52

// socketBytes returns the local address and the IP bytes of a process's connection to target.
func socketBytes(ctx context.Context, pid int, target string) (local string, total int, err error) {
	out, err := exec.CommandContext(ctx, "ss", "-tinpHO", "dst", target).Output()
	if err != nil {
		return "", 0, fmt.Errorf("run ss: %w", err)
	}
	weights := map[string]int{"bytes_sent": 1, "bytes_received": 1, "segs_out": packetHeaderBytes, "segs_in": packetHeaderBytes}
	for line := range strings.Lines(string(out)) {
		if !strings.Contains(line, fmt.Sprintf("pid=%d,", pid)) {
			continue
		}
		fields := strings.Fields(line)
		for _, field := range fields {
			name, value, _ := strings.Cut(field, ":")
			if n, err := strconv.Atoi(value); err == nil {
				total += n * weights[name]
			}
		}
		if total > 0 {
			return fields[3], total, nil
		}
	}
	return "", 0, fmt.Errorf("ss shows no counters for a connection of process %d to %s", pid, target)
}
