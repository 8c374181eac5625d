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
// called once, as by Shard.Propose, with the response of the component.
func (h *Host) Propose(id telemetry.ShardID, request []byte, done func(response []byte, err error)) {
	s, ok := h.Shard(id)
	if !ok {
		go done(nil, &rpc.NotLeaderError{Shard: id})
		return
	}
	if why := s.filesAhead(); why != "" {
		go done(nil, fmt.Errorf("%s: %w", why, rpc.ErrBusy))
		return
	}
	request, inRound := cutRoundRequest(request)
	if device.IsRequest(request) {
		var err error
		if request, err = s.stamp(request); err != nil {
			go done(nil, err)
			return
		}
	}
	reply := func(v any, err error) { done(responseOf(v, err)) }
	if inRound {
		s.proposeInRound(request, reply)
		return
	}
	s.Propose(request, reply)
}

func responseOf(v any, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	switch v := v.(type) {
	case []byte:
		return v, nil
	case readings.Result:
		return v.Response(), nil
	case error:
		if errors.Is(v, machine.ErrSealed) {
			return nil, fmt.Errorf("%w: %w", v, rpc.ErrBusy)
		}
		return nil, v
	}
	return nil, fmt.Errorf("unexpected state machine response %T", v)
}

// Accept takes what another node proposes and replies with the encoded response. It never blocks.
func (h *Host) Accept(group uint32, request []byte, reply func([]byte)) {
	h.Propose(rpc.ShardOfGroup(group), request, func(body []byte, err error) {
		reply(rpc.AppendResponse(nil, body, err))
	})
}
