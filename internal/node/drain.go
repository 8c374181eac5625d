package node

import (
	"context"
	"time"
)

// Stopping is bounded: what has no outcome by then is unknown to its client,
// who will send it again.
const (
	drainMax    = 10 * time.Second
	handOverMax = 3 * time.Second
	prepareMax  = 10 * time.Second // for snapshots that shorten the next start
)

// watchDraining drains the node when an operator wants it, and begins another life
// when the operator has changed their mind.
func (n *node) watchDraining(ctx context.Context) {
	drained := false
	for {
		changed := n.meta.Watch()
		draining := n.meta.State().Nodes[n.identity.Node()].Draining
		if draining && n.draining.CompareAndSwap(false, true) {
			n.drain()
			drained = true
		} else if !draining && drained && ctx.Err() == nil {
			n.logger.Info("drain cancelled, resuming service")
			n.fail(errDrainEnded)
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// drain answers what is in flight, disconnects the clients and gives away the
// leaderships. The node goes on as a replica.
func (n *node) drain() {
	n.serving.Store(false)
	if n.broker.Load() == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), drainMax)
	defer cancel()
	if err := n.broker.Load().Drain(ctx); err != nil {
		n.logger.Warn("cannot drain broker", "err", err)
	}
	if err := n.intake.Drain(ctx); err != nil {
		n.logger.Warn("cannot drain ingest pipeline", "err", err)
	}
	n.flushSessions()
	if n.othersServe() {
		ctx, cancel := context.WithTimeout(context.Background(), handOverMax)
		defer cancel()
		if err := n.host.HandOverAll(ctx); err != nil {
			n.logger.Debug("cannot transfer shard leadership", "err", err)
		}
	}
	n.drained.Store(true)
	n.logger.Info("node drained")
}

// othersServe reports whether any other node could take leaderships: when the
// whole cluster stops, handing them around would only make elections.
func (n *node) othersServe() bool {
	for id, other := range n.meta.State().Nodes {
		if id != n.identity.Node() && !other.Draining && n.mux.Connected(other.Peer()) {
			return true
		}
	}
	return false
}

// peerDraining reports whether a peer gives its leaderships away.
func (n *node) peerDraining(peer string) bool {
	for _, other := range n.meta.State().Nodes {
		if other.Peer() == peer {
			return other.Draining
		}
	}
	return false
}

// prepareRestart makes the next start short. Nobody waits for this node meanwhile.
func (n *node) prepareRestart() {
	if n.strained() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), prepareMax)
	defer cancel()
	n.host.PrepareRestart(ctx)
}

func (n *node) handOverMeta(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, handOverMax)
	defer cancel()
	if err := n.meta.HandOver(ctx); err != nil {
		n.logger.Debug("cannot transfer meta group leadership", "err", err)
	}
}

// stopServing is the first part of a planned stop.
func (n *node) stopServing() {
	n.announceStop(true)
	if n.draining.CompareAndSwap(false, true) {
		n.drain()
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	n.handOverMeta(ctx)
	n.prepareRestart()
	if err := n.gossip.Leave(ctx); err != nil {
		n.logger.Debug("cannot announce departure to other nodes", "err", err)
	}
}
