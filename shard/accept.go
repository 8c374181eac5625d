package shard

import (
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// The router of this node proposes by Propose. What routers of other nodes propose arrives by Accept.

// Leader is the leader that the replica of a shard here knows, which may be this node; ""
// if it knows none. here is false if there is no replica.
func (h *Host) Leader(id telemetry.ShardID) (peer string, here bool) {
	s, ok := h.Shard(id)
	if !ok {
		return "", false
	}
	return s.raft.Leader(), true
}

// Votes reports whether there is a replica of a shard here that votes.
func (h *Host) Votes(id telemetry.ShardID) bool {
	s, ok := h.Shard(id)
	return ok && s.raft.Votes()
}

// Propose hands a request, or a block of telemetry, to the replica of a shard here. It never blocks, and done is
// called once, as by Shard.offer, with the response of the component.
func (h *Host) Propose(id telemetry.ShardID, p rpc.Proposal, done func(rpc.Answer, error)) {
	s, ok := h.Shard(id)
	if !ok {
		go done(rpc.Answer{}, &rpc.NotLeaderError{Shard: id})
		return
	}
	if why := s.filesAhead(); why != "" {
		go done(rpc.Answer{}, fmt.Errorf("%s: %w", why, rpc.ErrBusy))
		return
	}
	offered := proposal{data: p.Data, round: p.InRound, reply: func(v any, err error) { done(answerOf(v, err)) }}
	if device.IsRequest(p.Data) {
		var err error
		if offered.data, err = s.stamp(p.Data); err != nil {
			go done(rpc.Answer{}, err)
			return
		}
	}
	s.offer(offered)
}

func answerOf(v any, err error) (rpc.Answer, error) {
	if err != nil {
		return rpc.Answer{}, err
	}
	switch v := v.(type) {
	case []byte:
		return rpc.EncodedAnswer(v), nil
	case readings.Result:
		return rpc.BlockAnswer(v), nil
	case error:
		if errors.Is(v, machine.ErrSealed) {
			return rpc.Answer{}, fmt.Errorf("%w: %w", v, rpc.ErrBusy)
		}
		return rpc.Answer{}, v
	}
	return rpc.Answer{}, fmt.Errorf("unexpected state machine response %T", v)
}

// Accept takes what another node proposes and replies with the encoded response. It never blocks.
func (h *Host) Accept(group uint32, request []byte, reply func([]byte)) {
	h.Propose(rpc.ShardOfGroup(group), rpc.DecodeProposal(request), func(answer rpc.Answer, err error) {
		reply(rpc.AppendResponse(nil, answer.Bytes(), err))
	})
}
