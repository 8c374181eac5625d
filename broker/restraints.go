package broker

import (
	"cmp"
	"fmt"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/broker/usage"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// limitLook is the longest time between two attempts of a limited publish, so that a change of the limit takes effect.
	limitLook = 250 * time.Millisecond

	// Until it is parsed, a payload is taken to have a message and a reading for so many bytes. Few formats are denser.
	messageBytesLeast = 40
	readingBytesLeast = 6
)

// Usage returns the leading n clients by messages, readings, bytes and connections.
func (b *Broker) Usage(n int) usage.Report { return b.usage.Report(b.elapsed(), n) }

// anonymousClient stands for all senders over HTTP that have no login, and so no client ID.
const anonymousClient = "(anonymous)"

func (c *conn) origin() usage.Sender {
	return usage.Sender{Client: cmp.Or(c.client, anonymousClient), Login: c.identity.Name, Remote: c.RemoteAddr()}
}

func (p *publish) origin() usage.Sender {
	from := p.conn.origin()
	from.Device = p.Device
	if p.Device == "" && !p.forwardOnly {
		if topic := telemetry.ParseTopic(p.Topic); topic.Kind == telemetry.TopicGateway {
			from.Gateway = topic.ID
		}
	}
	return from
}

// countConnect counts an attempt that got as far as naming a client.
func (c *conn) countConnect() {
	if c.client != "" {
		from := c.origin()
		c.b.usage.Connected(c.b.elapsed(), &from)
	}
}

// account counts a publish that has its result, or needs none, and offers it to those who watch.
func (p *publish) account(r *telemetry.Result) {
	amount := usage.Amount{
		Messages: max(1, int64(r.Applied+r.Duplicate+r.Quarantined+r.Refused+r.Unknown)),
		Readings: int64(p.Readings),
		Bytes:    p.bytes - publishOverhead,
	}
	p.charge.Settle(amount)
	from := p.origin()
	p.conn.b.usage.Published(p.conn.b.elapsed(), &from, amount)
	p.offer(r)
}

// chargeLimits returns the time until the operator's limits allow p, or charges it and returns 0.
func (p *publish) chargeLimits() (wait time.Duration) {
	limits := p.conn.b.cfg.Restraints
	if p.charge != nil || !limits.HasLimits() {
		return 0
	}
	estimate := usage.Amount{Messages: 1, Bytes: p.bytes - publishOverhead}
	if !p.forwardOnly && !p.answerOnly {
		estimate.Messages = max(1, estimate.Bytes/messageBytesLeast)
		estimate.Readings = max(1, estimate.Bytes/readingBytesLeast)
	}
	from := p.origin()
	p.charge, wait = limits.Admit(&from, estimate)
	if p.charge.Enforced() {
		p.at = time.Now() // the wait is no sign of overload, and does not count towards the commit deadline
	}
	return wait
}

// limitedLocked reports whether p has to wait for a limit, and arranges for another attempt. The last publishes of a client
// that has gone pass, because nobody would send them again.
func (c *conn) limitedLocked(p *publish) bool {
	if c.isLeavingLocked() || p.repeated {
		return false
	}
	wait := min(p.chargeLimits(), limitLook)
	if wait == 0 {
		return false
	}
	c.in.restrained = true
	if !c.in.retryArmed {
		c.b.metrics.limited.Add(wait.Seconds())
	}
	if c.in.active.n > 0 { // the commit deadline of earlier publishes keeps running
		c.retryLocked(wait)
	} else {
		c.waitLocked(wait)
	}
	return true
}

// refuseOverLimit is limitedLocked for a sender without a connection, which is told when to try again.
func (p *publish) refuseOverLimit() {
	if wait := p.chargeLimits(); wait > 0 {
		p.conn.b.metrics.refused.WithLabelValues("throttled", "rate_limit").Inc()
		p.refuse(packets.Code{Code: packets.ErrQuotaExceeded.Code, Reason: fmt.Sprintf("rate limit exceeded, try again in %d ms", wait.Milliseconds()+1)})
	}
}

// blocked returns the refusal of a client that an operator has blocked, and reports it.
func (c *conn) blocked() (code packets.Code, is bool) {
	name, end := c.b.cfg.Restraints.Blocked(c.client, c.RemoteAddr(), clock.Now())
	if name == "" {
		return packets.CodeSuccess, false
	}
	code = packets.Code{Code: packets.ErrBanned.Code, Reason: "blocked by an operator until " + end.UTC().Format(time.RFC3339)}
	if c.b.cfg.Blocked != nil {
		c.b.cfg.Blocked(c.client, c.RemoteAddr(), name, code.Reason)
	}
	return code, true
}

func (c *conn) closeIfBlocked() {
	if code, is := c.blocked(); is {
		code.Code = packets.ErrNotAuthorized.Code // a DISCONNECT cannot say "banned"
		c.fail(code)
	}
}

// CloseBlocked ends the connections that the blocks of Config.Restraints apply to.
func (b *Broker) CloseBlocked() {
	b.ExpireLogins()
	for _, c := range b.all() {
		c.closeIfBlocked()
	}
}
