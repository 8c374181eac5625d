package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/sluice-iot/sluice/cluster/detector"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/mux"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/control/fitness"
	"github.com/sluice-iot/sluice/shard/transport"
	"github.com/sluice-iot/sluice/telemetry"
)

// appendHold is how long replication to a peer that is away waits for it before
// raft's own backoff, which nothing can wake, takes over: 30 s covers a restart.
const appendHold = 30 * time.Second

// lateResolver finds peers by what gossip says; the mux is open before gossip
// is, because gossip tells the mux's address.
type lateResolver struct{ gossip atomic.Pointer[gossip.Gossip] }

// Resolve implements mux.Resolver.
func (r *lateResolver) Resolve(peer string) (string, error) {
	if g := r.gossip.Load(); g != nil {
		return g.Resolve(peer)
	}
	return "", fmt.Errorf("cannot resolve %s: gossip has not started yet", peer)
}

// mux is how nodes of a configuration prove to each other who they are.
func (c *ClusterConfig) mux(logger *slog.Logger) (cfg mux.Config, err error) {
	cfg.Secret, cfg.OtherSecret = []byte(c.Secret), []byte(c.OtherSecret)
	if t := c.TLS; t.Cert != "" {
		if cfg.TLSServer, cfg.TLSClient, err = t.files().Mutual(logger); err != nil {
			return cfg, fmt.Errorf("cluster.tls: %w", err)
		}
	}
	return cfg, nil
}

// crossZone implements mux.Config.CrossZone.
func (n *node) crossZone(peer string) bool {
	id, _, err := mux.ParsePeer(peer)
	if err != nil || n.joined.Load() == nil {
		return false
	}
	other, ok := n.meta.State().Nodes[telemetry.NodeID(id)]
	return ok && other.Zone != n.cfg.Node.Zone
}

func (n *node) openNetwork(ctx context.Context) (func() error, error) {
	if err := n.openAdmission(); err != nil {
		return nil, err
	}
	c := n.cfg.Cluster
	cfg, err := c.mux(n.logger)
	if err != nil {
		return nil, err
	}
	cfg.Self, cfg.Listen, cfg.Dial, cfg.ClusterID = n.identity.Peer(), c.Listen, n.sys.dial, n.identity.ClusterID()
	cfg.Vitals, cfg.AppendHold, cfg.SnapshotBytesPerSecond = n.vitals, appendHold, int64(c.SnapshotMiB)<<20
	if n.sys.listen != nil {
		if cfg.Listener, err = n.sys.open(c.Listen); err != nil {
			return nil, inUse("cluster.listen", err)
		}
	}
	if err := n.openFence(); err != nil {
		return nil, err
	}
	cfg.Stranger, cfg.Admit, cfg.CrossZone = n.openDoor().Serve, n.admit, n.crossZone
	cfg.Deferrable, cfg.DeferrableKind = n.cfg.WAL.deferrable(), transport.FramePropose
	n.mux, err = mux.New(n.logger, n.registry, cfg, &n.resolver)
	if err != nil {
		return nil, inUse("cluster.listen", err)
	}
	n.peers, n.nodes = transport.New(n.mux, n.log.Full), noderpc.New(n.logger, n.mux)
	n.fitness = fitness.New(n.logger, n.registry, n.identity.Node(), n.mux)
	n.answerTickets()
	gossipAddress.Handle(n.nodes, func(context.Context, struct{}) (string, error) { return c.gossipReachedAt(), nil })
	n.gossip, err = gossip.New(n.logger, n.registry, gossip.Config{Bind: c.Gossip, Advertise: c.gossipReachedAt(), Seeds: c.Seeds, Secret: []byte(c.Secret), OtherSecret: []byte(c.OtherSecret), Self: n.self(), Transport: n.sys.gossip})
	if err != nil {
		return n.mux.Close, inUse("cluster.gossip", err)
	}
	n.resolver.gossip.Store(n.gossip)
	watch := detector.DefaultConfig()
	watch.Dial = n.sys.dial
	n.detector, err = detector.New(n.logger, n.registry, watch, n.gossip)
	if err != nil {
		return func() error { return errors.Join(n.gossip.Close(), n.mux.Close()) }, err
	}
	n.mux.Subscribe(n.observeMux)
	n.gossip.Subscribe(n.observeGossip)
	n.running.Go(func() { n.followAuthority(ctx) })
	stopFence := n.runFence(ctx)
	return func() error {
		stopFence()
		err := n.mux.Close() // waits for the handlers, which use everything above it
		n.peers.Wait()
		return errors.Join(err, n.nodes.Close(), n.detector.Close(), n.gossip.Close())
	}, nil
}

// self is what this node tells the others.
func (n *node) self() gossip.Member {
	return gossip.Member{
		Peer: n.identity.Peer(), Node: n.identity.Node(), Zone: n.identity.Zone(), Mux: cmp.Or(n.cfg.Cluster.Advertise, n.mux.Addr().String()),
		MQTT: n.cfg.MQTT.Advertise, HTTP: n.cfg.HTTP.Advertise, ClusterID: n.identity.ClusterID(), Version: n.version,
	}
}

func (n *node) observeMux(e mux.Event) {
	n.refusals.Observe(e, time.Now())
	switch e.Kind {
	case mux.Refused:
		if refused := (*mux.RefusedError)(nil); errors.As(e.Err, &refused) && refused.Evicted {
			n.fail(fmt.Errorf("%w (peer %s, according to %s)", meta.ErrEvicted, n.identity.Peer(), e.Peer))
		}
	case mux.Up:
		n.detector.Observe(e.Peer, detector.Connected)
	case mux.Quiet:
		n.detector.Observe(e.Peer, detector.Quiet)
	case mux.Silent:
		n.detector.Observe(e.Peer, detector.Silent)
	case mux.Down:
		if errors.Is(e.Err, syscall.ECONNREFUSED) {
			n.detector.Observe(e.Peer, detector.Refused)
		} else {
			n.detector.Observe(e.Peer, detector.Reset)
		}
	}
}

func (n *node) observeGossip(e gossip.Event) {
	m := e.Member
	if m.Peer == n.identity.Peer() {
		return
	}
	switch m.State {
	case gossip.Alive:
		n.mux.Connect(m.Peer) // so that its death is noticed at once
		n.detector.Observe(m.Peer, detector.Heard)
	default:
		n.detector.Observe(m.Peer, detector.Suspected)
	}
}
