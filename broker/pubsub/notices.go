package pubsub

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// noticeBytesMax bounds what a replica keeps of notices that may not have arrived: some 15,000 deltas, where a beat or
// two of them is usual.
const noticeBytesMax = 8 << 20

// notices has an outbox for each shard that this node has heard of.
type notices struct {
	mu      sync.Mutex
	byShard map[telemetry.ShardID]*noticeBox
	stirred atomic.Bool // some box has something to send or to tell at the next beat
	synced  atomic.Bool // the subscriptions of all peers have been known
}

// noticeBox is the notices of one shard, as its replica here and as a receiver knows them.
type noticeBox struct {
	shard telemetry.ShardID

	mu        sync.Mutex
	kept      []*keptNotice // in order, all behind delivered
	bytes     int
	sent      int // how many of them have been sent from here
	leads     bool
	sending   bool   // somebody does, one after the other
	delivered uint64 // up to this number they have arrived everywhere
	told      uint64 // what the peers have been told of that, or have told

	handing sync.Mutex // over handing one to the clients of this node
	passed  uint64     // number of the last one that was
}

type keptNotice struct {
	session.Notice
	left int // nodes and shards that do not have it yet, once it is sent
}

func (n *notices) of(id telemetry.ShardID) *noticeBox {
	n.mu.Lock()
	defer n.mu.Unlock()
	b := n.byShard[id]
	if b == nil {
		if n.byShard == nil {
			n.byShard = map[telemetry.ShardID]*noticeBox{}
		}
		b = &noticeBox{shard: id}
		n.byShard[id] = b
	}
	return b
}

func (n *notices) all() []*noticeBox {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Values(n.byShard))
}

func (b *noticeBox) lead(leads bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.leads = leads
}

// pop lets go of the oldest one. mu is held.
func (b *noticeBox) pop() {
	b.bytes -= b.kept[0].Message.Bytes()
	b.kept[0] = nil
	if b.kept = b.kept[1:]; len(b.kept) == 0 {
		b.kept = nil
	}
	b.sent = max(b.sent-1, 0)
}

// Notices implements shard.Sessions: they are kept until they have arrived, and sent if the shard is led here.
func (h *Hub) Notices(id telemetry.ShardID, list []session.Notice) {
	b := h.notices.of(id)
	b.mu.Lock()
	for _, n := range list {
		if n.Number > b.delivered && (len(b.kept) == 0 || n.Number > b.kept[len(b.kept)-1].Number) {
			b.kept = append(b.kept, &keptNotice{Notice: n})
			b.bytes += n.Message.Bytes()
		}
	}
	b.mu.Unlock()
	h.sendNotices(b)
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.bytes > noticeBytesMax && !b.sending {
		if b.leads && b.sent == 0 {
			h.metrics.dropped.WithLabelValues("notices_full").Inc()
		}
		b.pop()
	}
}

// NoticesEnded implements shard.Sessions: what the leader does not have of those entries nobody will send, so it counts as
// delivered, and the peers are told.
func (h *Hub) NoticesEnded(id telemetry.ShardID, index uint64) {
	b, number := h.notices.of(id), session.LastNotice(index)
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.kept) > 0 {
		number = min(number, b.kept[0].Number-1)
	}
	b.delivered = max(b.delivered, number)
	h.notices.stirred.Store(true)
}

// sendNotices sends what is not sent yet, if this node leads the shard and knows who has subscribed.
func (h *Hub) sendNotices(b *noticeBox) {
	b.mu.Lock()
	due := b.leads && b.sent < len(b.kept)
	b.mu.Unlock()
	if !due {
		return
	}
	defer h.notices.stirred.Store(true)
	if !h.knowsPeers() || !h.mayFollow() {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.sending {
		return
	}
	for b.sending = true; b.sent < len(b.kept); {
		n := b.kept[b.sent]
		b.sent++
		n.left = 1
		b.mu.Unlock()
		h.sendNotice(b, n)
		b.mu.Lock()
	}
	b.sending = false
}

// knowsPeers reports whether this node has, since its start, heard what the clients of the others have subscribed to.
func (h *Hub) knowsPeers() bool {
	if h.notices.synced.Load() {
		return true
	}
	known := h.known.Load()
	if known == nil {
		return false
	}
	for id, p := range *known {
		if h.net.Connected(id) && !p.synced.Load() {
			return false
		}
	}
	h.notices.synced.Store(true)
	return true
}

// sendNotice hands one to all nodes and shards that want it.
func (h *Hub) sendNotice(b *noticeBox, n *keptNotice) {
	m, key := n.Message, session.Key{Client: "$" + shardSource(b.shard), Number: n.Number}
	r := h.routes.find(m.Topic, key.Print(), nil, h.reachable)
	if m.To != "" {
		r.onlyFor(h.ShardOf(m.To))
	}
	if len(r.shards[b.shard]) == 0 {
		delete(r.shards, b.shard) // its entry has queued it
	}
	b.mu.Lock()
	n.left += len(r.peers) + len(r.shards)
	b.mu.Unlock()
	arrived := func() {
		b.arrived(n)
		h.notices.stirred.Store(true)
	}
	for id, groups := range r.shards {
		h.submitMessage(true, id, session.AppendNotice(nil, m, id == b.shard, key, groups), func(_ session.Answer, err error) {
			if err != nil && h.ctx.Err() != nil {
				return // the next leader sends it
			} else if err != nil {
				h.metrics.dropped.WithLabelValues("shard_silent").Inc()
			}
			arrived()
		})
	}
	for id, groups := range r.peers {
		if p := h.peer(id); p == nil || !p.notify(b.shard, &n.Notice, groups, arrived) {
			arrived()
		}
	}
	h.noteAbsent(&r, m)
	b.handOver(h.client(), &n.Notice, r.local)
	arrived()
}

// onlyFor takes from a route what does not lead to a client whose session is in a shard.
func (r *route) onlyFor(home telemetry.ShardID) {
	r.local = nil
	for id := range r.peers {
		r.peers[id] = nil
	}
	_, wanted := r.shards[home]
	if r.shards = nil; wanted {
		r.toShard(home)
	}
}

// arrived notes that one more node or shard has n.
func (b *noticeBox) arrived(n *keptNotice) {
	b.mu.Lock()
	defer b.mu.Unlock()
	n.left--
	for b.sent > 0 && b.kept[0].left == 0 {
		b.delivered = max(b.delivered, b.kept[0].Number)
		b.pop()
	}
}

// handOver gives a notice to the clients of this node, unless it has passed here before.
func (b *noticeBox) handOver(to Local, n *session.Notice, groups []string) {
	b.handing.Lock()
	defer b.handing.Unlock()
	if n.Number > b.passed {
		b.passed = n.Number
		m := *n.Message // a broker notes in it that it is wanted, and queues of sessions have the original
		to.Deliver(&m, groups)
	}
}

// notify queues a notice for the clients of the peer; false when too much waits for it.
func (p *peer) notify(shard telemetry.ShardID, n *session.Notice, groups []string, over func()) bool {
	b := append(make([]byte, 0, n.Message.Bytes()), pieceNotice)
	b = n.Message.Append(wire.AppendUint(wire.AppendUint(b, uint64(shard)), n.Number))
	b = wire.AppendUint(wire.AppendString(b, n.Message.To), uint64(len(groups)))
	for _, g := range groups {
		b = wire.AppendString(b, g)
	}
	ok, _ := p.post(piece{body: b, over: over, message: n.Message}, true)
	if ok {
		p.hub.metrics.forwarded.Inc()
	} else {
		p.hub.metrics.dropped.WithLabelValues("outbox_full").Inc()
		p.noteOverflow(n.Message)
	}
	return ok
}

func (h *Hub) acceptNotice(r *wire.Reader) {
	shard := r.Uint()
	n := session.Notice{Number: r.Uint(), Message: session.DecodeMessage(r)}
	n.Message.To = r.String()
	var groups []string
	for range r.Count(1) {
		groups = append(groups, r.String())
	}
	if r.Err() == nil && shard < uint64(h.shards.Groups()) {
		h.notices.of(telemetry.ShardID(shard)).handOver(h.client(), &n, groups)
	}
}

// lookAfterNotices sends what had to wait, and tells the peers what has arrived since the last beat.
func (h *Hub) lookAfterNotices() {
	if !h.notices.stirred.Swap(false) {
		return
	}
	var news []*noticeBox
	for _, b := range h.notices.all() {
		h.sendNotices(b)
		b.mu.Lock()
		if b.told < b.delivered {
			b.told, news = b.delivered, append(news, b)
		}
		b.mu.Unlock()
	}
	if known := h.known.Load(); known != nil {
		h.tellDelivered(news, slices.Collect(maps.Values(*known))...)
	}
}

// tellDelivered says how far the notices of shards have arrived.
func (h *Hub) tellDelivered(boxes []*noticeBox, peers ...*peer) {
	var marks []byte
	n := uint64(0)
	for _, b := range boxes {
		b.mu.Lock()
		if b.delivered > 0 {
			marks, n = wire.AppendUint(wire.AppendUint(marks, uint64(b.shard)), b.delivered), n+1
		}
		b.mu.Unlock()
	}
	if n == 0 {
		return
	}
	body := append(wire.AppendUint([]byte{pieceDelivered}, n), marks...)
	for _, p := range peers {
		if h.net.Connected(p.id) {
			p.post(piece{body: body}, true)
		}
	}
}

func (h *Hub) acceptDelivered(r *wire.Reader) {
	for range r.Count(2) {
		shard, number := r.Uint(), r.Uint()
		if r.Err() != nil || shard >= uint64(h.shards.Groups()) {
			continue
		}
		b := h.notices.of(telemetry.ShardID(shard))
		b.mu.Lock()
		b.delivered, b.told = max(b.delivered, number), max(b.told, number)
		for len(b.kept) > 0 && b.kept[0].Number <= number {
			b.pop()
		}
		b.mu.Unlock()
		b.handing.Lock()
		b.passed = max(b.passed, number)
		b.handing.Unlock()
	}
}
