package broker

import (
	"context"
	"fmt"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// pollInterval is how often an exhausted resource is checked again.
const pollInterval = 5 * time.Millisecond

// atLimit reports whether a client would exceed ConnectionsMax. One that replaces its own connection does not.
func (b *Broker) atLimit(client string) bool {
	return b.reserved.Load() >= int64(b.cfg.ConnectionsMax) && b.sessions.get(client) == nil
}

// reserve counts c towards ConnectionsMax before its shard is asked, so that concurrent CONNECTs cannot exceed the limit.
func (b *Broker) reserve(c *conn) bool {
	if c.reader.counted {
		return true
	}
	c.reader.counted = true
	if b.reserved.Add(1) > int64(b.cfg.ConnectionsMax) && b.sessions.get(c.client) == nil {
		b.release(c)
	}
	return c.reader.counted
}

// release undoes reserve, if it succeeded.
func (b *Broker) release(c *conn) {
	if c.reader.counted {
		c.reader.counted = false
		b.reserved.Add(-1)
	}
}

// refuseAtLimit returns the answer to a client that would exceed ConnectionsMax.
func (b *Broker) refuseAtLimit() packets.Code {
	b.limitWarning.Do(func() {
		b.log.Warn("connection limit reached, refusing new clients: add nodes or raise mqtt.connections_max", "limit", b.cfg.ConnectionsMax)
	})
	code := b.elsewhere()
	code.Reason = fmt.Sprintf("this node has reached its limit of %d connections", b.cfg.ConnectionsMax)
	return code
}

// displacedPerPoll lets 6,400 new connections a second replace silent ones.
const displacedPerPoll = 32

// awaitSocket blocks while SocketsMax sockets are open. New clients wait in the kernel's accept queue meanwhile.
func (b *Broker) awaitSocket(ctx context.Context) {
	for b.cfg.SocketsMax > 0 && b.sockets.Load() >= int64(b.cfg.SocketsMax) && !b.draining.Load() {
		b.halfOpen.displace(displacedPerPoll)
		if retry.Sleep(ctx, pollInterval) != nil {
			return
		}
	}
}
