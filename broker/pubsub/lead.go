package pubsub

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// gathering waits for several outcomes.
type gathering struct {
	mu   sync.Mutex
	left int
	err  error
}

// one takes an outcome; last says that it was the last, with the first error of all.
func (g *gathering) one(err error) (last bool, first error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err == nil {
		g.err = err
	}
	g.left--
	return g.left == 0, g.err
}

// toShard adds a shard to a route.
func (r *route) toShard(id telemetry.ShardID) {
	if r.shards == nil {
		r.shards = map[telemetry.ShardID][]string{}
	}
	if _, ok := r.shards[id]; !ok {
		r.shards[id] = nil
	}
}

// onlyGroups takes away the shards that have no group to serve: messages of QoS 0
// reach the other durable sessions from node to node.
func (r *route) onlyGroups() {
	for id, groups := range r.shards {
		if len(groups) == 0 {
			delete(r.shards, id)
		}
	}
}

// isFresh reports whether this node holds a lease of every shard. waitMu is held. It reads the clock itself, because the
// time of a tick that was handled late would revive an expired lease.
func (h *Hub) isFresh() bool {
	now := time.Now()
	if now.Before(h.freshUntil) {
		return true
	}
	if h.routes.fresh(h.shards.Count(), now) {
		h.freshUntil = now.Add(beat / 2) // a lease that ends meanwhile has leaseMargin behind it
		return true
	}
	return false
}

// Lead implements shard.Sessions: the node announces the filters of the shard's
// durable sessions from now on.
func (h *Hub) Lead(id telemetry.ShardID, term uint64, filters []session.FilterChange, givenUp []session.GivenUp) {
	source := shardSource(id)
	h.leadMu.Lock()
	defer h.leadMu.Unlock()
	h.led[id] = term
	h.notices.of(id).lead(true)
	h.notices.stirred.Store(true) // what its predecessor has left goes with the next beat
	changes := h.changes(id, filters)
	h.routes.apply(source, h.board.open(source, term, changes), true, changes)
	h.giveUpLocked(id, term, givenUp)
}

// giveUpLocked tells processes that a shard has taken them to be gone, this one among them:
// it may have been given up by an earlier leader.
func (h *Hub) giveUpLocked(id telemetry.ShardID, term uint64, list []session.GivenUp) {
	h.board.giveUp(shardSource(id), term, list)
	for _, g := range list {
		if g.Node == h.cfg.Self && g.Epoch >= h.cfg.Epoch {
			h.routes.giveUp(shardSource(id), g.Number)
		}
	}
}

// Lost implements shard.Sessions.
func (h *Hub) Lost(id telemetry.ShardID) {
	h.leadMu.Lock()
	defer h.leadMu.Unlock()
	delete(h.led, id)
	for key, s := range h.willSenders {
		if key.shard == id { // the next leader publishes it, and the client may have returned by the time it would arrive
			s.Set(fence.Withdrawn)
		}
	}
	h.notices.of(id).lead(false)
	h.board.close(shardSource(id))
}

// changes is what has to be announced of filters. leadMu is held.
func (h *Hub) changes(id telemetry.ShardID, filters []session.FilterChange) []change {
	out, count := make([]change, 0, len(filters)), cmp.Or(h.counts[id], h.shards.Count())
	for _, f := range filters {
		if !covered(id, count, f.Filter) {
			out = append(out, change{f.Filter, f.Here*weightOf(f) + f.Away})
		}
	}
	return out
}

func (h *Hub) announceLocked(id telemetry.ShardID, term uint64, filters []session.FilterChange) {
	changes := h.changes(id, filters)
	if len(changes) == 0 {
		return
	}
	if m, ok := h.board.set(shardSource(id), term, changes); ok {
		h.routes.apply(shardSource(id), m, false, changes)
	}
}

// weightOf is what a member that is connected counts.
func weightOf(f session.FilterChange) uint64 {
	if _, shared := session.SplitShared(f.Filter); shared {
		return weightHere
	}
	return 1
}

// Effects implements shard.Sessions: filters are announced, messages go to the
// nodes of their clients, wills are sent.
func (h *Hub) Effects(id telemetry.ShardID, e session.Effects) {
	if len(e.Filters)+len(e.GivenUp) > 0 {
		h.leadMu.Lock()
		if term, ok := h.led[id]; ok {
			h.announceLocked(id, term, e.Filters)
			h.giveUpLocked(id, term, e.GivenUp)
		}
		h.leadMu.Unlock()
	}
	for _, d := range e.Dropped {
		h.client().Dropped(d.Client, d.Topic)
	}
	if len(e.Gone) > 0 {
		h.client().Gone(e.Gone)
	}
	for _, x := range e.Interrupted {
		ref := session.Ref{Client: x.Client, Epoch: x.Epoch}
		if x.Owner.Node == h.cfg.Self {
			h.interrupt(ref)
		} else if p := h.peer(x.Owner.Node); p != nil {
			p.post(piece{body: wire.AppendUint(wire.AppendString([]byte{pieceInterrupt}, ref.Client), ref.Epoch)}, true)
		}
	}
	for i := range e.Deliveries {
		d := &e.Deliveries[i]
		ref := session.Ref{Client: d.To, Epoch: d.Epoch}
		if d.Node == h.cfg.Self {
			h.client().Queued(ref, &d.Item, d.Item.Seq)
		} else if p := h.peer(d.Node); p != nil {
			p.push(ref, &d.Item, d.Item.Seq)
		}
	}
}

// Hints implements shard.Sessions.
func (h *Hub) Hints(_ telemetry.ShardID, hints []session.Hint) {
	for _, x := range hints {
		ref := session.Ref{Client: x.Client, Epoch: x.Epoch}
		if x.Owner.Node == h.cfg.Self {
			h.client().Queued(ref, nil, x.Last)
		} else if p := h.peer(x.Owner.Node); p != nil {
			p.push(ref, nil, x.Last)
		}
	}
}

// push queues an item, or a hint how far the queue goes, for a client of the peer.
// One that is lost is found by the next hint.
func (p *peer) push(ref session.Ref, it *session.Item, last uint64) {
	size := len(ref.Client) + 2*framingBytes
	if it != nil {
		size += encodedBytes(it.Message)
	}
	b := append(make([]byte, 0, size), pieceQueued)
	b = wire.AppendUint(wire.AppendString(b, ref.Client), ref.Epoch)
	b = wire.AppendUint(b, last)
	if it != nil {
		b = session.AppendItems(b, []session.Item{*it})
	} else {
		b = session.AppendItems(b, nil)
	}
	p.post(piece{body: b}, it != nil && it.Message.Urgent())
}

// Wills implements shard.Sessions: each is sent once at a time, the oldest first.
func (h *Hub) Wills(id telemetry.ShardID, wills []session.Will) {
	if len(wills) > 0 && wills[0].Group != "" {
		h.reassignReturned(id, wills)
		return
	}
	for _, w := range wills[:min(len(wills), session.WillsInFlightMax)] {
		if h.startWill(id, w.ID) && !h.spawn(func() { h.sendWill(id, w) }) {
			h.willDone(id, w.ID)
		}
	}
}

// startWill reports whether the caller may send a will, which it ends with willDone.
func (h *Hub) startWill(id telemetry.ShardID, will uint64) bool {
	h.leadMu.Lock()
	defer h.leadMu.Unlock()
	key := willKey{id, will}
	started := !h.wills[key]
	h.wills[key] = true
	return started
}

type willKey struct {
	shard telemetry.ShardID
	id    uint64
}

func (h *Hub) willDone(id telemetry.ShardID, will uint64) {
	h.leadMu.Lock()
	defer h.leadMu.Unlock()
	delete(h.wills, willKey{id, will})
	delete(h.willSenders, willKey{id, will})
}

// goneAfter is how long a process may be silent before its connections are given
// up: longer than its lease, so that it has noticed.
const goneAfter = leaseMax + 2*time.Second

// Gone implements shard.Sessions: a process is gone when a later one of its node
// speaks, when its port refuses connections, or when it has not asked for news for
// long.
func (h *Hub) Gone(o session.Owner, ledSince time.Time) bool {
	if o.Node == h.cfg.Self {
		return o.Epoch < h.cfg.Epoch
	}
	at, epoch, known := h.board.heard(o.Node)
	if known && epoch > o.Epoch {
		return true
	}
	if known && at.IsZero() && epoch <= o.Epoch {
		return true // the process was seen to have ended
	}
	// A replica can lead while its node still opens other shards. No peer can ask for news until then.
	started := h.started.Load()
	return started != nil && min(time.Since(at), time.Since(ledSince), time.Since(*started)) > goneAfter
}

// Settled implements shard.Sessions.
func (h *Hub) Settled(ctx context.Context, id telemetry.ShardID) error {
	source := shardSource(id)
	return h.board.wait(ctx, source, h.board.at(source), h.others())
}

// renewOwn keeps what this node announces itself reliable for itself, and attaches the
// clients of shards that have taken this process to be gone.
func (h *Hub) renewOwn(now time.Time) {
	h.leadMu.Lock()
	led := make([]telemetry.ShardID, 0, len(h.led))
	for id := range h.led {
		led = append(led, id)
	}
	h.leadMu.Unlock()
	for _, id := range led {
		if h.shards.Leads(id) {
			h.routes.renewOwn(shardSource(id), now, now.Add(ownLease))
		}
	}
	for _, id := range h.routes.rechecks() {
		h.log.Info("a shard considered this process down, reattaching its clients", "shard", id)
		h.client().Recheck(id)
	}
}
