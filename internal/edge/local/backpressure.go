package local

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// inboundBytesMax limits the unacknowledged publishes of all connections.
	inboundBytesMax = 1 << 20
	// clientInboundBytesMax holds the largest publish, or more than receiveMaximum ordinary ones.
	clientInboundBytesMax = publishBytesMax + telemetry.PublishOverhead
	// A connection may always have one publish of up to exemptBytesMax, so that blocked telemetry cannot stop local traffic.
	exemptBytesMax = 2 << 10
)

// reservation is the memory of a publish in the budgets of its connection and of the broker.
type reservation struct{ client, shared int64 }

func (c *conn) release(r reservation) {
	c.inbound.Release(r.client)
	c.b.inbound.Release(r.shared)
}

// admitPacket waits until a PUBLISH or PUBREL fits in memory.
func (c *conn) admitPacket(ctx context.Context, kind byte, size int) error {
	if c.session == nil && kind != packets.Connect {
		return packets.ErrProtocolViolationRequireFirstConnect
	}
	if kind != packets.Publish && kind != packets.Pubrel || size <= exemptBytesMax && c.pending.Load() == 0 {
		return nil
	}
	cost := int64(size + telemetry.PublishOverhead)
	if !c.inbound.TryAcquire(cost) {
		if err := c.await(ctx, func(ctx context.Context) error { return c.inbound.Acquire(ctx, cost) }); err != nil {
			return err
		}
	}
	if c.reserved.client = cost; c.b.inbound.TryAcquire(cost) {
		c.reserved.shared = cost
		return nil
	}
	return c.await(ctx, func(ctx context.Context) error {
		if size <= exemptBytesMax {
			return c.awaitAnswers(ctx)
		}
		err := c.b.inbound.Acquire(ctx, cost)
		if err == nil {
			c.reserved.shared = cost
		}
		return err
	})
}

func (c *conn) awaitAnswers(ctx context.Context) error {
	for c.pending.Load() > 0 {
		select {
		case <-c.answered:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// await runs a wait during which the socket is not read. The client's pings are stuck behind its publishes, so it sends
// PINGRESP unprompted, which also detects a client that has gone.
func (c *conn) await(ctx context.Context, wait func(context.Context) error) error {
	// Some clients wait only a few seconds for a response, whatever their keep-alive.
	const pingIntervalMax = 2 * time.Second
	ctx, cancel := context.WithCancel(ctx)
	var pinger sync.WaitGroup
	defer pinger.Wait()
	defer cancel()
	pinger.Go(func() {
		for retry.Wait(ctx, min(cmp.Or(c.idle/4, pingIntervalMax), pingIntervalMax)) {
			if c.send(&packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Pingresp}}) != nil {
				cancel()
			}
		}
	})
	return wait(ctx)
}
