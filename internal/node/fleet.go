package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/broker/pubsub"
	"github.com/sluice-iot/sluice/cluster/detector"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/mux"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/route"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// pubsubKinds are the frames of the hub as the mux numbers them. A pull waits for
// half a second and is small: it must not stand behind bulk.
var pubsubKinds = [...]mux.Kind{pubsub.FramePull: mux.KindUrgent + 3, pubsub.FrameForward: mux.KindApplication + 3, pubsub.FrameKick: mux.KindUrgent + 4,
	pubsub.FramePause: mux.KindUrgent + 15, pubsub.FrameRelay: mux.KindApplication + 17}

// pubsubNet is the mux as the hub wants it.
type pubsubNet struct {
	*mux.Mux
	*meta.Meta
}

// Call implements pubsub.Net.
func (p pubsubNet) Call(ctx context.Context, peer string, frame int, body []byte) ([]byte, error) {
	return p.Mux.Call(ctx, peer, pubsubKinds[frame], 0, body)
}

// shardSessions is the shards as the hub wants them.
type shardSessions struct {
	*route.Router
	host *shard.Host
	dir  *meta.Meta
}

// Count implements pubsub.Shards.
func (s shardSessions) Count() uint32 { return s.dir.Shards() }

// Leads implements pubsub.Shards.
func (s shardSessions) Leads(id telemetry.ShardID) bool { return s.host.Leads(id) }

// Submit implements pubsub.Shards.
func (s shardSessions) Submit(id telemetry.ShardID, batch []byte, done func([]byte, error)) {
	s.Propose(id, rpc.Proposal{Data: session.Request(batch)}, func(answer rpc.Answer, err error) { done(answer.Bytes(), err) })
}

// Fenced implements pubsub.Shards.
func (s shardSessions) Fenced(err error) bool { return errors.Is(err, device.ErrNotFound) }

// lateSessions is the hub as the shards want it. It is made after the host, because
// it needs the number of this start, and before the first replica is opened.
type lateSessions struct{ hub atomic.Pointer[pubsub.Hub] }

func (l *lateSessions) Lead(id telemetry.ShardID, term uint64, filters []session.FilterChange, givenUp []session.GivenUp) {
	if h := l.hub.Load(); h != nil {
		h.Lead(id, term, filters, givenUp)
	}
}

func (l *lateSessions) Lost(id telemetry.ShardID) {
	if h := l.hub.Load(); h != nil {
		h.Lost(id)
	}
}

func (l *lateSessions) Effects(id telemetry.ShardID, e session.Effects) {
	if h := l.hub.Load(); h != nil {
		h.Effects(id, e)
	}
}

func (l *lateSessions) Notices(id telemetry.ShardID, list []session.Notice) {
	if h := l.hub.Load(); h != nil {
		h.Notices(id, list)
	}
}

func (l *lateSessions) NoticesEnded(id telemetry.ShardID, index uint64) {
	if h := l.hub.Load(); h != nil {
		h.NoticesEnded(id, index)
	}
}

func (l *lateSessions) Hints(id telemetry.ShardID, hints []session.Hint) {
	if h := l.hub.Load(); h != nil {
		h.Hints(id, hints)
	}
}

func (l *lateSessions) Wills(id telemetry.ShardID, wills []session.Will) {
	if h := l.hub.Load(); h != nil {
		h.Wills(id, wills)
	}
}

func (l *lateSessions) Gone(o session.Owner, ledSince time.Time) bool {
	h := l.hub.Load()
	return h != nil && h.Gone(o, ledSince)
}

func (l *lateSessions) Unreachable(id telemetry.ShardID) bool {
	h := l.hub.Load()
	return h != nil && h.Unreachable(id)
}

func (l *lateSessions) Settled(ctx context.Context, id telemetry.ShardID) error {
	if h := l.hub.Load(); h != nil {
		return h.Settled(ctx, id)
	}
	return nil
}

// syncMax bounds the wait for other nodes' subscriptions before clients are served;
// flushMax the wait for the shards to hear that they are gone.
const (
	syncMax  = 3 * time.Second
	flushMax = 3 * time.Second
)

// openPubsub makes this node's part of the cluster-wide broker; messages come and
// go when the broker serves.
func (n *node) openPubsub(epoch uint64) error {
	cfg := pubsub.Config{Self: n.identity.Peer(), Epoch: epoch, Rounds: n.sessionRounds(), HeldFile: filepath.Join(n.cfg.Node.Data, "held-telemetry.json")}
	hub, err := pubsub.New(n.logger, n.registry, cfg, pubsubNet{n.mux, n.meta}, shardSessions{n.router, n.host, n.meta})
	if err != nil {
		return err
	}
	n.pubsub = hub
	n.sessions.hub.Store(hub)
	n.detector.Subscribe(func(e detector.Event) {
		if e.Down && (e.First == detector.Refused || e.Second == detector.Refused) {
			hub.Ended(e.Peer) // nobody listens at its door: the process is no more
		}
	})
	return registerSessions(n.registry, n.host)
}

// joinPubsub lets messages flow between the nodes and waits, for a moment, until
// the subscriptions of the others are known.
func (n *node) joinPubsub(ctx context.Context, local pubsub.Local) {
	n.pubsub.Start(local)
	n.mux.Handle(pubsubKinds[pubsub.FramePull], func(from string, _ uint32, body []byte, reply func([]byte, error)) {
		n.pubsub.AcceptPull(from, body, reply)
	})
	n.mux.Handle(pubsubKinds[pubsub.FrameForward], func(from string, _ uint32, body []byte, reply func([]byte, error)) {
		n.pubsub.AcceptForward(from, body, reply)
	})
	n.mux.Handle(pubsubKinds[pubsub.FrameKick], func(_ string, _ uint32, body []byte, reply func([]byte, error)) {
		n.pubsub.AcceptKick(body, reply)
	})
	n.mux.Handle(pubsubKinds[pubsub.FramePause], func(_ string, _ uint32, body []byte, reply func([]byte, error)) {
		n.pubsub.AcceptPause(body, reply)
	})
	n.mux.Handle(pubsubKinds[pubsub.FrameRelay], func(_ string, _ uint32, body []byte, reply func([]byte, error)) {
		n.pubsub.AcceptRelay(body, reply)
	})
	ctx, cancel := context.WithTimeout(ctx, syncMax)
	defer cancel()
	if err := n.pubsub.Synced(ctx); err != nil {
		n.logger.Warn("serving before the subscriptions of all nodes are known", "err", err)
	}
}

// closePubsub ends the exchange with the other nodes.
func (n *node) closePubsub() error {
	for _, kind := range pubsubKinds {
		n.mux.Handle(kind, nil)
	}
	return n.pubsub.Close()
}

// flushSessions tells the shards which clients are gone, while leaders are there.
func (n *node) flushSessions() {
	ctx, cancel := context.WithTimeout(context.Background(), flushMax)
	defer cancel()
	if err := n.pubsub.Flush(ctx); err != nil {
		n.logger.Warn("cannot report disconnected clients; the shards will detect them later", "err", err)
		return
	}
	n.pubsub.Leave(ctx)
}

// lostMessageAlarms names the persistent sessions that may lack acknowledged telemetry.
func (n *node) lostMessageAlarms() (out []alarm.Alarm) {
	hub := n.sessions.hub.Load()
	if hub == nil {
		return nil
	}
	for _, loss := range hub.Losses() {
		names := fmt.Sprintf("%q", loss.Clients)
		if more := loss.Sessions - len(loss.Clients); more > 0 {
			names += fmt.Sprintf(" and %d more", more)
		}
		text := fmt.Sprintf("the persistent sessions %s may lack telemetry that %s acknowledged before %s, while shard %d had no leader: "+
			"the readings are stored, so read them from the feed or the API", names, loss.Node, loss.At.UTC().Format(time.RFC3339), loss.Shard)
		out = append(out, alarm.New(alarm.SubscriberMessagesLost, fmt.Sprint("shard/", loss.Shard), text).Lasting(pubsub.LossShownFor-time.Since(loss.At)))
	}
	return out
}

// registerSessions exports the figures of the sessions in the shards that this node
// leads; the sum over all nodes is the cluster's.
func registerSessions(reg prometheus.Registerer, host *shard.Host) error {
	var errs []error
	for _, g := range []struct {
		name, help string
		value      func(session.Counts) float64
	}{
		{"sessions", "Sessions, connected or not.", func(c session.Counts) float64 { return float64(c.Sessions) }},
		{"sessions_connected", "Sessions whose client is connected to any node.", func(c session.Counts) float64 { return float64(c.Connected) }},
		{"queued_messages", "Messages awaiting acknowledgement by a durable session.", func(c session.Counts) float64 { return float64(c.Queued) }},
		{"queued_bytes", "Bytes of messages awaiting acknowledgement by a durable session.", func(c session.Counts) float64 { return float64(c.QueuedBytes) }},
		{"retained_messages", "Retained messages.", func(c session.Counts) float64 { return float64(c.Retained) }},
		{"wills_due", "Will messages being sent.", func(c session.Counts) float64 { return float64(c.Wills) }},
		{"dropped_full", "Messages dropped because a queue was full, since the cluster was created.", func(c session.Counts) float64 { return float64(c.Drops.Full) }},
		{"dropped_aged", "Messages dropped because they were queued for too long, since the cluster was created.", func(c session.Counts) float64 { return float64(c.Drops.Aged) }},
		{"dropped_expired", "Messages whose expiry interval passed in a full queue, since the cluster was created.", func(c session.Counts) float64 { return float64(c.Drops.Expired) }},
	} {
		opts := prometheus.GaugeOpts{Namespace: "sluice", Subsystem: "session", Name: g.name, Help: g.help + " Covers the shards led by this node."}
		errs = append(errs, reg.Register(prometheus.NewGaugeFunc(opts, func() float64 { return g.value(host.SessionCounts()) })))
	}
	return errors.Join(errs...)
}
