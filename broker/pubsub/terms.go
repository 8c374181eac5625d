package pubsub

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/mutate"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// confirmLook is how often a wait for confirmations checks whether their shards still have a leader.
	confirmLook = 100 * time.Millisecond
	// youngTermFor is how long after a revocation a node may still find the packets of replaced connections.
	youngTermFor = 10 * time.Second
	// absenceMax is how long a process may be paused or cut off before it starts a new term by itself. Shards remember its
	// connections for longer than that.
	absenceMax = time.Minute
)

// terms has the term of this process and the revocations that it knows. See package fence.
type terms struct {
	// delivering is shared while fenced messages are given to local clients, and exclusive while a revocation is added.
	// A message of a revoked term therefore never follows one that came with the revocation.
	delivering sync.RWMutex
	number     atomic.Uint64
	began      atomic.Int64 // of the term, since the hub was made
	revoked    atomic.Pointer[fence.Table]

	mu        sync.Mutex
	required  fence.Table   // revocations that connections of this node depend on
	unsent    fence.Table   // those of them that some shard may lack
	confirmed chan struct{} // closed at the next response to a confirmation; nil while nothing waits
}

func (h *Hub) term(number uint64) fence.Term {
	return fence.Term{Node: h.cfg.Self, Epoch: h.cfg.Epoch, Number: number}
}

// learn adds revocations. One of this process starts its next term.
func (h *Hub) learn(revoked fence.Table) {
	known := *h.terms.revoked.Load()
	news := false
	for _, t := range revoked {
		news = news || !known.Covers(t)
	}
	if !news {
		return
	}
	h.terms.delivering.Lock()
	defer h.terms.delivering.Unlock()
	known = h.terms.revoked.Load().Merge(revoked)
	h.terms.revoked.Store(&known)
	if own := known[h.cfg.Self]; own.Epoch == h.cfg.Epoch && own.Number >= h.terms.number.Load() {
		h.terms.began.Store(int64(h.elapsed()))
		h.terms.number.Store(own.Number + 1)
		h.log.Info("clients may have left this node during a fault, starting a new term", "term", own.Number+1)
	}
}

// learnRevoked takes the rejection of one of this process's terms.
func (h *Hub) learnRevoked(number uint64) { h.learn(fence.Table{}.With(h.term(number))) }

// requires reports whether everything that this node sends is already preceded by the revocation of t.
func (h *Hub) requires(t fence.Term) bool {
	h.terms.mu.Lock()
	defer h.terms.mu.Unlock()
	return h.terms.required.Covers(t)
}

// revoke revokes a term at every shard and node. Until all shards have the revocation, it accompanies each batch and request.
func (h *Hub) revoke(t fence.Term) {
	h.learn(fence.Table{}.With(t))
	h.terms.mu.Lock()
	repeated := h.terms.required.Covers(t)
	if !repeated {
		h.terms.required = h.terms.required.With(t)
		h.terms.unsent = h.terms.unsent.With(t)
	}
	h.terms.mu.Unlock()
	if repeated {
		return
	}
	h.metrics.revocations.Inc()
	h.board.wake()
	if h.gate.Enter() {
		defer h.gate.Leave()
		h.tellShards(t)
	} else {
		h.gate.Hold(0, heldOperationsMax, func() { h.tellShards(t) })
	}
}

// tellShards sends every shard a batch, whose head carries the revocation.
func (h *Hub) tellShards(t fence.Term) {
	count := h.shards.Count()
	all := &gathering{left: int(count)}
	for id := range count {
		h.submit(telemetry.ShardID(id), session.AppendTick(nil), func(_ session.Answer, err error) {
			if last, err := all.one(err); last && err == nil {
				h.terms.sent(t)
			}
		})
	}
}

// sent records that all shards have a revocation.
func (ts *terms) sent(t fence.Term) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.unsent[t.Node] == t {
		ts.unsent = maps.Clone(ts.unsent)
		delete(ts.unsent, t.Node)
	}
}

// stamp returns the stamp for a shard.
func (h *Hub) stamp(number uint64) fence.Stamp {
	h.terms.mu.Lock()
	s := fence.Stamp{Term: h.term(number), Revoked: h.terms.unsent}
	h.terms.mu.Unlock()
	if number < h.terms.number.Load() { // the shard may not have heard of it yet
		s.Revoked = s.Revoked.With(s.Term)
	}
	return s
}

// cleared reports whether a sender needs no confirmation in a term. That includes a connection that was admitted before the
// response of its shard: see waitsAtEntry.
func (h *Hub) cleared(s *fence.Sender, term uint64) bool {
	if s == nil {
		return true
	}
	confirmed := s.Confirmed.Load()
	if confirmed == 0 || confirmed >= term || s.Has(fence.Withdrawn) {
		return true
	}
	// A shard without a leader confirms nothing. A client that still sends here long after the revocation has not moved.
	return h.elapsed()-time.Duration(h.terms.began.Load()) > youngTermFor && h.isLeaderless(h.ShardOf(s.Client))
}

// authorize returns a term in which each of count senders is either confirmed or withdrawn. Only the first operation of a
// connection after a revocation waits for a commit.
func (h *Hub) authorize(ctx context.Context, count int, sender func(int) *fence.Sender) (uint64, error) {
	var changed <-chan struct{}
	for {
		term := h.terms.number.Load()
		waits := false
		for i := range count {
			if s := sender(i); !h.cleared(s, term) {
				waits = true
				h.confirm(s, term)
			}
		}
		if !waits {
			return term, nil
		}
		if changed != nil { // otherwise the response may have come before the channel existed
			select {
			case <-changed:
			case <-time.After(confirmLook):
			case <-ctx.Done():
				return 0, ctx.Err()
			}
		}
		changed = h.terms.nextConfirmation()
	}
}

func (h *Hub) authorizeOne(ctx context.Context, s *fence.Sender) (uint64, error) {
	return h.authorize(ctx, 1, func(int) *fence.Sender { return s })
}

func (ts *terms) nextConfirmation() <-chan struct{} {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.confirmed == nil {
		ts.confirmed = make(chan struct{})
	}
	return ts.confirmed
}

func (ts *terms) announceConfirmation() {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.confirmed != nil {
		close(ts.confirmed)
		ts.confirmed = nil
	}
}

// confirm asks the shard of a session whether a later connection has begun.
func (h *Hub) confirm(s *fence.Sender, term uint64) {
	ref := session.Ref{Client: s.Client, Epoch: s.Epoch.Load()}
	shard := h.ShardOf(s.Client)
	if h.isLeaderless(shard) { // it would hold up the operations of other connections
		s.Set(fence.Withdrawn)
		h.interrupt(ref)
		h.terms.announceConfirmation()
		return
	}
	if !s.Set(fence.Confirming) {
		return
	}
	done := func(a session.Answer, err error) {
		defer s.Clear(fence.Confirming)
		switch {
		case err != nil:
			return // the next look asks again
		case a.Status == session.StatusOK:
			s.Confirmed.Store(term)
		default:
			s.Set(fence.Withdrawn)
			h.client().Fence(ref)
		}
		h.terms.announceConfirmation()
	}
	if h.quiet.Load() { // sessions may be moving
		h.submitFor(s.Client, session.AppendConfirm(nil, ref), done)
	} else { // a resize waits for the operations that wait for this one
		h.submit(shard, session.AppendConfirm(nil, ref), done)
	}
}

// Guard calls serve with a context whose requests to shards are fenced for s, and again if the term was revoked meanwhile.
// The caller has begun an operation of s.
func (h *Hub) Guard(ctx context.Context, s *fence.Sender, serve func(context.Context) error) error {
	if mutate.On(mutate.UnfencedRequest) {
		return serve(ctx)
	}
	if err := h.awaitTakeover(ctx, s); err != nil {
		return err
	}
	for {
		term, err := h.authorizeOne(ctx, s)
		if err != nil {
			return err
		}
		if s.Has(fence.Withdrawn) {
			return fence.ErrWithdrawn
		}
		err = serve(fence.NewContext(ctx, h.stamp(term)))
		if !errors.Is(err, fence.ErrRevoked) {
			return err
		}
		h.learnRevoked(term)
	}
}
