package shard

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/membership"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// Respond responds to a request of another node (or of this one). It may wait for
// the store and for a quorum, so it runs on a goroutine of its own.
func (h *Host) Respond(ctx context.Context, group uint32, request []byte) []byte {
	request, viewer := rpc.ReadLimit(request)
	if membership.Viewer(ctx) != nil { // the shard's own requests to earlier shards have no limit, because it applies the periods
		ctx = membership.WithViewer(ctx, nil)
	}
	if len(request) == 0 {
		return rpc.AppendResponse(nil, nil, errors.New("empty request"))
	}
	if out, ok := h.RespondAtOnce(group, request); ok {
		return out
	}
	h.metrics.applied.reads.Add(1)
	out, err := h.respond(ctx, group, request[0], request[1:], viewer)
	return rpc.AppendResponse(nil, out, err)
}

func (h *Host) respond(ctx context.Context, group uint32, method byte, body []byte, viewer []string) ([]byte, error) {
	switch method {
	case rpc.Status, rpc.Digests:
		var out []rpc.ReplicaStatus
		for _, s := range h.all() {
			out = append(out, h.status(s.Shard, method == rpc.Digests))
		}
		if unreached := h.deps.Stores.Unreached; unreached != nil && len(out) > 0 {
			out[0].Unreached = unreached()
		}
		return json.Marshal(out)
	case rpc.Member:
		return json.Marshal(h.member(rpc.ShardOfGroup(group), len(body) > 0 && body[0] == 1))
	case rpc.Diverged:
		return nil, h.stopDiverged(rpc.ShardOfGroup(group), uint32(wire.NewReader(body).Uint()))
	case rpc.QueryAll:
		return h.queryAll(body, viewer)
	case rpc.Locate:
		return h.locate(body)
	case rpc.OpenStream, rpc.PollStream, rpc.CancelStream:
		return h.respondStream(ctx, rpc.ShardOfGroup(group), method, body, viewer)
	case rpc.Series, rpc.Samples:
		return h.respondPromQL(ctx, rpc.ShardOfGroup(group), method, body, viewer)
	}
	s, ok := h.Shard(rpc.ShardOfGroup(group))
	if !ok {
		return nil, &rpc.NotLeaderError{Shard: rpc.ShardOfGroup(group)}
	}
	if method == rpc.Rebuild {
		if err := s.Verify(); err != nil {
			return nil, err
		}
		r := wire.NewReader(body)
		below, peer := r.Uint(), r.String()
		if r.Err() == nil {
			h.hearGone(s.id, peer, uint32(below))
		}
		return nil, r.Err()
	}
	return s.respond(ctx, method, body, viewer)
}

func (s *Shard) respond(ctx context.Context, method byte, body []byte, viewer []string) ([]byte, error) {
	switch method {
	case rpc.Query, rpc.Peek:
		if len(body) == 0 {
			return nil, errors.New("request specifies no component")
		}
		if method == rpc.Query {
			if err := s.Verify(); err != nil {
				return nil, err
			}
		} else if s.raft.State() != raft.Leader {
			return nil, s.notLeader()
		}
		if s.awaitsHold(device.Kind(body[0])) {
			return nil, s.notLeader()
		}
		return s.query(device.Kind(body[0]), body[1:], viewer)
	case rpc.Readings:
		q, err := rpc.DecodeQuery(body)
		if err != nil {
			return nil, err
		}
		periods, err := s.periods(q.Device, viewer)
		if err != nil {
			return nil, err
		}
		points, err := membership.Readings(ctx, q, periods, s.Readings)
		return rpc.AppendPoints(nil, points), err
	case rpc.Buckets:
		q, err := rpc.DecodeAggregate(body)
		if err != nil {
			return nil, err
		}
		periods, err := s.periods(q.Device, viewer)
		if q.From = max(q.From, periods.Current()); err != nil || periods != nil && q.From >= q.To { // forecasts need only the current period
			return rpc.AppendBuckets(nil, nil), err
		}
		buckets, err := s.Buckets(ctx, q)
		return rpc.AppendBuckets(nil, buckets), err
	case rpc.Reached:
		r := wire.NewReader(body)
		index := r.Uint()
		if r.Err() != nil {
			return nil, r.Err()
		}
		if err := s.Verify(); err != nil {
			return nil, err
		}
		last := s.machine.Progress().Applied
		return wire.AppendBool(wire.AppendUint(nil, last), last >= index), nil
	case rpc.Applied:
		if s.readable.Load() == 0 {
			return nil, s.notLeader()
		}
		return wire.AppendUint(nil, s.machine.Progress().Applied), nil
	case rpc.Accept:
		if err := s.Verify(); err != nil {
			return nil, err
		}
		return nil, s.acceptLoss(ctx)
	case rpc.Feed:
		return s.respondFeed(ctx, body)
	case rpc.Flushed:
		return s.flushedWatermarks()
	case rpc.Settled:
		if s.raft.State() != raft.Leader {
			return nil, s.notLeader()
		}
		return nil, s.sessions.Settled(ctx, s.id)
	case rpc.Flush:
		return nil, s.flushNow(ctx)
	case rpc.Announced:
		return nil, s.awaitAnnounced(ctx, wire.NewReader(body).Uint())
	case rpc.WillSent:
		return nil, s.sendWill(ctx, string(body))
	}
	return nil, fmt.Errorf("method %q: %w", method, rpc.ErrVersion)
}

// periods returns the periods of a device in some groups, including the changes that were acknowledged before the call.
func (s *Shard) periods(id string, viewer []string) (membership.Periods, error) {
	if viewer == nil {
		return nil, nil
	}
	err := s.Verify()
	return s.machine.For(viewer).Periods(id), err
}

// query asks a component of this replica.
func (s *Shard) query(kind device.Kind, request []byte, viewer []string) ([]byte, error) {
	out, err := s.machine.For(viewer).Query(kind, request)
	if errors.As(err, new(*machine.KindError)) {
		return nil, fmt.Errorf("%w: %w", err, rpc.ErrVersion)
	}
	return out, err
}

// Replica asks a component of the replica here, whether it leads or not; device.ErrNotFound if there is none.
func (h *Host) Replica(id telemetry.ShardID, kind device.Kind, request []byte) ([]byte, error) {
	s, ok := h.Shard(id)
	if !ok {
		return nil, fmt.Errorf("replica of shard %d: %w", id, device.ErrNotFound)
	}
	return s.query(kind, request, nil)
}

// queryAll asks a component of every shard that this node provably leads.
func (h *Host) queryAll(body []byte, viewer []string) ([]byte, error) {
	if len(body) == 0 {
		return nil, errors.New("request specifies no component")
	}
	var b []byte
	for _, s := range h.led() {
		out, err := s.query(device.Kind(body[0]), body[1:], viewer)
		if err != nil {
			return nil, err
		}
		b = wire.AppendString(wire.AppendUint(b, uint64(s.id)), out)
	}
	return b, nil
}

// led returns the shards this node leads by its quorum's word.
func (h *Host) led() []*Shard {
	all := h.all()
	ok := make([]bool, len(all))
	var wg sync.WaitGroup
	for i, s := range all {
		if s.raft.State() == raft.Leader {
			wg.Go(func() { ok[i] = s.Verify() == nil })
		}
	}
	wg.Wait()
	var out []*Shard
	for i, s := range all {
		if ok[i] {
			out = append(out, s.Shard)
		}
	}
	return out
}
