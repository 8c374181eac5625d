package local

import (
	"context"
	"fmt"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/telemetry"
)

// answer waits for the outcome of a publish, gives it to the local subscribers, and acknowledges it.
func (c *conn) answer(ctx context.Context, p *publish) {
	defer c.finish(p)
	if p.release {
		c.answerRelease(ctx, p)
		return
	}
	code := c.outcome(ctx, p)
	c.replays.Load().Answered(time.Now())
	if p.owed && !p.failed {
		code = packets.CodeSuccess
	}
	lastAttempt := p.will || p.owed && p.qos == 0
	if (code.Code == 0 || lastAttempt && p.failed) && !p.repeated && p.Topic[0] != '$' {
		// A stored publish has succeeded, whatever happens locally.
		if local := c.b.distribute(p.message); p.result == nil && !p.forwarded {
			code = local
		}
	}
	if c.unrouted(p, code) {
		c.b.counters.addUnrouted(p.Topic)
	}
	if p.refusal.Code != 0 {
		c.reportPublish(faultPublish, p, p.refusal)
	}
	if p.qos == 0 || p.will {
		return
	}
	kind := packets.Puback
	if p.qos == 2 {
		kind = packets.Pubrec
		if p.failed || c.version == 5 && code.Code >= packets.ErrUnspecifiedError.Code {
			c.markReceived(p.packetID, false)
		}
	}
	c.conclude(p, kind, code)
}

func (c *conn) reportPublish(text string, p *publish, cause packets.Code) {
	c.b.faults.report(text, "client", p.origin, "user", c.session.user.name, "topic", fmt.Sprintf("%.256s", p.Topic), "err", cause)
}

// conclude acknowledges a packet, or disconnects the client so that it sends the packet again.
func (c *conn) conclude(p *publish, kind byte, code packets.Code) {
	if c.silent = c.silent || p.failed; !c.silent {
		c.acknowledge(kind, p.packetID, code)
		return
	}
	c.b.mu.Lock()
	defer c.b.mu.Unlock()
	c.disconnectLocked(packets.ErrServerBusy)
}

// outcome waits for the Intake, and returns the MQTT 5 reason code.
func (c *conn) outcome(ctx context.Context, p *publish) packets.Code {
	if p.result == nil {
		return p.refusal
	}
	result := telemetry.Result{Unknown: 1, Reason: "the connection closed while the queue was full"}
	select {
	case result = <-p.result:
	case <-ctx.Done():
		if len(p.result) > 0 {
			result = <-p.result
		}
	}
	switch code, known := mqttingest.ReasonCode(&result); {
	case mqttingest.PermanentlyRefused(&result) && p.refusal.Code == 0:
		c.decline(ctx, p, code)
		return c.outcome(ctx, p)
	case !known || result.Refused > 0:
		p.refusal, p.failed = withReason(packets.ErrServerBusy, result.Reason), true
	case p.refusal.Code == 0 && !p.mapped:
		return code
	}
	return p.refusal
}

func (c *conn) finish(p *publish) {
	c.release(p.reserved)
	if c.pending.Add(-1) == 0 {
		select {
		case c.answered <- struct{}{}:
		default:
		}
	}
}
