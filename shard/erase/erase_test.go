package erase

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// fakes guards the state of fakeStore and fakeShard. The test holds it except while it sleeps.
var fakes sync.Mutex

func lock() (unlock func()) {
	fakes.Lock()
	return fakes.Unlock
}

func sleep(d time.Duration) {
	fakes.Unlock()
	defer fakes.Lock()
	time.Sleep(d)
	synctest.Wait()
}

// fakeStore follows when it can.
type fakeStore struct {
	followed uint64
	err      error
	took     time.Duration
	deleted  []string
	rounds   int
}

func (s *fakeStore) Followed(context.Context, telemetry.ShardID) (uint64, error) {
	defer lock()()
	return s.followed, nil
}

func (s *fakeStore) Delete(_ context.Context, _ telemetry.ShardID, list []telemetry.Deletion, upTo uint64) error {
	time.Sleep(s.took)
	defer lock()()
	s.rounds++
	if s.err != nil {
		return s.err
	}
	for _, d := range list {
		s.deleted = append(s.deleted, d.Device)
	}
	s.followed = upTo
	return nil
}

func (*fakeStore) DeleteRanges(context.Context, telemetry.ShardID, []telemetry.RangeDeletion) error {
	return nil
}

type fakeShard struct {
	list           []telemetry.Deletion
	stored, erased uint64
	follower       bool
}

func (s *fakeShard) LatestDeletion() uint64 {
	defer lock()()
	return s.list[len(s.list)-1].Index
}

func (s *fakeShard) Stored() uint64 {
	defer lock()()
	return s.stored
}

func (s *fakeShard) Writes() bool { return !s.follower }
func (s *fakeShard) Erased(upTo uint64) {
	defer lock()()
	s.erased = upTo
}

func (s *fakeShard) Deletions(behind uint64) []telemetry.Deletion {
	defer lock()()
	return slices.DeleteFunc(slices.Clone(s.list), func(d telemetry.Deletion) bool { return d.Index <= behind })
}

func (*fakeShard) FellBack() bool { return false }

func (*fakeShard) RangeDeletions(uint64, uint64) []telemetry.RangeDeletion { return nil }

func TestStoreFollowsOnceOlderRowsAreInItAndAgainAfterARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, shard := &fakeStore{took: time.Second}, &fakeShard{list: []telemetry.Deletion{{Device: "a", Index: 10}}, stored: 9}
		f := New(slog.New(slog.DiscardHandler), store, RestFiles, 0, func() map[telemetry.ShardID]Shard { return map[telemetry.ShardID]Shard{7: shard} })
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		defer lock()()
		go f.Run(ctx)
		sleep(time.Minute)
		if store.rounds > 0 {
			t.Fatal("rows are deleted before all of them are there")
		}
		shard.stored, store.err = 10, errors.New("the disk is full")
		sleep(5 * time.Second)
		if all := f.Troubles(); len(all) != 1 || f.State(7).Followed != 0 {
			t.Errorf("troubles are %q", all)
		}
		store.err = nil
		sleep(time.Minute)
		if !slices.Equal(store.deleted, []string{"a"}) || shard.erased != 10 || len(f.Troubles()) > 0 {
			t.Errorf("deleted are %v up to %d", store.deleted, shard.erased)
		}
		rounds := store.rounds
		for i := range uint64(100) { // they trickle in
			shard.list = append(shard.list, telemetry.Deletion{Device: "b", Index: 11 + i})
			shard.stored = 11 + i
			sleep(time.Second)
		}
		if n := store.rounds - rounds; n == 0 || n > 11 {
			t.Errorf("%d rounds of a second in 100 seconds", n)
		}
		sleep(time.Minute)
		store.deleted, store.followed = nil, 10 // from a backup
		sleep(2 * time.Minute)
		if len(store.deleted) != 100 {
			t.Errorf("after a restore %d devices are deleted again, want 100", len(store.deleted))
		}
	})
}

func TestDelayedDeletionsShareARoundAcrossRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 10 * time.Minute
		store, shard := &fakeStore{}, &fakeShard{}
		shards := func() map[telemetry.ShardID]Shard {
			return map[telemetry.ShardID]Shard{7: shard}
		}
		defer lock()()
		for minute := range uint64(25) {
			shard.list = append(shard.list, telemetry.Deletion{Device: "a", Index: minute + 1, At: time.Now().UnixMicro()})
			shard.stored = minute + 1
			ctx, cancel := context.WithCancel(t.Context())
			go New(slog.New(slog.DiscardHandler), store, RestFiles, delay, shards).Run(ctx)
			sleep(time.Minute + 2*time.Second)
			cancel()
			sleep(time.Second)
		}
		if store.rounds != 2 || len(store.deleted) != 20 {
			t.Errorf("%d rounds have deleted %d devices in 26 minutes, want 2 and 20", store.rounds, len(store.deleted))
		}
	})
}
