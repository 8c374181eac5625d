package route

import (
	"cmp"
	"context"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// Fetch asks the leader for what is queued for a session from a number on.
func (r *Router) Fetch(ctx context.Context, id telemetry.ShardID, ref session.Ref, from uint64) (items []session.Item, last uint64, err error) {
	b, err := r.Peek(ctx, id, session.Kind, session.Fetch(ref, from))
	if err != nil {
		return nil, 0, err
	}
	return session.ReadFetched(b)
}

// Settled waits until all nodes know what the durable sessions of a shard have
// subscribed to by now.
func (r *Router) Settled(ctx context.Context, id telemetry.ShardID) error {
	_, err := r.ask(ctx, id, 0, []byte{rpc.Settled})
	return err
}

// Wanted reports whether a durable session of a shard has subscribed to a topic.
func (r *Router) Wanted(ctx context.Context, id telemetry.ShardID, topic string) (bool, error) {
	b, err := r.Peek(ctx, id, session.Kind, session.Wanted(topic))
	if err != nil {
		return false, err
	}
	in := wire.NewReader(b)
	return in.Bool(), in.Err()
}

// WillSent waits until the will of a client that is due has been sent.
func (r *Router) WillSent(ctx context.Context, id telemetry.ShardID, client string) error {
	_, err := r.ask(ctx, id, 0, append([]byte{rpc.WillSent}, client...))
	return err
}

// Clients lists sessions of all shards in the order of their client ids.
func (r *Router) Clients(ctx context.Context, q *session.Selection) ([]session.Info, error) {
	var some []telemetry.ShardID
	for _, id := range q.IDs {
		home, err := r.shardOf(id)
		if err != nil {
			return nil, err
		}
		some = append(some, home)
	}
	out, err := listAll(ctx, r, session.Kind, session.Select(q), func(a, b session.Info) int { return cmp.Compare(a.Client, b.Client) }, some...)
	if q.Limit > 0 && len(out) > q.Limit {
		out = out[:q.Limit]
	}
	return out, err
}
