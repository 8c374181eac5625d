package pubsub

import (
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/device/session"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/precedence"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// peer is what the hub has to do with one other node.
type peer struct {
	hub  *Hub
	id   string
	ctx  context.Context // ends when the peer leaves the cluster or the hub closes
	stop context.CancelFunc

	synced atomic.Bool   // its announcements have been here completely
	away   atomic.Bool   // not reachable for longer than awayAfter
	epoch  atomic.Uint64 // of its process, as its last pull said
	seq    uint64        // of the last frame sent; owned by send

	copying bool // the last pull has left pages to fetch; owned by pull

	mu     sync.Mutex
	outbox precedence.Queue[piece]
	some   chan struct{}
	in     chan inbound
	frame  int           // bytes of the last frame
	sent   time.Time     // when it was sent; zero: nothing is under way
	took   time.Duration // from then until its answer

	heardEpoch, heardSeq uint64 // of the last frame received; owned by receive
}

// piece is one of a frame.
type piece struct {
	body []byte
	over func() // called when the peer has it, or never will; nil: nobody waits
}

type inbound struct {
	body  []byte
	reply func([]byte, error)
}

func newPeer(h *Hub, id string) *peer {
	p := &peer{hub: h, id: id, some: make(chan struct{}, 1)}
	p.ctx, p.stop = context.WithCancel(h.ctx)
	return p
}

// pull keeps this node's copy of the peer's announcements: one request after the
// other, each held by the peer until there is news.
func (p *peer) pull() {
	var paidUntil time.Time // the pulls so far, at one per gap
	for p.ctx.Err() == nil {
		pause := pullRetry
		if p.pullOnce() {
			gap := min(time.Duration(len(p.hub.others()))*pullGapPerPeer, pullGapMax)
			if earliest := time.Now().Add(-pullCredit); paidUntil.Before(earliest) {
				paidUntil = earliest
			}
			if !p.copying {
				paidUntil = paidUntil.Add(gap)
			}
			pause = time.Until(paidUntil)
		}
		if pause > 0 {
			retry.Wait(p.ctx, pause)
		}
	}
}

func (p *peer) pullOnce() bool {
	if !p.hub.net.Connected(p.id) {
		return false
	}
	marks := p.hub.routes.marks()
	body := wire.AppendUint(wire.AppendUint([]byte{pullVersion}, p.hub.cfg.Epoch), uint64(len(marks)))
	for id, m := range marks {
		body = wire.AppendUint(wire.AppendUint(wire.AppendString(body, id), m.gen), m.ver)
	}
	ctx, cancel := context.WithTimeout(p.ctx, pullTimeout)
	defer cancel()
	asked := time.Now()
	news, err := p.hub.net.Call(ctx, p.id, FramePull, body)
	if err != nil {
		return false
	}
	complete, seen, err := p.hub.routes.decodeNews(news, asked.Add(leaseMax))
	if err != nil {
		p.hub.log.Warn("cannot decode subscription update from peer", "peer", p.id, "err", err)
		return false
	}
	p.copying = !complete
	p.away.Store(false)
	p.hub.missed(seen)
	if complete {
		p.synced.Store(true)
	}
	return true
}

// AcceptPull answers another node's FramePull; it never blocks.
func (h *Hub) AcceptPull(from string, body []byte, reply func([]byte, error)) {
	r := wire.NewReader(body)
	if v := r.Byte(); v != pullVersion {
		reply(nil, errVersion(v, pullVersion))
		return
	}
	p := &pull{peer: from, epoch: r.Uint(), until: time.Now().Add(pullHold), reply: func(b []byte) { reply(b, nil) }}
	sources := r.Count(3)
	p.known = make(map[string]mark, sources)
	for range sources {
		id := r.String()
		p.known[id] = mark{r.Uint(), r.Uint()}
	}
	if r.Err() != nil {
		reply(nil, r.Err())
		return
	}
	h.board.take(p)
	if to := h.peer(from); to != nil && to.epoch.Swap(p.epoch) != p.epoch {
		h.tellDelivered(h.notices.all(), to) // it has just started
	}
}

// The kinds of pieces of a forwarded frame.
const (
	pieceMessage   = 1 // for whoever has subscribed
	pieceQueued    = 2 // what is queued for one client
	pieceNotice    = 3 // of a shard, for whoever has subscribed
	pieceDelivered = 4 // up to which number the notices of shards have arrived everywhere
)

// forward queues m for the clients of the peer; print is the fingerprint of a publish
// of QoS 2. over is called as piece says.
func (p *peer) forward(m *session.Message, groups []string, print uint64, over func()) {
	b := make([]byte, 0, encodedBytes(m)+framingBytes)
	b = wire.AppendUint(m.Append(append(b, pieceMessage)), uint64(len(groups)))
	for _, g := range groups {
		b = wire.AppendString(b, g)
	}
	b = wire.AppendUint(b, print)
	if over != nil && p.late(m.Urgent()) {
		over()
		over = nil
	}
	if ok, pause := p.post(piece{b, over}, m.Urgent()); ok {
		p.hub.metrics.forwarded.Inc()
		if pause > 0 && m.Origin != "" {
			p.hub.client().Pause(m.Origin, pause)
		}
	} else {
		p.hub.metrics.dropped.WithLabelValues("outbox_full").Inc()
		if over != nil {
			over()
		}
	}
}

// post queues a piece; false when too much waits for the peer. Before that, its publisher should
// pause: for as long as the peer needs for what is above a quarter of the bound.
func (p *peer) post(x piece, urgent bool) (ok bool, pause time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.outbox.Push(x, len(x.body), urgent, p.hub.cfg.OutboxBytesMax) {
		return false, 0
	}
	select {
	case p.some <- struct{}{}:
	default:
	}
	if over := p.outbox.Size() - p.hub.cfg.OutboxBytesMax/4; over > 0 && p.frame > 0 {
		took := p.took
		if !p.sent.IsZero() {
			took = max(took, time.Since(p.sent))
		}
		pause = took * time.Duration(over) / time.Duration(p.frame)
	}
	return true, pause
}

// late reports whether the peer is too far behind for publishers to wait until it has a message.
func (p *peer) late(urgent bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.sent.IsZero() && time.Since(p.sent) > nodesMax || !urgent && p.outbox.Size() > p.hub.cfg.OutboxBytesMax/4
}

// send takes what has gathered to the peer, one frame after the other: the answer
// to one is what lets the next go, so that a slow peer fills the outbox and not
// the connection that raft shares.
func (p *peer) send() {
	for {
		select {
		case <-p.ctx.Done():
			return
		case <-p.some:
		}
		for {
			batch, pieces := p.take()
			if len(pieces) == 0 {
				break
			}
			if !p.deliver(batch) {
				p.hub.metrics.dropped.WithLabelValues("peer_away").Add(float64(len(pieces)))
			}
			p.mu.Lock()
			p.took, p.sent = time.Since(p.sent), time.Time{}
			p.mu.Unlock()
			for _, x := range pieces {
				if x.over != nil {
					x.over()
				}
			}
		}
	}
}

// take takes as many messages as fit into a frame, the urgent ones first.
func (p *peer) take() (batch []byte, pieces []piece) {
	p.mu.Lock()
	defer p.mu.Unlock()
	size := 0
	pieces = make([]piece, 0, min(p.outbox.Len(), batchMax))
	for next, ok := p.outbox.Next(); ok && (size == 0 || size+next <= frameBytesMax); next, ok = p.outbox.Next() {
		size += next
		pieces = append(pieces, p.outbox.Pop())
	}
	if len(pieces) == 0 {
		return nil, nil
	}
	p.seq++
	p.sent, p.frame = time.Now(), size
	batch = make([]byte, 0, size+frameHeadMax)
	batch = wire.AppendUint(wire.AppendUint(append(batch, forwardVersion), p.hub.cfg.Epoch), p.seq)
	batch = wire.AppendUint(batch, uint64(len(pieces)))
	for _, x := range pieces {
		batch = append(batch, x.body...)
	}
	return batch, pieces
}

// frameHeadMax is the most that stands in front of the pieces of a frame.
const frameHeadMax = 1 + 3*binary.MaxVarintLen64

// deliver sends one frame until it has arrived, which the receiver tells from its
// number; it gives up on a peer that stays away.
func (p *peer) deliver(batch []byte) bool {
	seen := time.Now()
	for p.ctx.Err() == nil {
		if p.hub.net.Connected(p.id) {
			seen = time.Now()
			answer, err := p.hub.net.Call(p.ctx, p.id, FrameForward, batch)
			if err == nil && len(answer) == 0 {
				return true
			}
		} else if time.Since(seen) > awayAfter {
			p.away.Store(true)
			return false
		}
		select {
		case <-p.ctx.Done():
		case <-time.After(forwardRetry):
		}
	}
	return false
}

// awayAfter is how long a peer may be out of reach before messages for its clients
// are dropped: a broken connection is made again much sooner.
const awayAfter = 2 * time.Second

// forwardRetry is the pause before a busy peer is sent to again.
const forwardRetry = 5 * time.Millisecond

// AcceptForward takes messages of another node for clients of this one; the answer
// is empty when they have been delivered. It never blocks.
func (h *Hub) AcceptForward(from string, body []byte, reply func([]byte, error)) {
	p := h.peer(from)
	if p == nil || !p.begin(body, reply) {
		reply([]byte{1}, nil)
	}
}

// begin hands a frame to a goroutine of its own: delivering may take longer than
// the reader of the connection may wait. One at a time keeps the order.
func (p *peer) begin(body []byte, reply func([]byte, error)) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.in == nil {
		p.in = make(chan inbound, 2)
		p.hub.mu.Lock()
		defer p.hub.mu.Unlock()
		if p.hub.stopped {
			return false
		}
		p.hub.done.Go(p.receive)
	}
	select {
	case p.in <- inbound{body, reply}:
		return true
	default:
		return false
	}
}

func (p *peer) receive() {
	for {
		select {
		case <-p.ctx.Done():
			return
		case f := <-p.in:
			if err := p.deliverFrame(f.body); err != nil {
				p.hub.log.Warn("cannot decode messages from peer", "peer", p.id, "err", err)
				p.hub.metrics.dropped.WithLabelValues("malformed").Inc()
			}
			f.reply(nil, nil) // sent again it would be no better
		}
	}
}

func (p *peer) deliverFrame(body []byte) error {
	r := wire.NewReader(body)
	if v := r.Byte(); v != forwardVersion {
		return errVersion(v, forwardVersion)
	}
	epoch, seq := r.Uint(), r.Uint()
	if epoch < p.heardEpoch || epoch == p.heardEpoch && seq <= p.heardSeq {
		return nil // a repeat: its first answer was lost
	}
	p.heardEpoch, p.heardSeq = epoch, seq
	for range r.Count(4) {
		if err := p.hub.deliverPiece(r); err != nil {
			return err
		}
	}
	return nil
}

func (h *Hub) deliverPiece(r *wire.Reader) error {
	switch kind := r.Byte(); kind {
	case pieceMessage:
		m := session.DecodeMessage(r)
		var groups []string
		for range r.Count(1) {
			groups = append(groups, r.String())
		}
		if print := r.Uint(); r.Err() == nil {
			h.handOver(m, groups, print)
		}
	case pieceQueued:
		ref, last := session.Ref{Client: r.String(), Epoch: r.Uint()}, r.Uint()
		items := session.DecodeItems(r)
		switch {
		case r.Err() != nil:
		case len(items) == 0:
			h.client().Queued(ref, nil, last)
		default:
			for i := range items {
				h.client().Queued(ref, &items[i], last)
			}
		}
	case pieceNotice:
		h.acceptNotice(r)
	case pieceDelivered:
		h.acceptDelivered(r)
	default:
		return format.Unknown("piece of kind %d", kind)
	}
	return r.Err()
}
