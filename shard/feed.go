package shard

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/shard/tail"
	"github.com/sluice-iot/sluice/store"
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

// openFeed leaves s.feed nil if the store cannot serve one.
func (s *Shard) openFeed(stores Stores, cache *tail.Cache) {
	rows, ok := stores.Local.(tail.Store)
	if !ok {
		rows, ok = stores.Shared.(tail.Store)
	}
	if ok {
		s.feed = tail.New(s.id, s.machine, rows, feedReplica{s}, cache)
		s.feed.Windowed = feedReplica{s}
	}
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
	if s.feed == nil {
		return nil, fmt.Errorf("this node has not opened its store: %w", store.ErrUnavailable)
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
