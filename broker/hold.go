package broker

import "time"

// Telemetry that no node has room for is refused. An MQTT 5 client hears so in the answer. Earlier
// versions know no such answer: the client could only be cut off, and would come back at once with
// all the others. So its publishes wait until there is room, and its pings are answered meanwhile.

// holdLook is how often a connection looks for room. Each has its own moments, so that not all
// of them send at once when there is room again.
const holdLook = 2 * time.Second

// holdLocked reports whether p has to wait for room, and sees to it that it is looked at again.
func (c *conn) holdLocked(p *publish) bool {
	if c.isLeavingLocked() || c.version >= 5 || p.answerOnly || p.forwardOnly || p.QoS == 0 || c.b.cfg.Full == nil || !c.b.cfg.Full() {
		return false
	}
	c.in.restrained = true
	c.waitLocked(holdLook)
	return true
}

// waitLocked has the first waiting publish tried again within d. Its commit deadline begins anew.
func (c *conn) waitLocked(d time.Duration) {
	c.rateLocked().held = c.b.elapsed()
	c.retryLocked(d)
}

func (c *conn) retryLocked(d time.Duration) {
	if !c.in.retryArmed {
		c.in.retryArmed = true
		time.AfterFunc(min(d, c.b.cfg.CommitDeadline/4), c.retry)
	}
}

func (c *conn) retry() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.in.retryArmed = false; !c.life.isClosing() && c.in.waiting.n > 0 {
		c.startPumpLocked()
	}
}
