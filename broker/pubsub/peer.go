package pubsub

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/precedence"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device/session"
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

	apart  atomic.Bool // since its last pull, the connection has broken or this process has stalled
	view   atomic.Pointer[view]
	missed missedSet
	told   *fence.Table // the revocations that its last frame brought; owned by send

	copying bool // the last pull has left pages to fetch; owned by pull

	mu     sync.Mutex
	outbox precedence.Queue[piece]
	some   chan struct{}
	in     chan inbound
	frame  int           // bytes of the last frame
	sent   time.Time     // when it was sent; zero: nothing is under way
	took   time.Duration // from then until its answer

	obligation   obligation
	stoppedEpoch uint64 // of the process that has announced its orderly end

	heardEpoch, heardSeq uint64 // of the last frame received; owned by receive
}

// piece is one of a frame.
type piece struct {
	body []byte
	over func() // called when the peer has it, or never will; nil: nobody waits

	message *session.Message // nil unless clients without a durable session may miss it
	from    *fence.Sender    // nil unless it is fenced; it counts as an operation of that sender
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
		if p.pullOnce("") || p.pullRelayed() {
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

func (p *peer) pullRelayed() bool {
	via := p.hub.relayTo(p.id)
	return via != "" && p.pullOnce(via)
}

// pullOnce pulls directly if via is "", and otherwise through that peer.
func (p *peer) pullOnce(via string) bool {
	if via == "" && !p.hub.net.Connected(p.id) {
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
	var response []byte
	var err error
	if via == "" {
		response, err = p.hub.net.Call(ctx, p.id, FramePull, body)
	} else {
		response, err = p.hub.callThrough(ctx, via, p.id, FramePull, body)
	}
	if err != nil {
		return false
	}
	n, err := decodeNews(response)
	if err != nil {
		p.hub.log.Warn("cannot decode subscription update from peer", "peer", p.id, "err", err)
		return false
	}
	p.hub.learn(n.revoked) // before a lease lets the messages of a replaced connection go
	p.hearObligation(n.epoch, n.holdings)
	complete := p.hub.routes.applyNews(&n, asked.Add(leaseMax), via != "")
	p.copying = !complete
	p.away.Store(false)
	p.apart.Store(false)
	if via == "" {
		p.view.Store(&view{asked, n.seen})
		p.hub.missed(n.seen)
	}
	if !p.missed.empty() {
		p.wake()
	}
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

	pieceStamp     = 5 // the term of the frame, and revocations; always the first piece
	pieceMissed    = 6 // messages that the receiver's clients may have missed
	pieceInterrupt = 7 // a connection that has to be closed
	pieceStopped   = 8 // the sender has delivered everything, and stops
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
	if m.From != nil {
		m.From.Extend()
	}
	if ok, pause := p.post(piece{body: b, over: over, message: m, from: m.From}, m.Urgent()); ok {
		p.hub.metrics.forwarded.Inc()
		if pause > 0 && m.Origin != "" {
			p.hub.client().Pause(m.Origin, pause)
		}
	} else {
		p.hub.metrics.dropped.WithLabelValues("outbox_full").Inc()
		p.noteOverflow(m)
		p.hub.Finish(m.From)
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
	p.wake()
	if over := p.outbox.Size() - p.hub.cfg.OutboxBytesMax/4; over > 0 && p.frame > 0 {
		took := p.took
		if !p.sent.IsZero() {
			took = max(took, time.Since(p.sent))
		}
		pause = took * time.Duration(over) / time.Duration(p.frame)
	}
	return true, pause
}

// noteOverflow records a dropped message as missed if the peer has stopped responding. Overload alone closes no connection.
func (p *peer) noteOverflow(m *session.Message) {
	p.mu.Lock()
	stuck := !p.sent.IsZero() && time.Since(p.sent) > nodesMax/2
	p.mu.Unlock()
	if stuck || !p.hub.hears(p.id) {
		p.missed.add(m)
	}
}

func (p *peer) wake() {
	select {
	case p.some <- struct{}{}:
	default:
	}
}

// late reports whether the peer is too far behind for publishers to wait until it has a message.
func (p *peer) late(urgent bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.sent.IsZero() && time.Since(p.sent) > nodesMax || !urgent && p.outbox.Size() > p.hub.cfg.OutboxBytesMax/4
}

// AcceptForward takes messages of another node for clients of this one; the answer
// is empty when they have been delivered. It never blocks.
func (h *Hub) AcceptForward(from string, body []byte, reply func([]byte, error)) {
	p := h.peer(from)
	if p == nil || !p.begin(body, reply) {
		reply([]byte{forwardBusy}, nil)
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
			err := p.deliverFrame(f.body)
			if errors.Is(err, fence.ErrRevoked) {
				f.reply([]byte{forwardRevoked}, nil)
				continue
			}
			if err != nil {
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
	pieces := r.Count(1)
	if rest := r.Rest(); pieces > 0 && len(rest) > 0 && rest[0] == pieceStamp {
		r.Byte()
		pieces--
		stamp, fenced := fence.DecodeStamp(r), r.Bool()
		if r.Err() != nil {
			return r.Err()
		}
		p.hub.learn(stamp.Revoked)
		p.hub.terms.delivering.RLock()
		defer p.hub.terms.delivering.RUnlock()
		if fenced && p.hub.terms.revoked.Load().Covers(stamp.Term) {
			return fence.ErrRevoked
		}
	}
	p.heardEpoch, p.heardSeq = epoch, seq
	for range pieces {
		if err := p.deliverPiece(r); err != nil {
			return err
		}
	}
	return nil
}

func (p *peer) deliverPiece(r *wire.Reader) error {
	h := p.hub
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
	case pieceMissed:
		h.acceptMissed(r)
	case pieceInterrupt:
		if ref := (session.Ref{Client: r.String(), Epoch: r.Uint()}); r.Err() == nil {
			h.interrupt(ref)
		}
	case pieceStopped:
		p.stopped(p.heardEpoch)
	default:
		return format.Unknown("piece of kind %d", kind)
	}
	return r.Err()
}
