package coordinator

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/internal/lib/catchup"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/telemetry"
)

// AwaitedCopy is a copy of settings in the shards, with the function that waits for it after each change.
type AwaitedCopy struct {
	*shard.Copy
	Await func(*Coordinator, context.Context, *shard.CopyCheck) error
}

// awaitShards returns when all shards give the answer of a check, so that a change applies to the caller's next message and
// query. After the timeout, it returns the shards that are behind, and the error of one that is unavailable.
func (b *Coordinator) awaitShards(ctx context.Context, check *shard.CopyCheck, timeout time.Duration) ([]telemetry.ShardID, error) {
	state := b.Meta.State()
	if state.Shards == 0 {
		return nil, nil
	}
	want := check.Answer(state)
	return catchup.Await(ctx, timeout, func(ctx context.Context) catchup.Progress[telemetry.ShardID] {
		answers, err := b.Shards.QueryAll(ctx, check.Component, check.Query)
		if latest := b.Meta.State(); latest != state { // another change may have followed
			state = latest
			want = check.Answer(state)
		}
		maps.DeleteFunc(answers, func(_ telemetry.ShardID, answer []byte) bool { return bytes.Equal(answer, want) })
		return catchup.Progress[telemetry.ShardID]{Behind: slices.Sorted(maps.Keys(answers)), Err: err}
	})
}

func errShardsBehind(cause error) error {
	return &apitype.UnavailableError{Reason: "the change is committed, but some shards have not applied it yet", Err: cause}
}

// AwaitAvailableShards does not fail for an unavailable shard: it serves nothing, and its next leader fetches the settings.
func (b *Coordinator) AwaitAvailableShards(ctx context.Context, check *shard.CopyCheck) error {
	if behind, _ := b.awaitShards(ctx, check, inForceMax); len(behind) > 0 {
		return errShardsBehind(nil)
	}
	return nil
}

// AwaitAllShards also fails for an unavailable shard.
func (b *Coordinator) AwaitAllShards(ctx context.Context, check *shard.CopyCheck) error {
	if behind, err := b.awaitShards(ctx, check, CopyTimeout); len(behind) > 0 || err != nil {
		return errShardsBehind(err)
	}
	return nil
}

// AwaitShardsIfPossible never fails. It serves copies that only improve a warning.
func (b *Coordinator) AwaitShardsIfPossible(ctx context.Context, check *shard.CopyCheck) error {
	_, _ = b.awaitShards(ctx, check, inForceMax) // the next leader of a shard fetches the settings
	return nil
}

// CopyTimeout is how long a change waits for the shards, whose leaders check four times a second.
const CopyTimeout = 20 * time.Second
