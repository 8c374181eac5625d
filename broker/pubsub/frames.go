package pubsub

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
)

// The responses to a forwarded frame. An empty one means that it has been delivered.
const (
	forwardBusy    = 1 // send the same frame again
	forwardRevoked = 2 // nothing was delivered, because the term is revoked
)

const (
	// frameHeadMax is the most that stands in front of the pieces of a frame.
	frameHeadMax = 1 + 3*binary.MaxVarintLen64
	// awayAfter is how long a peer may be out of reach before messages for its clients
	// are dropped: a broken connection is made again much sooner.
	awayAfter = 2 * time.Second
	// forwardRetry is the pause before a busy peer is sent to again.
	forwardRetry = 5 * time.Millisecond
	// unconnectedRetry is the pause between attempts through a relay.
	unconnectedRetry = 50 * time.Millisecond
)

// send takes what has gathered to the peer, one frame after the other: the answer
// to one is what lets the next go, so that a slow peer fills the outbox and not
// the connection that raft shares.
func (p *peer) send() {
	for {
		select {
		case <-p.ctx.Done():
			p.finish(p.take(), false)
			return
		case <-p.some:
		}
		for {
			pieces := p.take()
			if len(pieces) == 0 && !p.owesReport() {
				break
			}
			p.finish(pieces, p.deliver(pieces))
		}
	}
}

// owesReport reports whether a frame is due only to tell the peer of missed messages.
func (p *peer) owesReport() bool {
	return p.ctx.Err() == nil && !p.missed.empty() && !p.away.Load() && p.hub.routes.leased(p.id, time.Now())
}

// take takes as many messages as fit into a frame, the urgent ones first.
func (p *peer) take() (pieces []piece) {
	p.mu.Lock()
	defer p.mu.Unlock()
	size := 0
	pieces = make([]piece, 0, min(p.outbox.Len(), batchMax))
	for next, ok := p.outbox.Next(); ok && (size == 0 || size+next <= frameBytesMax); next, ok = p.outbox.Next() {
		size += next
		pieces = append(pieces, p.outbox.Pop())
	}
	if len(pieces) > 0 {
		p.sent, p.frame = time.Now(), size
	}
	return pieces
}

// finish ends the pieces of a frame.
func (p *peer) finish(pieces []piece, delivered bool) {
	if !delivered {
		p.hub.metrics.dropped.WithLabelValues("peer_away").Add(float64(len(pieces)))
	}
	p.mu.Lock()
	if !p.sent.IsZero() {
		p.took, p.sent = time.Since(p.sent), time.Time{}
	}
	p.mu.Unlock()
	for _, x := range pieces {
		if !delivered {
			p.missed.add(x.message)
		}
		p.hub.Finish(x.from)
		if x.over != nil {
			x.over()
		}
	}
}

// deliver sends pieces until they have arrived; it gives up on a peer that stays away. A frame of a revoked term is sent again
// in the next term, without the messages of replaced connections.
func (p *peer) deliver(pieces []piece) bool {
	for {
		term, err := p.hub.authorize(p.ctx, len(pieces), func(i int) *fence.Sender { return pieces[i].from })
		if err != nil {
			return false
		}
		revoked := p.hub.terms.revoked.Load()
		frame, missed := p.render(pieces, term, revoked)
		response, ok := p.transmit(frame)
		if ok && len(response) == 0 {
			p.told = revoked
			return true
		}
		p.missed.merge(missed)
		if !ok {
			return false
		}
		p.hub.learnRevoked(term)
	}
}

// render encodes the next frame, and returns the report that it contains.
func (p *peer) render(pieces []piece, term uint64, revoked *fence.Table) (frame []byte, missed Missed) {
	p.hub.noticeStall()
	bodies := make([][]byte, 2, 2+len(pieces))
	fenced := false
	for _, x := range pieces {
		if x.from.Has(fence.Withdrawn) {
			if x.from.Client != "" { // a connection may have an acknowledgement for it
				p.missed.add(x.message)
			}
			continue
		}
		fenced = fenced || x.from != nil
		bodies = append(bodies, x.body)
	}
	missed = p.missed.take()
	stamp := fence.Stamp{Term: p.hub.term(term)}
	if p.told != revoked {
		stamp.Revoked = *revoked
	}
	bodies[0] = wire.AppendBool(stamp.Append([]byte{pieceStamp}), fenced)
	epoch := p.epoch.Load()
	if p.missed.restarted.Swap(false) {
		epoch = 0
	}
	if !missed.empty() {
		bodies[1] = appendMissed(nil, epoch, missed)
	}
	bodies = slices.DeleteFunc(bodies, func(body []byte) bool { return body == nil })
	size := frameHeadMax
	for _, body := range bodies {
		size += len(body)
	}
	p.seq++
	frame = wire.AppendUint(append(make([]byte, 0, size), forwardVersion), p.hub.cfg.Epoch)
	frame = wire.AppendUint(wire.AppendUint(frame, p.seq), uint64(len(bodies)))
	for _, body := range bodies {
		frame = append(frame, body...)
	}
	return frame, missed
}

// transmit sends one frame until the peer has delivered or rejected it. The peer recognizes a repeat by its number.
func (p *peer) transmit(frame []byte) (response []byte, ok bool) {
	for seen := time.Now(); p.ctx.Err() == nil; {
		pause := forwardRetry
		connected := p.hub.net.Connected(p.id)
		if connected {
			seen = time.Now()
		}
		response, err := p.hub.call(p.ctx, p.id, FrameForward, frame)
		if err == nil && (len(response) == 0 || response[0] == forwardRevoked) {
			return response, true
		}
		if err == nil {
			seen = time.Now()
		} else if !connected {
			pause = unconnectedRetry
		}
		if !connected && time.Since(seen) > awayAfter {
			p.away.Store(true)
			return nil, false
		}
		retry.Wait(p.ctx, pause)
	}
	return nil, false
}
