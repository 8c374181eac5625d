package erase

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/sluice-iot/sluice/telemetry"
)

type blockedAt uint64

func (blockedAt) Error() string       { return "a foreign key is in the way" }
func (b blockedAt) BlockedAt() uint64 { return uint64(b) }

type rangeStore struct {
	fakeStore
	refusal error
}

func (s *rangeStore) DeleteRanges(context.Context, telemetry.ShardID, []telemetry.RangeDeletion) error {
	defer lock()()
	return s.refusal
}

type rangeShard struct{ fakeShard }

func (*rangeShard) RangeDeletions(uint64, uint64) []telemetry.RangeDeletion {
	return []telemetry.RangeDeletion{{Device: "ranged", Index: 5}}
}

func TestBlockedRangeHoldsUpNoDevice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &rangeStore{refusal: blockedAt(5)}
		shard := &rangeShard{fakeShard{list: []telemetry.Deletion{{Device: "a", Index: 10}}, stored: 11}}
		f := New(slog.New(slog.DiscardHandler), store, RestDatabase, 0, func() map[telemetry.ShardID]Shard { return map[telemetry.ShardID]Shard{7: shard} })
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		defer lock()()
		go f.Run(ctx)
		sleep(blockedRetry / 2)
		if !slices.Equal(store.deleted, []string{"a"}) || store.followed != 4 || len(f.Troubles()) != 1 {
			t.Fatalf("deleted %v up to %d with troubles %q, want a once, up to 4, and one", store.deleted, store.followed, f.Troubles())
		}
		shard.list = append(shard.list, telemetry.Deletion{Device: "b", Index: 11})
		sleep(2 * lookEvery)
		if !slices.Contains(store.deleted, "b") {
			t.Errorf("a new deletion waits for the retry: deleted %v", store.deleted)
		}
		store.refusal = nil
		sleep(2 * blockedRetry)
		if shard.erased != 11 || len(f.Troubles()) > 0 {
			t.Errorf("erased up to %d with troubles %q, want 11 and none", shard.erased, f.Troubles())
		}
	})
}
