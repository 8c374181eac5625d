package pubsub

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/internal/lib/gate"
	"github.com/sluice-iot/sluice/internal/lib/tick"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// Hub is one node's part of the cluster-wide broker.
type Hub struct {
	log     *slog.Logger
	cfg     Config
	net     Net
	shards  Shards
	metrics *metrics
	board   *board
	routes  *routes
	local   atomic.Pointer[Local]
	started atomic.Pointer[time.Time] // nil before Start
	once    once
	lines   lines
	pauses  pauses
	notices notices
	gate    gate.Gate // see Hold

	mu      sync.Mutex
	peers   map[string]*peer
	known   atomic.Pointer[map[string]*peer] // a copy of peers, for who may not take mu: find does under the lock of the routes
	own     map[string]int                   // subscriptions of this node's clients, by filter
	lanes   map[telemetry.ShardID]*lane
	stopped bool

	leadMu sync.Mutex
	led    map[telemetry.ShardID]uint64 // terms of the shards that are led here
	counts map[telemetry.ShardID]uint32 // the number of shards as each has it, once that has changed
	wills  map[willKey]bool             // being sent

	willSenders map[willKey]*fence.Sender // of leadMu

	waitMu     sync.Mutex
	waiting    waitingList // until every shard's lease is there
	unrouted   waitingList // telemetry, until the node is informed
	freshUntil time.Time
	onBeat     func(time.Time)

	quiet atomic.Bool // Quiet has been true since Hold

	terms       terms
	senders     senders
	entering    senderQueues // see waitsAtEntry
	overtakable senderQueues // telemetry, see mayBeOvertaken
	unconfirmed senderQueues // messages for nodes that wait for the confirmation of their sender
	early       heldMessages
	connections atomic.Pointer[Connections]
	relaying    atomic.Int64 // frames of other nodes that are being passed on
	losses      losses

	made       time.Time
	beaten     atomic.Int64 // the time of the last beat, since made
	witnessed  time.Time    // when a peer last had a current view, or the beat stalled; owned by the beat
	apartUntil time.Time    // the last beat without a current view; owned by the beat
	knowledge  atomic.Pointer[knowledge]
	leaderless atomic.Pointer[silence] // as of the last beat
	held       held

	followMu sync.Mutex
	followed []*following // telemetry that waits for shards, in order

	ctx  context.Context // ends with Close; the lifetime of the goroutines
	stop context.CancelFunc
	done sync.WaitGroup
}

// New makes a hub. reg may be nil.
func New(logger *slog.Logger, reg prometheus.Registerer, cfg Config, net Net, shards Shards) (*Hub, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("pubsub configuration: %w", err)
	}
	if cfg.OutboxBytesMax == 0 {
		cfg.OutboxBytesMax = outboxBytesDefault
	}
	h := &Hub{log: logger, cfg: cfg, net: net, shards: shards, metrics: newMetrics(reg), routes: newRoutes(cfg.Self),
		peers: map[string]*peer{}, own: map[string]int{}, lanes: map[telemetry.ShardID]*lane{}, led: map[telemetry.ShardID]uint64{}, wills: map[willKey]bool{},
		counts: map[telemetry.ShardID]uint32{}}
	h.made = time.Now()
	h.witnessed = h.made
	h.willSenders = map[willKey]*fence.Sender{}
	h.senders.byClient = map[string]*fence.Sender{}
	h.held.counts = map[telemetry.ShardID]int{}
	h.losses.asking = map[telemetry.ShardID]bool{}
	h.losses.byShard = map[telemetry.ShardID]Loss{}
	h.terms.number.Store(1)
	h.terms.revoked.Store(new(fence.Table))
	h.board = newBoard(time.Now, h.speaksFor)
	h.board.sight = h.routes.seen
	h.board.trailer = h.appendTrailer
	h.ctx, h.stop = context.WithCancel(context.Background())
	h.board.open(cfg.Self, cfg.Epoch, nil)
	h.routes.apply(cfg.Self, mark{cfg.Epoch << eraBits, 1}, true, nil)
	h.registerGauges(reg)
	return h, nil
}

// speaksFor reports whether a source is this node's to announce right now.
func (h *Hub) speaksFor(source string) bool {
	id, ok := shardOfSource(source)
	return !ok || h.shards.Leads(id)
}

// Start begins to exchange indexes with the peers; messages for this node's
// clients go to local.
func (h *Hub) Start(local Local) {
	h.local.Store(&local)
	h.started.Store(new(time.Now()))
	h.adopt()
	h.reportHeldBefore()
	h.done.Go(h.run)
}

// Synced waits until this node has the announcements of every peer that it can
// reach, so that what it publishes from then on finds their subscribers.
func (h *Hub) Synced(ctx context.Context) error {
	ticker := tick.New(beat)
	defer ticker.Stop()
	for {
		missing := ""
		for _, id := range h.others() {
			if p := h.peer(id); p != nil && h.net.Connected(id) && !p.synced.Load() {
				missing = id
			}
		}
		if missing == "" {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("fetch the subscriptions of %s: %w", missing, ctx.Err())
		case <-ticker.Next():
		}
	}
}

// Flush waits until the shards have everything that this node has to tell them.
func (h *Hub) Flush(ctx context.Context) error {
	ticker := tick.New(beat)
	defer ticker.Stop()
	for !h.idle() {
		select {
		case <-ctx.Done():
			return fmt.Errorf("report client states to the shards: %w", ctx.Err())
		case <-ticker.Next():
		}
	}
	return nil
}

// Leave tells the peers that this process has sent all its telemetry, so that its end interrupts no subscriber. It follows a
// successful Flush.
func (h *Hub) Leave(ctx context.Context) {
	peers := h.knownPeers()
	told := make(chan struct{}, len(peers))
	expected := 0
	for id, p := range peers {
		if !h.net.Connected(id) {
			continue
		}
		if ok, _ := p.post(piece{body: []byte{pieceStopped}, over: func() { told <- struct{}{} }}, false); ok {
			expected++
		}
	}
	for range expected {
		select {
		case <-told:
		case <-ctx.Done():
			return
		}
	}
}

// client is the broker of this node, nobody until there is one.
func (h *Hub) client() Local {
	if l := h.local.Load(); l != nil {
		return *l
	}
	return deaf{}
}

// deaf is the broker of a node that does not serve yet.
type deaf struct{}

func (deaf) Deliver(*session.Message, []string)        {}
func (deaf) Queued(session.Ref, *session.Item, uint64) {}
func (deaf) Dropped(string, string)                    {}
func (deaf) Gone([]session.Gone)                       {}
func (deaf) Pause(string, time.Duration) bool          { return false }
func (deaf) Fence(session.Ref)                         {}
func (deaf) Recheck(telemetry.ShardID)                 {}
func (deaf) Unreachable([]session.Unreachable)         {}
func (deaf) Will(_ session.Will, d func(error))        { d(errClosed) }

// Close ends everything; what waits for peers is dropped.
func (h *Hub) Close() error {
	h.mu.Lock()
	h.stopped = true
	h.mu.Unlock()
	h.stop()
	h.gate.Open() // what was kept is refused
	h.done.Wait()
	h.waitMu.Lock()
	rest := slices.Concat(h.waiting.list, h.unrouted.list)
	h.waiting.list, h.unrouted.list = nil, nil
	h.waitMu.Unlock()
	for _, w := range rest {
		w.done(errClosed)
	}
	return nil
}

// run is the hub's beat.
func (h *Hub) run() {
	ticker := tick.New(beat)
	defer ticker.Stop()
	adopted, busy := time.Time{}, time.Now()
	for {
		select {
		case <-h.ctx.Done():
			return
		case now := <-ticker.Next():
			if ticker.Late() > pauseMax {
				h.routes.excuse()
			}
			h.lookAfterPeers(now)
			if !h.calm() {
				busy = now
			}
			held := h.board.expire(now)
			h.renewOwn(now)
			h.routeWaiting(&h.waiting, h.isFresh)
			h.lookAfterFollowed(now)
			h.routeWaiting(&h.unrouted, h.mayFollow)
			h.lookAfterNotices()
			if h.onBeat != nil {
				h.onBeat(now)
			}
			if now.Sub(adopted) >= adoptEvery {
				adopted = now
				h.adopt()
			}
			if now.Sub(busy) > restAfter {
				ticker.Rest(held)
			}
		}
	}
}

// lookAfterPeers records the beat, and reports the peers that have been silent for too long.
func (h *Hub) lookAfterPeers(now time.Time) {
	stalled := h.noticeStall()
	if stalled {
		h.witnessed = now
		h.apartUntil = now
		h.leaderless.Store(nil)
	}
	h.beaten.Store(int64(h.elapsed()))
	if len(h.knownPeers()) > 0 && now.Sub(h.witnessed) > absenceMax && !h.leadsAny() {
		h.witnessed = now.Add(-beat)
		h.learnRevoked(h.terms.number.Load())
	}
	for _, p := range h.knownPeers() {
		if stalled {
			p.excuseSilence(now)
		}
		if stalled || !h.net.Connected(p.id) {
			p.apart.Store(true)
		}
		p.endObligation(false)
	}
}

// calm reports whether nothing waits for a beat.
func (h *Hub) calm() bool {
	h.followMu.Lock()
	followed := len(h.followed)
	h.followMu.Unlock()
	h.waitMu.Lock()
	defer h.waitMu.Unlock()
	return followed+len(h.waiting.list)+len(h.unrouted.list) == 0 && h.isFresh() && !h.notices.stirred.Load() && h.onBeat == nil
}

// adopt begins with peers that are new and forgets those that are no more.
func (h *Hub) adopt() {
	now := h.net.Peers()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stopped {
		return
	}
	for _, id := range now {
		if id == h.cfg.Self || h.peers[id] != nil {
			continue
		}
		p := newPeer(h, id)
		h.peers[id] = p
		h.done.Go(p.pull)
		h.done.Go(p.send)
	}
	for id, p := range h.peers {
		if !slices.Contains(now, id) {
			delete(h.peers, id)
			p.stop()
			h.done.Go(func() {
				p.endObligation(true)
				h.routes.drop(id) // takes long for a node with many clients
			})
		}
	}
	copied := maps.Clone(h.peers)
	h.known.Store(&copied)
}

// peer takes no lock: the routes ask with theirs held, and whoever holds mu may be
// waiting for that one.
func (h *Hub) peer(id string) *peer { return h.knownPeers()[id] }

// knownPeers returns a map that never changes.
func (h *Hub) knownPeers() map[string]*peer {
	if known := h.known.Load(); known != nil {
		return *known
	}
	return nil
}

// Ended says that a peer's process has certainly ended: nobody waits for it.
func (h *Hub) Ended(peer string) {
	h.board.gone(peer)
	if p := h.peer(peer); p != nil {
		p.endObligation(true)
	}
}

// Subscribe announces a filter of a client of this node. announced waits until every
// node holds it, or has no lease to use an older index: at most about leaseMax +
// leaseMargin.
func (h *Hub) Subscribe(filter string) (announced func(context.Context) error) {
	m := h.count(1, filter)
	return func(ctx context.Context) error { return h.board.wait(ctx, h.cfg.Self, m, h.others()) }
}

// Unsubscribe takes one announcement back.
func (h *Hub) Unsubscribe(filter string) { h.count(-1, filter) }

func (h *Hub) count(by int, filter string) mark {
	h.mu.Lock()
	defer h.mu.Unlock()
	before := h.own[filter]
	n := max(before+by, 0)
	if n == 0 {
		delete(h.own, filter)
	} else {
		h.own[filter] = n
	}
	var changes []change
	if _, shared := session.SplitShared(filter); shared {
		changes = []change{{filter, uint64(n) * weightHere}}
	} else if (n > 0) != (before > 0) {
		changes = []change{{filter, uint64(min(n, 1))}}
	}
	m, _ := h.board.set(h.cfg.Self, h.cfg.Epoch, changes) // the own source is always open
	h.routes.apply(h.cfg.Self, m, false, changes)
	return m
}

func (h *Hub) others() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := make([]string, 0, len(h.peers))
	for id := range h.peers {
		out = append(out, id)
	}
	return out
}

// reachable reports whether messages may be queued for a peer. One that is away
// for a moment gets them later; the choice within a shared group falls on others.
func (h *Hub) reachable(id string, shared bool) bool {
	p := h.peer(id)
	return p != nil && !p.away.Load() && (!shared || h.net.Connected(id))
}
