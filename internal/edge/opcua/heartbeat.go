package opcua

import (
	"context"
	"time"

	"github.com/gopcua/opcua/ua"
)

// heartbeatInterval is well below the minute after which a silent device can be reported as missing.
const heartbeatInterval = 15 * time.Second

// heartbeat stores a message without readings for each idle device that has a usable variable. It is called after a
// response to Publish, which proves that the values are unchanged.
func (c *Client) heartbeat(ctx context.Context, now time.Time) {
	if now.Sub(c.lastHeartbeat) < heartbeatInterval {
		return
	}
	for i := range c.items {
		if it := &c.items[i]; it.monitored && it.last != (change{}) && it.last.code&ua.StatusBad == 0 && !c.heard[it.device] {
			c.heard[it.device] = true
			c.batch.Attribute(it.device, "opcua.heartbeat", heartbeatInterval.String())
		}
	}
	clear(c.heard)
	c.lastHeartbeat = now
	c.flush(ctx)
}
