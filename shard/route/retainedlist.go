package route

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// Bounds of the bytes that the shards are asked for at a time, over all of them and for each.
const (
	listedBytesMax = 4 << 20
	listedBytesMin = 8 << 10
)

// RetainedMessage is one in a list. Of its payload, only the beginning is kept.
type RetainedMessage struct {
	*session.Message
	Size int // of the whole payload
}

// ListRetained lists messages that are retained under a filter in the order of their topics: at most limit
// behind a topic, and head bytes of each payload. What a shard answers beyond what can be
// put in order is asked for again, so that memory does not grow with what is retained.
func (r *Router) ListRetained(ctx context.Context, filter, after string, limit, head int) (out []RetainedMessage, err error) {
	n := r.dir.Shards()
	shards := make([]telemetry.ShardID, n)
	for i := range shards {
		shards[i] = telemetry.ShardID(i)
	}
	if home := session.HomeOf(filter); home != "" && n > 0 {
		shards = []telemetry.ShardID{telemetry.ShardOf(home, n)}
	}
	for more := len(shards) > 0; more && len(out) < limit; {
		var found []RetainedMessage
		if found, after, more, err = r.retainedBehind(ctx, shards, filter, after, head); err != nil {
			return nil, err
		}
		out = append(out, found...)
	}
	return out[:min(limit, len(out))], nil
}

// retainedBehind lists the messages up to a topic, behind which there may be more.
func (r *Router) retainedBehind(ctx context.Context, shards []telemetry.ShardID, filter, after string, head int) (out []RetainedMessage, until string, more bool, err error) {
	page := session.Page{Filter: filter, After: after, Bytes: max(listedBytesMax/len(shards), listedBytesMin), Always: true}
	parts := make([][]RetainedMessage, len(shards))
	ends := make([]string, len(shards)) // where the answers of shards end that have more
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(retainedAsks)
	for i, id := range shards {
		g.Go(func() error {
			f, err := r.retainedOf(ctx, id, page)
			for _, m := range f.Messages {
				x := RetainedMessage{m, len(m.Payload)}
				if len(m.Payload) > head {
					m.Payload = slices.Clone(m.Payload[:head])
				}
				parts[i] = append(parts[i], x)
			}
			if f.More && len(f.Messages) > 0 {
				ends[i] = f.Messages[len(f.Messages)-1].Topic
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, "", false, err
	}
	for _, end := range ends {
		if end != "" && (!more || session.CompareTopics(end, until) < 0) {
			until, more = end, true
		}
	}
	for _, part := range parts {
		for _, x := range part {
			if !more || session.CompareTopics(x.Topic, until) <= 0 {
				out = append(out, x)
			}
		}
	}
	slices.SortFunc(out, func(a, b RetainedMessage) int { return session.CompareTopics(a.Topic, b.Topic) })
	return out, until, more, nil
}
