package erase

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/tick"
	"github.com/sluice-iot/sluice/telemetry"
)

// Store has rows of devices.
type Store interface {
	// Followed is up to which entry of a shard's log the rows of deleted devices have left the store.
	Followed(context.Context, telemetry.ShardID) (upTo uint64, err error)
	// Delete removes the rows of devices and remembers that everything up to an entry is followed. It may be repeated.
	Delete(ctx context.Context, shard telemetry.ShardID, list []telemetry.Deletion, upTo uint64) error
	// DeleteRanges removes the rows that the deletions cover. It may be repeated. The following Delete records the progress.
	DeleteRanges(ctx context.Context, shard telemetry.ShardID, list []telemetry.RangeDeletion) error
}

// Shard is a replica of this node.
type Shard interface {
	// Deletions lists those behind an entry, and Latest is the last one of all, 0 without any.
	Deletions(behind uint64) []telemetry.Deletion
	LatestDeletion() uint64
	// Stored is up to which entry the store has everything.
	Stored() uint64
	// Writes reports whether this replica is the one that changes its store: always with files, the leader with a database.
	Writes() bool
	// Erased tells how far the store has followed.
	Erased(upTo uint64)
	// RangeDeletions lists those with from < Index <= to.
	RangeDeletions(from, to uint64) []telemetry.RangeDeletion
	// FellBack reports whether that has happened since the last call.
	FellBack() bool
}

// Blocked is an error of a store that has applied all deletions but the ones that it refuses.
type Blocked interface {
	error
	// BlockedAt returns the index of the first refused deletion.
	BlockedAt() uint64
}

// State is how far the store of one shard has come.
type State struct {
	Followed uint64
	Trouble  string // why it does not go on, "" for nothing
}

// Follower does the work for all shards of a node.
type Follower struct {
	logger *slog.Logger
	store  Store
	rest   time.Duration
	delay  time.Duration
	shards func() map[telemetry.ShardID]Shard

	mu     sync.Mutex
	states map[telemetry.ShardID]State
	asked  map[telemetry.ShardID]time.Time // when the store said how far it is; of Run

	blocked map[telemetry.ShardID]blockedRound // of Run
	waiting map[telemetry.ShardID]waitingRound // of Run
}

// waitingRound has the time of the oldest deletion after an entry, so that the deletions are not listed every second.
type waitingRound struct {
	followed uint64
	since    time.Time
}

// blockedRound postpones the next round until another deletion comes, because each repeats all deletions after the blocked one.
type blockedRound struct {
	latest uint64
	retry  time.Time
}

const (
	lookEvery = time.Second
	// askEvery is how often a store is asked again how far it is: a database may be restored at any time.
	askEvery = 30 * time.Second
	// A blocked round is repeated after blockedRetry, or after restBlocked times its duration if that is longer.
	blockedRetry = 10 * time.Second
	restBlocked  = 20
)

// Pauses after a round, as multiples of the time that it took to delete.
const (
	// RestFiles keeps deletions that trickle in to a tenth of the disk's time: each round writes all files again that have
	// something of the devices.
	RestFiles = 9
	// RestDatabase is less, because a round costs only what is deleted.
	RestDatabase = 1
)

// New returns a Follower that does nothing until Run. rest is one of the constants. A round begins only when the oldest
// deletion has waited for delay, and then includes all later deletions.
func New(logger *slog.Logger, store Store, rest, delay time.Duration, shards func() map[telemetry.ShardID]Shard) *Follower {
	return &Follower{
		logger: logger, store: store, rest: rest, delay: delay, shards: shards, waiting: map[telemetry.ShardID]waitingRound{},
		states: map[telemetry.ShardID]State{}, asked: map[telemetry.ShardID]time.Time{}, blocked: map[telemetry.ShardID]blockedRound{},
	}
}

// Run works until ctx ends.
func (f *Follower) Run(ctx context.Context) {
	ticker := tick.New(lookEvery)
	defer ticker.Stop()
	var rest time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-ticker.Next():
			all := f.shards()
			f.forget(all)
			if now.Before(rest) {
				continue
			}
			worked := time.Duration(0)
			for id, s := range all {
				if ctx.Err() == nil && s.LatestDeletion() > 0 && s.Writes() {
					worked += f.step(ctx, id, s, now)
				}
			}
			rest = time.Now().Add(f.rest * worked)
		}
	}
}

// forget lets go of shards that have left the node.
func (f *Follower) forget(all map[telemetry.ShardID]Shard) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for id := range f.states {
		if _, ok := all[id]; !ok {
			delete(f.states, id)
			delete(f.asked, id)
			delete(f.blocked, id)
			delete(f.waiting, id)
		}
	}
}

// step brings the store of a shard up to date, if everything that it has to delete is there. worked is how long it deleted.
func (f *Follower) step(ctx context.Context, id telemetry.ShardID, s Shard, now time.Time) (worked time.Duration) {
	latest, state := s.LatestDeletion(), f.State(id)
	if s.FellBack() {
		state.Followed = 0
	}
	if b, ok := f.blocked[id]; ok && b.latest == latest && now.Before(b.retry) {
		f.set(ctx, id, s, state)
		return 0
	}
	delete(f.blocked, id)
	if state.Followed < latest || now.Sub(f.asked[id]) >= askEvery {
		upTo, err := f.store.Followed(ctx, id)
		if err != nil {
			f.set(ctx, id, s, State{state.Followed, obs.OneLine(err.Error())})
			return 0
		}
		f.asked[id], state = now, State{Followed: upTo}
	}
	if state.Followed < latest && s.Stored() >= latest && f.isDue(id, s, state.Followed, now) {
		began := time.Now()
		err := f.delete(ctx, id, s, state.Followed, latest)
		if err != nil {
			state.Trouble = obs.OneLine(err.Error())
		} else {
			state.Followed = latest
		}
		worked = time.Since(began)
		if errors.As(err, new(Blocked)) {
			f.blocked[id] = blockedRound{latest, time.Now().Add(max(blockedRetry, restBlocked*worked))}
		}
	}
	f.set(ctx, id, s, state)
	return worked
}

// isDue reports whether the oldest deletion after an entry has waited long enough. Its time is replicated, so a restart does
// not extend the wait.
func (f *Follower) isDue(id telemetry.ShardID, s Shard, followed uint64, now time.Time) bool {
	if f.delay == 0 {
		return true
	}
	round, ok := f.waiting[id]
	if !ok || round.followed != followed {
		oldest := now.UnixMicro()
		for _, d := range s.Deletions(followed) {
			oldest = min(oldest, d.At)
		}
		for _, d := range s.RangeDeletions(followed, s.LatestDeletion()) {
			oldest = min(oldest, d.At)
		}
		round = waitingRound{followed, time.UnixMicro(oldest)}
		f.waiting[id] = round
	}
	return now.Sub(round.since) >= f.delay
}

// delete applies the deletions with from < index <= to.
func (f *Follower) delete(ctx context.Context, id telemetry.ShardID, s Shard, from, to uint64) error {
	if ranges := s.RangeDeletions(from, to); len(ranges) > 0 {
		err := f.store.DeleteRanges(ctx, id, ranges)
		if blocked := Blocked(nil); errors.As(err, &blocked) {
			return errors.Join(err, f.store.Delete(ctx, id, s.Deletions(from), blocked.BlockedAt()-1))
		}
		if err != nil {
			return err
		}
	}
	return f.store.Delete(ctx, id, s.Deletions(from), to)
}

func (f *Follower) set(ctx context.Context, id telemetry.ShardID, s Shard, now State) {
	if ctx.Err() != nil {
		return
	}
	f.mu.Lock()
	was := f.states[id]
	f.states[id] = now
	f.mu.Unlock()
	s.Erased(now.Followed)
	if now.Trouble != "" && now.Trouble != was.Trouble {
		f.logger.Warn("cannot remove deleted rows from the store, retrying", "shard", id, "err", now.Trouble)
	}
}

// Troubles says which rows stay where they are, and why.
func (f *Follower) Troubles() []string {
	shards := map[string][]string{}
	f.mu.Lock()
	for id, s := range f.states {
		if s.Trouble != "" {
			shards[s.Trouble] = append(shards[s.Trouble], fmt.Sprint(id))
		}
	}
	f.mu.Unlock()
	var out []string
	for _, why := range slices.Sorted(maps.Keys(shards)) {
		slices.Sort(shards[why])
		out = append(out, fmt.Sprintf("deleted rows are still in the store (shard %s), but hidden from queries: %s", strings.Join(shards[why], ", "), why))
	}
	return out
}

// State is how far the store of a shard has come, as far as this node knows.
func (f *Follower) State(id telemetry.ShardID) State {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.states[id]
}
