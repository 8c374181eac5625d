package broker

import (
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// unreachableWait is how long a publish must have waited for its connection to be sent
	// elsewhere: what is only late comes sooner.
	unreachableWait = time.Second
	// unreachableDeaf is how long a durable session may be out of its shard's reach: then the
	// shard has given up its connection, and queues its messages instead of sending them.
	unreachableDeaf = 5 * time.Second
)

// codeElsewhere sends a client to another node.
var codeElsewhere = packets.Code{Code: packets.ErrUseAnotherServer.Code, Reason: "this node cannot reach the client's shard: connect to another node"}

// Unreachable implements pubsub.Local: connections end that wait for a shard which only other
// nodes reach, so that their clients go there.
func (b *Broker) Unreachable(list []session.Unreachable) {
	lost := make(map[telemetry.ShardID]time.Duration, len(list))
	for _, a := range list {
		lost[a.Shard] = a.For
	}
	b.redirects.request(b, lost)
}

// redirect closes the connections that depend on the lost shards.
func (b *Broker) redirect(lost map[telemetry.ShardID]time.Duration) {
	for s := range b.sessions.all() {
		s.mu.Lock()
		c := s.conn
		s.mu.Unlock()
		if c == nil {
			continue
		}
		if s.durable && lost[b.cluster.ShardOf(s.id)] >= unreachableDeaf {
			c.fail(codeElsewhere)
			continue
		}
		c.leaveUnreachable(lost)
	}
}

// leaveUnreachable ends the connection if its oldest publish waits in vain.
func (c *conn) leaveUnreachable(lost map[telemetry.ShardID]time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.in.active.first
	for p != nil && p.settled() {
		p = p.next
	}
	if p == nil || time.Since(p.at) < unreachableWait || !p.waitsFor(c.b.cluster, lost) {
		return
	}
	c.failLocked(codeElsewhere)
	c.abandonLocked()
}

// settled reports whether p waits for nobody.
func (p *publish) settled() bool {
	return p.state == publishRouted || p.answerOnly && p.state == publishCommitted
}

// waitsFor reports whether one of the shards may be what p waits for. A gateway's publish
// is for any of them, what is not telemetry waits until its node hears all of them, and QoS
// 2 may wait for the shard of its client's session.
func (p *publish) waitsFor(cluster Cluster, lost map[telemetry.ShardID]time.Duration) bool {
	if p.forwardOnly || p.Device == "" || p.state >= publishCommitted {
		return true
	}
	_, ok := lost[cluster.ShardOf(p.Device)]
	if !ok && p.isPersistent() {
		_, ok = lost[cluster.ShardOf(p.Client)]
	}
	return ok
}
