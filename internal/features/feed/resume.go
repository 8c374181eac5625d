package feed

import (
	"context"
	"errors"

	"github.com/sluice-iot/sluice/shard/device/feed"
	"github.com/sluice-iot/sluice/shard/tail"
	"github.com/sluice-iot/sluice/telemetry"
)

// Rewind is Seek to the earliest record for one shard.
func (s *Service) Rewind(ctx context.Context, consumer string, id telemetry.ShardID) error {
	c, err := s.begin(consumer)
	if err != nil {
		return err
	}
	_, err = s.ask(ctx, c, id, tail.Request{Op: tail.OpSeek, Consumer: consumer, Earliest: true})
	return err
}

// Resume returns a valid cursor for a reader that keeps the position of a shard in another system, and skips no record that
// follows the saved cursor. If the consumer was repositioned, it is the earlier of both positions. If the saved cursor is empty or
// forked, it is the committed position.
func (s *Service) Resume(ctx context.Context, consumer string, id telemetry.ShardID, saved Cursor) (_ Cursor, forked bool, _ error) {
	c, err := s.begin(consumer)
	if err != nil {
		return Cursor{}, false, err
	}
	locate := tail.Request{Op: tail.OpLocate, Consumer: consumer, Position: saved.positions[id]}
	a, err := s.ask(ctx, c, id, locate)
	stale := errors.Is(err, ErrStale)
	if forked = errors.Is(err, ErrForked); stale || forked {
		locate.Position = feed.Position{}
		a, err = s.ask(ctx, c, id, locate)
	}
	at := a.Position
	if earlier := saved.positions[id]; stale && earlier.Before(at) {
		earlier.Epoch = at.Epoch
		at = earlier
	}
	return Cursor{positions: map[telemetry.ShardID]feed.Position{id: at}}, forked, err
}
