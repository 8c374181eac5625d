package feed

import (
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/feed"
	"github.com/sluice-iot/sluice/shard/tail"
	"github.com/sluice-iot/sluice/telemetry"
)

// Reasons why a position cannot be used. Other errors of a Service are device.ErrNotFound for an unknown consumer,
// device.ErrInvalid, or temporary.
var (
	// ErrDropped persists until Service.AcceptLoss or Service.Seek.
	ErrDropped = errors.New("unread records are no longer stored")
	// ErrForked and ErrStale concern a Cursor only. The committed position remains valid.
	ErrForked = errors.New("the cursor is from a history that a restore, rollback or recovery has discarded, or from another cluster")
	ErrStale  = feed.ErrEpoch
)

func problemError(p tail.Problem, consumer string, id telemetry.ShardID) error {
	const restart = "read without a cursor to continue from the committed position"
	switch p {
	case tail.Dropped:
		return fmt.Errorf("consumer %q, shard %d: %w: skip them with `sluice feed accept-loss %s`", consumer, id, ErrDropped, consumer)
	case tail.Forked:
		return fmt.Errorf("consumer %q, shard %d: %w: %s", consumer, id, ErrForked, restart)
	case tail.Stale:
		return fmt.Errorf("consumer %q, shard %d: %w: %s", consumer, id, ErrStale, restart)
	}
	return fmt.Errorf("consumer %q, shard %d: unknown problem %d", consumer, id, p)
}

// notFoundError is a device.ErrNotFound.
type notFoundError struct{ consumer, where string }

func (e notFoundError) Error() string {
	return fmt.Sprintf("consumer %q does not exist%s: create it with `sluice feed create %s`", e.consumer, e.where, e.consumer)
}

func (notFoundError) Unwrap() error { return device.ErrNotFound }
