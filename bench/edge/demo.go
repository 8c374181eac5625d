package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/sluice-iot/sluice/api/client"
)

var errNotOnce = errors.New("the stored readings differ from the acknowledged ones")

type reading struct {
	micros int64
	sensor string
	value  float64
}

// demo replays the recording through an outage and a crash, and compares the stored rows with it.
func (b *testbed) demo(ctx context.Context) error {
	total := len(b.recording.rows)
	return b.with(ctx, b.agentWith(""), load{1, 1, b.recording.interval, total}, func(g *gateway) error {
		status, err := g.agent.Status(ctx)
		if err != nil {
			return err
		}
		b.printf("1. Started a %d-node cluster, and enrolled an agent (%s).", b.nodes, status.Platform)
		copies := map[reading]int{}
		g.fleet.observe = func(at time.Time, r *row) {
			for sensor, value := range r.values {
				copies[reading{at.UnixMicro(), sensor, value}] = 0
			}
		}
		for _, step := range []func(context.Context, *gateway) error{b.cutLink, b.killAgent, b.restoreBoth} {
			if err := step(ctx, g); err != nil {
				return err
			}
		}
		return b.compare(ctx, device(g.name, 0), copies)
	})
}

func (b *testbed) cutLink(ctx context.Context, g *gateway) error {
	f := g.fleet
	if err := g.deliver(ctx, f.messages/4); err != nil {
		return err
	}
	b.printf("2. Replaying %d rows over MQTT. The cluster has the first %d.", f.messages, f.sent)
	if err := f.send(ctx, f.messages/8); err != nil {
		return err
	}
	g.cut()
	if err := f.publish(ctx, f.messages/4); err != nil {
		return err
	}
	status, err := g.agent.Status(ctx)
	if err == nil {
		b.printf("3. Cut the link. The agent has acknowledged %d messages, and %d wait on its disk.", f.sent, status.Backlog)
	}
	return err
}

func (b *testbed) killAgent(ctx context.Context, g *gateway) error {
	f := g.fleet
	if err := f.send(ctx, f.messages/8); err != nil {
		return err
	}
	g.agent.Kill()
	b.printf("4. Killed the agent with SIGKILL. The device will resend %d unacknowledged messages.", int64(f.sent)-f.acked.Load())
	if b.deleteQueue {
		b.printf("   Deleted its queue.")
		return os.RemoveAll(filepath.Join(g.agent.Data, "queue"))
	}
	return nil
}

func (b *testbed) restoreBoth(ctx context.Context, g *gateway) error {
	if err := g.startAgent(ctx); err != nil {
		return err
	}
	g.restore()
	if err := g.deliver(ctx, g.fleet.messages-g.fleet.sent); err != nil {
		return err
	}
	b.printf("5. Restarted the agent and restored the link. All %d messages are acknowledged, and the backlog is empty.", g.fleet.sent)
	return until(ctx, "the cluster to write its rows", func() bool {
		ledger, err := b.api.Ledger(ctx)
		return err == nil && ledger.Totals.Pending == 0
	})
}

// compare counts the stored copies of each acknowledged reading.
func (b *testbed) compare(ctx context.Context, device string, copies map[reading]int) error {
	var stored, missing, duplicated, unexpected int
	for r, err := range b.api.Readings(ctx, client.ReadingsQuery{Device: device}) {
		if err != nil {
			return fmt.Errorf("query %s: %w", device, err)
		}
		stored++
		key := reading{int64(r.Time), r.Sensor, float64(r.Value)}
		if _, ok := copies[key]; ok {
			copies[key]++
		} else {
			unexpected++
		}
	}
	for _, n := range copies {
		missing += max(0, 1-n)
		duplicated += max(0, n-1)
	}
	b.printf("6. Compared time, sensor and value: %d readings acknowledged, %d stored; %d missing, %d duplicated, %d unexpected.",
		len(copies), stored, missing, duplicated, unexpected)
	if missing+duplicated+unexpected > 0 {
		return errNotOnce
	}
	b.printf("Every acknowledged reading is stored exactly once.")
	return nil
}
