package pubsub

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device/session"
)

const (
	// clockSampleMax is the longest round trip whose response gives a reading of the shard's clock.
	clockSampleMax = 200 * time.Millisecond
	// clockSampleAge ends a reading before the drift of two clocks matters.
	clockSampleAge = 10 * time.Minute
	// clockRequestGap limits the empty batches that only read a shard's clock, because an overloaded shard gives no reading.
	clockRequestGap = time.Minute
)

// clockSample is a reading of a shard's clock. It lets the shard tell how long a CONNECT has been on its way.
type clockSample struct {
	micros int64
	at     time.Time
}

// estimate returns the present time of the shard, or 0.
func (c clockSample) estimate() int64 {
	if age := time.Since(c.at); c.micros > 0 && age < clockSampleAge {
		return c.micros + age.Microseconds()
	}
	return 0
}

// send takes one batch to the leader until it is applied; false when the hub stops first. A batch of a revoked term is
// sent again in the next term, without the messages of replaced connections.
func (s *stream) send(batch []operation, inRound bool) bool {
	hub := s.lane.hub
	s.readClock(batch)
	for {
		term, err := hub.authorize(hub.ctx, len(batch), func(i int) *fence.Sender { return batch[i].from })
		if err != nil {
			return false
		}
		s.seq++
		answers, err := s.commit(batch, term, inRound)
		if hub.ctx.Err() != nil && err != nil {
			return false
		}
		if !errors.Is(err, fence.ErrRevoked) {
			conclude(batch, answers, err)
			return true
		}
		hub.learnRevoked(term)
	}
}

// readClock precedes a batch with a CONNECT by an empty one, if the stream has no reading of the shard's clock.
func (s *stream) readClock(batch []operation) {
	hub := s.lane.hub
	if s.clock.estimate() != 0 || time.Since(s.clockRequested) < clockRequestGap {
		return
	}
	if slices.ContainsFunc(batch, func(op operation) bool { return op.now != nil }) {
		s.clockRequested = time.Now()
		s.seq++
		_, _ = s.commit(nil, hub.terms.number.Load(), false) // without a reading, only the time in transit is unknown
	}
}

// commit sends a batch under one number until its outcome is known.
func (s *stream) commit(batch []operation, term uint64, inRound bool) ([]session.Answer, error) {
	hub := s.lane.hub
	first := time.Now()
	for pause := laneRetryMin; hub.ctx.Err() == nil; pause = retry.Next(pause, laneRetryMin, laneRetryMax) {
		response, err := s.attempt(func() []byte { return s.render(batch, term) }, inRound)
		if err != nil {
			hub.log.Debug("session operations not committed yet", "shard", s.lane.shard, "err", err)
			retry.Wait(hub.ctx, pause)
			continue
		}
		answers, err := session.DecodeAnswers(response)
		if err == nil && len(answers) > 0 {
			err = answers[0].Status.Err()
			if time.Since(first) <= clockSampleMax {
				s.clock = clockSample{wire.NewReader(answers[0].Body).Int(), time.Now()}
			}
			answers = answers[1:]
		}
		if err == nil && len(answers) != len(batch) {
			err = errors.New("the shard no longer tracks the batch")
		}
		return answers, err
	}
	return nil, errClosed
}

// attempt sends a batch to the leader, and through a peer if only that hears the leader.
func (s *stream) attempt(render func() []byte, inRound bool) ([]byte, error) {
	hub, shard := s.lane.hub, s.lane.shard
	if via := hub.relayToShard(shard); via != "" {
		return s.relay(via, render())
	}
	submit := hub.shards.Submit
	if inRound {
		submit = hub.cfg.Rounds.Submit
	}
	direct := make(chan attempt, 1)
	submit(shard, render(), func(response []byte, err error) { direct <- attempt{response, err} })
	look := time.NewTicker(relayLook)
	defer look.Stop()
	for {
		select {
		case a := <-direct:
			return a.response, a.err
		case <-hub.ctx.Done():
			return nil, errClosed
		case <-look.C:
			if via := hub.relayToShard(shard); via != "" {
				return s.relay(via, render())
			}
		}
	}
}

func (s *stream) relay(via string, body []byte) ([]byte, error) {
	hub := s.lane.hub
	ctx, cancel := context.WithTimeout(hub.ctx, relayTimeout)
	defer cancel()
	return hub.callThrough(ctx, via, shardSource(s.lane.shard), frameBatch, body)
}

// render encodes a batch as it is to be sent now. A dropped operation keeps its place, because an earlier attempt under the
// same number may have been applied.
func (s *stream) render(batch []operation, term uint64) []byte {
	hub := s.lane.hub
	hub.noticeStall()
	bodies := make([][]byte, 1, 1+len(batch))
	size := len(s.origin) + 8*framingBytes
	fenced := false
	for i := range batch {
		op := &batch[i]
		body := op.body
		switch {
		case op.dropped || op.from.Has(fence.Withdrawn) && (op.following == nil || op.following.cancel()):
			op.dropped = true
			body = session.AppendTick(nil)
		case op.now != nil:
			body = op.now()
		}
		fenced = fenced || op.from != nil
		bodies = append(bodies, body)
		size += len(body) + binary.MaxVarintLen16
	}
	head := session.Head{Stamp: hub.stamp(term), Fenced: fenced, Sent: s.clock.estimate()}
	bodies[0] = head.Append(make([]byte, 0, 4*framingBytes))
	return session.AppendBatch(make([]byte, 0, size), s.origin, hub.cfg.Epoch, s.seq, bodies)
}

func conclude(batch []operation, answers []session.Answer, err error) {
	for i, op := range batch {
		switch {
		case op.done == nil:
		case err != nil:
			op.done(session.Answer{}, err)
		case op.dropped:
			op.done(session.Answer{}, fence.ErrWithdrawn)
		default:
			op.done(answers[i], nil)
		}
	}
}
