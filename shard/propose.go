package shard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/rpc"
)

// offer hands an entry to the log of this shard. Its reply is called exactly once,
// never on the caller's goroutine before offer returns, with the state
// machine's answer or with an error after which the entry's fate is unknown
// (except for rpc.NotLeaderError and rpc.ErrBusy: those are certain). It never blocks.
func (s *Shard) offer(p proposal) {
	if s.raft.State() != raft.Leader {
		go p.reply(nil, s.notLeader())
		return
	}
	if !s.collect(p) {
		s.enqueue(p)
	}
}

// enqueue never blocks.
func (s *Shard) enqueue(p proposal) {
	select {
	case s.proposals <- p:
		if s.ctx.Err() != nil { // closed meanwhile: nobody reads the queue any more
			go s.refuseRest()
		}
	default:
		go p.reply(nil, rpc.ErrBusy)
	}
}

func (s *Shard) notLeader() error {
	id := s.raft.Leader()
	if id == s.self {
		id = ""
	}
	return &rpc.NotLeaderError{Shard: s.id, Leader: id}
}

// propose feeds raft in the order of arrival.
func (s *Shard) propose(ctx context.Context) {
	for {
		select {
		case p := <-s.proposals:
			s.submit(p)
		case <-ctx.Done():
			close(s.waiting)
			s.refuseRest()
			return
		}
	}
}

// submit hands a proposal to Raft.
func (s *Shard) submit(p proposal) {
	if err := s.awaitMinimum(&p); err != nil { // Raft has not seen the proposal, so the caller may repeat it
		p.reply(nil, s.notLeader())
		return
	}
	s.screen(&p)
	if p.parts != nil {
		var err error
		if p.data, err = mergeParts(p.parts); err != nil {
			s.logger.Warn("cannot merge blocks, committing them separately", "err", err)
			for _, part := range p.parts {
				s.submit(part)
			}
			return
		}
	}
	s.metrics.entries.Inc()
	s.waiting <- inFlight{time.Now(), s.raft.Apply(p.data, 0), p.reply}
}

func (s *Shard) refuseRest() {
	for {
		select {
		case p := <-s.proposals:
			p.reply(nil, s.notLeader())
		default:
			return
		}
	}
}

// answer waits for the futures in order; raft resolves them in order.
func (s *Shard) answer(context.Context) {
	var baseline commitBaseline
	for w := range s.waiting {
		err := w.future.Error()
		s.raft.Took(err)
		switch {
		case err == nil:
			if s.merges != nil {
				now := time.Now()
				s.merges.observe(now, baseline.queued(now, now.Sub(w.began)))
			}
			w.reply(w.future.Response(), nil)
		case errors.Is(err, raft.ErrNotLeader):
			w.reply(nil, s.notLeader())
		default:
			w.reply(nil, fmt.Errorf("commit entry in shard %d: %w: %w", s.id, err, rpc.ErrUncertain))
		}
	}
}

// Leading is the term in which this replica leads and has applied everything before
// it; 0 when it does not.
func (s *Shard) Leading() uint64 { return s.readable.Load() }

// Call proposes data and waits for the answer.
func (s *Shard) Call(ctx context.Context, data []byte) (any, error) {
	type answer struct {
		v   any
		err error
	}
	ch := make(chan answer, 1)
	s.offer(proposal{data: data, reply: func(v any, err error) { ch <- answer{v, err} }})
	select {
	case a := <-ch:
		if err, ok := a.v.(error); ok && a.err == nil {
			return nil, err
		}
		return a.v, a.err
	case <-ctx.Done():
		return nil, fmt.Errorf("propose to shard %d: %w", s.id, ctx.Err())
	}
}

// request proposes a request to a component for this leader itself.
func (s *Shard) request(ctx context.Context, request []byte) error {
	entry, err := s.stamp(request)
	if err == nil {
		_, err = s.Call(ctx, entry)
	}
	return err
}

// requestBits mark the first byte of a request, whose other bits are its component.
const requestBits = 0xC0

// stamp makes an entry of a request, if every node understands it.
func (s *Shard) stamp(request []byte) ([]byte, error) {
	if need := device.RequestLevel(request); need > 0 && (s.feature == nil || s.feature() < need) {
		return nil, fmt.Errorf("request of feature level %d: %w", need, rpc.ErrVersion)
	}
	if s.awaitsHold(device.Kind(request[0] &^ requestBits)) {
		return nil, s.notLeader()
	}
	return device.Stamp(request, s.clock.Micros(time.Now())), nil
}
