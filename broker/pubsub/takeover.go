package pubsub

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// The further requests of FrameKick, by their first byte.
const (
	kickSettle   = 2 // close a connection, and report whether its operations have an outcome
	kickProgress = 3 // report how far the bulk stream of a shard has got
)

// The first byte of the response to kickSettle.
const (
	settleDone    = 0 // barriers follow
	settleLater   = 1
	settleRefused = 2 // the operations take too long, so the term has to be revoked
)

const (
	// lostGrace is how long the operations of a connection may continue after its successor has begun, if the client sent no
	// DISCONNECT. Such a client resends, unless it is a script that does not wait for acknowledgements.
	lostGrace = 500 * time.Millisecond
	// goodbyeGrace is that time after a DISCONNECT. It covers an election, and ends before clients give up their CONNECT.
	goodbyeGrace = 2500 * time.Millisecond
	// withdrawGrace is how long the operations that were already sent may take after that.
	withdrawGrace = 500 * time.Millisecond

	settlePauseMin = time.Millisecond
	settlePauseMax = 50 * time.Millisecond

	// barrierSilence is how long a barrier waits for a node that does not respond.
	barrierSilence = 5 * time.Second
)

// settle returns when no operation of an earlier connection can take effect after those that this node sends from now on.
func (h *Hub) settle(client string, p session.Predecessor) {
	ref := session.Ref{Client: client, Epoch: p.Epoch}
	if h.requires(p.Term) && p.Term.Node != h.cfg.Self && !h.hears(p.Term.Node) {
		return
	}
	began := time.Now()
	for pause := settlePauseMin; h.ctx.Err() == nil; pause = retry.Next(pause, settlePauseMin, settlePauseMax) {
		response, err := h.askToSettle(p.Term.Node, ref, time.Since(began))
		r := wire.NewReader(response)
		outcome := r.Byte()
		if err != nil || r.Err() != nil || outcome == settleRefused {
			h.revoke(p.Term)
		}
		if outcome != settleLater {
			h.addBarriers(p.Term.Node, r)
			return
		}
		retry.Wait(h.ctx, pause)
	}
}

func (h *Hub) askToSettle(node string, ref session.Ref, waited time.Duration) ([]byte, error) {
	if node == h.cfg.Self {
		return h.settleLocal(ref, waited), nil
	}
	ctx, cancel := context.WithTimeout(h.ctx, kickMax)
	defer cancel()
	body := wire.AppendUint(wire.AppendString([]byte{kickSettle}, ref.Client), ref.Epoch)
	return h.call(ctx, node, FrameKick, wire.AppendUint(body, uint64(waited.Microseconds())))
}

// settleLocal closes a connection of this node whose successor has waited for some time, and returns the response.
func (h *Hub) settleLocal(ref session.Ref, waited time.Duration) []byte {
	h.client().Fence(ref)
	h.senders.mu.Lock()
	s := h.senders.find(ref)
	connecting := h.senders.find(session.Ref{Client: ref.Client}) != nil // the shard's response is still on its way here
	h.senders.mu.Unlock()
	grace := lostGrace
	if s.Has(fence.Goodbye) {
		grace = goodbyeGrace
	}
	settled := !connecting
	var deferred int32
	if s != nil {
		s.Set(fence.Awaited)
		if waited >= grace {
			s.Set(fence.Withdrawn)
			h.ReleaseSender(s)
		}
		var unacknowledged int32
		unacknowledged, deferred = s.Pending()
		settled = unacknowledged == 0
	}
	switch {
	case settled && deferred == 0:
		return []byte{settleDone}
	case settled:
		return h.appendBarriers([]byte{settleDone})
	case waited >= grace+withdrawGrace:
		return h.appendBarriers([]byte{settleRefused})
	}
	return []byte{settleLater}
}

// acceptSettle responds to the further requests of FrameKick.
func (h *Hub) acceptSettle(kind byte, r *wire.Reader) ([]byte, error) {
	if kind == kickSettle {
		ref := session.Ref{Client: r.String(), Epoch: r.Uint()}
		waited := time.Duration(min(r.Uint(), 1e9)) * time.Microsecond
		if r.Err() != nil {
			return nil, r.Err()
		}
		return h.settleLocal(ref, waited), nil
	}
	id := telemetry.ShardID(r.Uint())
	h.mu.Lock()
	l := h.lanes[id]
	h.mu.Unlock()
	var concluded uint64
	if l != nil {
		concluded = l.streams[ofBulk].concluded.Load()
	}
	return wire.AppendUint(wire.AppendUint(nil, h.cfg.Epoch), concluded), r.Err()
}

// position counts the operations of the bulk stream of one process for one shard.
type position struct{ epoch, count uint64 }

// barrier keeps a stream behind acknowledged telemetry that another node still holds for the same shard.
type barrier struct {
	peer string
	position
}

// appendBarriers encodes the ends of the streams that hold acknowledged telemetry.
func (h *Hub) appendBarriers(dst []byte) []byte {
	shards := h.holdings()
	dst = wire.AppendUint(wire.AppendUint(dst, h.cfg.Epoch), uint64(len(shards)))
	for _, id := range shards {
		var queued uint64
		if l := h.lane(id); l != nil {
			l.mu.Lock()
			queued = l.streams[ofBulk].queued
			l.mu.Unlock()
		}
		dst = wire.AppendUint(wire.AppendUint(dst, uint64(id)), queued)
	}
	return dst
}

func (h *Hub) addBarriers(peer string, r *wire.Reader) {
	if peer == h.cfg.Self || r.Len() == 0 {
		return
	}
	epoch := r.Uint()
	for range r.Count(2) {
		id, count := r.Uint(), r.Uint()
		if r.Err() == nil && id < uint64(h.shards.Count()) {
			h.queue(ofBulk, telemetry.ShardID(id), operation{body: session.AppendTick(nil), after: &barrier{peer, position{epoch, count}}})
		}
	}
}

// passes reports whether the stream may go beyond a barrier, which may be nil. Only the stream's goroutine calls it.
func (s *stream) passes(b *barrier) bool {
	if b == nil {
		return true
	}
	known := s.passed[b.peer]
	return known.epoch > b.epoch || known.epoch == b.epoch && known.count >= b.count
}

// awaitBarrier waits until the peer has sent the operations before a barrier, has restarted, or stays silent.
func (s *stream) awaitBarrier(b *barrier) {
	h := s.lane.hub
	if s.passed == nil {
		s.passed = map[string]position{}
	}
	request := wire.AppendUint([]byte{kickProgress}, uint64(s.lane.shard))
	for responded := time.Now(); h.ctx.Err() == nil && time.Since(responded) < barrierSilence; retry.Wait(h.ctx, settlePauseMax) {
		ctx, cancel := context.WithTimeout(h.ctx, kickMax)
		response, err := h.call(ctx, b.peer, FrameKick, request)
		cancel()
		r := wire.NewReader(response)
		if reached := (position{r.Uint(), r.Uint()}); err == nil && r.Err() == nil {
			responded = time.Now()
			s.passed[b.peer] = reached
		}
		if s.passes(b) {
			return
		}
	}
	last := b.position // the later barriers of this peer would each wait as long
	s.lane.mu.Lock()
	defer s.lane.mu.Unlock()
	for _, op := range s.queue {
		if op.after != nil && op.after.peer == b.peer {
			last = position{max(last.epoch, op.after.epoch), max(last.count, op.after.count)}
		}
	}
	s.passed[b.peer] = last
}
