// Package catchup waits until the shards have a change of the cluster's settings.
package catchup

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// interval is far below the tick in which a leader copies settings.
const interval = 20 * time.Millisecond

// Progress is the result of asking the shards once.
type Progress[Shard any] struct {
	Behind []Shard
	// Err is set if not all shards could be asked.
	Err error
	// Final ends the wait, because no further progress is expected.
	Final bool
}

// Await calls ask until no shard is behind, or until the timeout. It returns the latest known shards that are behind, and the
// error of the last attempt. The caller decides whether either is a failure.
func Await[Shard any](ctx context.Context, timeout time.Duration, ask func(context.Context) Progress[Shard]) (behind []Shard, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		progress := ask(ctx)
		if progress.Err == nil {
			behind = progress.Behind
		}
		done := progress.Final || progress.Err == nil && len(behind) == 0
		if done || !retry.Wait(ctx, interval) {
			return behind, progress.Err
		}
	}
}
