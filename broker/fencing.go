package broker

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/broker/pubsub"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/rpc"
)

// Fencing keeps the operations of a connection from taking effect after those of the client's next connection. Only Guard blocks.
type Fencing interface {
	// OpenSender returns the sender for a connection, which is passed to Connect.
	OpenSender(client string) *fence.Sender
	// ReleaseSender says that the connection starts no further operation. It may be called more than once.
	ReleaseSender(s *fence.Sender)
	// Finish ends an operation that the caller has begun.
	Finish(s *fence.Sender)
	// Guard calls serve, possibly more than once, with a context whose requests to shards are fenced.
	Guard(ctx context.Context, s *fence.Sender, serve func(context.Context) error) error
}

var (
	codeGivenUp = packets.Code{Code: packets.ErrImplementationSpecificError.Code, Reason: "the cluster has given up this connection during a fault: connect again"}
	codeMissed  = packets.Code{Code: packets.ErrImplementationSpecificError.Code, Reason: "messages may have been lost during a fault: connect and subscribe again"}
)

// openSender replaces the sender of a connection before each attempt to take its session.
func (b *Broker) openSender(c *conn) {
	if b.cfg.Fencing == nil {
		return
	}
	b.releaseSender(c)
	c.sender = b.cfg.Fencing.OpenSender(c.client)
}

func (b *Broker) releaseSender(c *conn) {
	if c.sender != nil {
		b.cfg.Fencing.ReleaseSender(c.sender)
	}
}

// releaseIfIdle is called when the reader has ended. Otherwise the last publish has to be handed over first.
func (b *Broker) releaseIfIdle(c *conn) {
	if c.sender == nil {
		return
	}
	if c.goodbye {
		c.sender.Set(fence.Goodbye)
	}
	c.mu.Lock()
	idle := c.in.len() == 0
	c.mu.Unlock()
	if idle {
		b.releaseSender(c)
	}
}

// uncertainFor is how long a request without a response may still reach its shard. Nodes drop a silent connection much sooner.
const uncertainFor = 30 * time.Second

// guard serves a request as an operation of its connection.
func (b *Broker) guard(ctx context.Context, c *conn, serve func(context.Context) error) error {
	if c.sender == nil {
		return serve(ctx)
	}
	if !c.sender.Begin() {
		return fence.ErrWithdrawn
	}
	err := b.cfg.Fencing.Guard(ctx, c.sender, serve)
	if errors.Is(err, rpc.ErrUncertain) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		time.AfterFunc(uncertainFor, func() { b.cfg.Fencing.Finish(c.sender) })
	} else {
		b.cfg.Fencing.Finish(c.sender)
	}
	return err
}

// admitOvertaken serves a closed connection whose CONNECT is older than the client's latest one. Its readings are stored,
// and nothing else takes effect. It returns with the gate locked, as for any admitted connection.
func (b *Broker) admitOvertaken(c *conn) bool {
	if c.sender == nil || !c.peerClosed() || c.abandoned() {
		return false
	}
	b.sessions.arrived(c.client)
	c.sender.Set(fence.Withdrawn)
	b.releaseSender(c)
	c.lockGate()
	c.resume(&session.Connected{First: 1})
	c.left = true
	c.life.mute()
	return true
}

// Interrupt implements pubsub.Connections.
func (b *Broker) Interrupt(ref session.Ref) {
	s := b.sessions.get(ref.Client)
	if s == nil {
		return
	}
	if c := s.fence(ref.Epoch); c != nil && !c.peerClosed() {
		c.fail(codeGivenUp)
	}
}

// Missed implements pubsub.Connections.
func (b *Broker) Missed(m pubsub.Missed) {
	if !b.track() {
		return
	}
	sessions := b.sessions.all() // later connections have missed nothing
	go func() {
		defer b.running.Done()
		matching := b.subs.matchAny(m.Topics)
		for s := range sessions {
			missed := func(v *subscriber) bool {
				if v.sub.QoS == 0 || v.sub.QoS == bellQoS {
					return false
				}
				return m.All || matching[v] || m.Telemetry && session.MatchesTelemetry(v.sub.Filter) && !s.conn.echoes(v.sub.Filter)
			}
			s.mu.Lock()
			if !s.durable && s.conn != nil && slices.ContainsFunc(s.subs, missed) {
				s.conn.fail(codeMissed)
			}
			s.mu.Unlock()
		}
	}()
}

// echoes reports whether the only telemetry under a filter is that of the client itself, which does not pass another node.
func (c *conn) echoes(filter string) bool {
	levels := strings.SplitN(filter, "/", 3)
	if len(levels) < 2 || levels[1] != c.client || strings.ContainsAny(c.client, "+#") || levels[0] == "$share" {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.in.rate != nil // it has sent telemetry
}

// matchAny returns the subscriptions, shared or not, that match any of the topics.
func (x *subscribers) matchAny(topics []string) map[*subscriber]bool {
	out := map[*subscriber]bool{}
	for _, topic := range topics {
		x.mu.RLock()
		x.index.Match(topic, func(v *subscriber) { out[v] = true })
		for filter, members := range x.groups {
			if plain, _ := session.SplitShared(filter); session.Matches(plain, topic) {
				for _, v := range members {
					out[v] = true
				}
			}
		}
		x.mu.RUnlock()
	}
	return out
}
