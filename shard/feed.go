package shard

import (
	"context"

	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/tail"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// feedReplica implements tail.Replica.
type feedReplica struct{ s *Shard }

func (r feedReplica) Request(ctx context.Context, request []byte) error {
	return r.s.request(ctx, request)
}

func (r feedReplica) Hurry(upTo uint64) { r.s.flush.Hurry(upTo) }

func (r feedReplica) HoldsRows() bool { return r.s.flush.BatchWindow() > 0 }

func (r feedReplica) Readings(ctx context.Context, q store.Query) ([]store.Point, error) {
	return r.s.rows.Readings(ctx, q)
}

func (s *Shard) openFeed(stores Stores, cache *tail.Cache) {
	var rows tail.Store = stores.Local
	if stores.Shared != nil {
		rows = stores.Shared
	}
	s.feed = tail.New(s.id, s.machine, rows, stores.Shared, feedReplica{s}, cache)
}

// respondFeed responds to rpc.Feed.
func (s *Shard) respondFeed(ctx context.Context, body []byte) ([]byte, error) {
	q, err := tail.ReadRequest(body)
	if err != nil {
		return nil, err
	}
	if s.Leading() == 0 {
		return nil, s.notLeader()
	}
	respond := func() (tail.Response, error) { return s.feed.Respond(ctx, q) }
	if q.Peek {
		// Committed records are valid on any replica, but a deposed leader cannot judge a position.
		if a, err := respond(); err == nil && a.Problem == 0 {
			return a.Append(nil), nil
		}
	}
	a, err := read(ctx, s, respond)
	return a.Append(nil), err
}

// Machine returns the state of the local replica of a shard, or nil. Callers only read it.
func (h *Host) Machine(id telemetry.ShardID) *machine.Machine {
	if s, ok := h.Shard(id); ok {
		return s.machine
	}
	return nil
}
