package migration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/lineage"
	"github.com/sluice-iot/sluice/store/postgres"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// shardsAtOnce lets a node decode one shard's rows while the server stores those of another.
	shardsAtOnce = 2
	// readRows take 20 MB. Each read scans a whole file, which has up to 16 times as many.
	readRows = 500_000
	// transactionRows take a server about a second.
	transactionRows = 100_000
)

// source is the part of a shard's progress that describes the files.
type source struct {
	Rows     uint64     `json:"rows"`     // read so far, including those of rollups
	Timeline lineage.ID `json:"timeline"` // of the last entry copied
	// Within identifies the file with rollups that is partly copied, if any. Only its replica can continue.
	Within string `json:"within,omitempty"`
	// Unjournaled is the last entry whose flush was copied without a journal for the feed.
	Unjournaled uint64 `json:"unjournaled,omitempty"`
	// Overdue counts the readings that store.retention keeps in files, by their receipt, but not in a database.
	Overdue       uint64 `json:"overdue,omitempty"`
	OverdueOldest int64  `json:"overdue_oldest,omitempty"`
}

func sourceOf(t *postgres.Transferred) (s source, err error) {
	if t.Source != nil {
		err = json.Unmarshal(t.Source, &s)
	}
	return s, err
}

// copier copies the files of one node.
type copier struct {
	cfg    Config
	files  Files
	db     *postgres.DB
	record record

	mu     sync.Mutex
	shards map[telemetry.ShardID]shardState
}

// shardState is the copier's memory of one local replica.
type shardState struct {
	deletion *uint64   // the latest deletion when this replica first had something to copy
	index    uint64    // the progress at the last look
	advanced time.Time // when another replica last changed it, or nothing was left
	caughtUp time.Time
	problem  error
}

func newCopier(cfg Config, files Files, db *postgres.DB, r record) *copier {
	return &copier{cfg: cfg, files: files, db: db, record: r, shards: map[telemetry.ShardID]shardState{}}
}

func (c *copier) state(id telemetry.ShardID) shardState {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.shards[id]
}

// run copies until ctx ends.
func (c *copier) run(ctx context.Context, replicas func() []shard.Source) {
	for ctx.Err() == nil {
		if !c.round(ctx, replicas()) {
			retry.Wait(ctx, pollInterval)
		}
	}
}

// round takes one step for each replica, and reports whether any has copied something.
func (c *copier) round(ctx context.Context, replicas []shard.Source) bool {
	progress, err := c.db.Transfers(ctx)
	if err != nil {
		return false // reports make the same request, and pass on its error
	}
	var copied atomic.Bool
	var steps errgroup.Group
	steps.SetLimit(shardsAtOnce)
	for _, r := range replicas {
		steps.Go(func() error {
			state := c.state(r.ID)
			did, err := c.step(ctx, r, progress[r.ID], &state)
			if state.problem = err; errors.Is(err, postgres.ErrTransferMoved) {
				state.problem = nil
			}
			if did && err == nil {
				copied.Store(true)
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			c.shards[r.ID] = state
			return nil
		})
	}
	_ = steps.Wait() // the errors are in the states
	return copied.Load()
}

// takeOverAfter is how long a follower waits for its leader to continue, which may be unable to: see source.Within.
const takeOverAfter = 15 * time.Second

// step copies the next flushes of a shard, if it is this replica's turn.
func (c *copier) step(ctx context.Context, r shard.Source, at postgres.Transferred, state *shardState) (copied bool, err error) {
	f, now := r.Machine.Feed(), time.Now()
	if at.Index >= f.Durable {
		state.caughtUp, state.advanced = now, now
		return false, nil
	}
	if at.Index != state.index || state.advanced.IsZero() {
		state.index, state.advanced = at.Index, now
	}
	from, err := sourceOf(&at)
	if err != nil || !r.Leads && from.Within == "" && now.Sub(state.advanced) < takeOverAfter {
		return false, err
	}
	if err := errors.Join(checkHistory(&f, at.Index, &from), c.awaitDeletions(ctx, r, state)); err != nil {
		return false, err
	}
	segments, err := c.files.AllSegments(ctx, r.ID)
	if err != nil {
		return false, err
	}
	if c.within(fileAfter(segments, at.Index), at.Index) != from.Within {
		return false, errOtherReplica
	}
	flushes, file, err := c.files.ReadFlushes(ctx, r.ID, at.Index, f.Durable, readRows)
	for len(flushes) > 0 && err == nil {
		n := transactionEnd(flushes)
		at, err = c.transfer(ctx, &f, file, flushes[:n], at, &from)
		flushes = flushes[n:]
	}
	state.index = at.Index // a follower that has taken over continues until it catches up, or the leader does
	if at.Index == f.Durable {
		state.caughtUp = time.Now()
	}
	return true, err
}

var errOtherReplica = errors.New("the replicas have different files with rollups, so the one that began must continue; " +
	"if it is gone, cancel the migration and repeat it with an empty database")

// awaitDeletions fails until the files have lost the rows that were deleted before the migration. In the database, such a row
// would make its corrected successor a duplicate.
func (c *copier) awaitDeletions(ctx context.Context, r shard.Source, state *shardState) error {
	if state.deletion == nil {
		state.deletion = new(r.Machine.LatestDeletion())
	}
	followed, err := c.files.Followed(ctx, r.ID)
	if err == nil && followed < *state.deletion {
		return errors.New("deleted rows are still being removed from the files, or wait for store.erase_delay")
	}
	if !r.Machine.Tier().Erased(*state.deletion) {
		return errors.New("deleted rows are still in the tier: wait for archive.erase_after, or lower it")
	}
	return err
}

// transfer stores some flushes of a file in one transaction, and updates from.
func (c *copier) transfer(ctx context.Context, f *machine.Feed, file store.Segment, flushes []store.Flush, at postgres.Transferred, from *source) (postgres.Transferred, error) {
	_, unread := slowestConsumer(f)
	for i := range flushes {
		from.Rows += uint64(flushes[i].FileRows)
		from.countOverdue(&flushes[i], c.cfg.Database.Retention, clock.Now())
		if flushes[i].To <= unread && !flushes[i].Expired {
			from.Unjournaled = flushes[i].To
		}
	}
	to := flushes[len(flushes)-1].To
	from.Timeline, from.Within = timelineAt(f.History, to), c.within(file, to)
	note, _ := json.Marshal(from) // plain values
	return c.db.Transfer(ctx, &postgres.Transfer{
		Flushes: flushes, Before: at, Source: note, JournalAfter: unread, DistinctBefore: c.record.DistinctBefore,
	})
}

// transactionEnd returns how many of the flushes fit into a transaction.
func transactionEnd(flushes []store.Flush) (n int) {
	for rows := 0; n < len(flushes) && (n == 0 || rows+flushes[n].FileRows <= transactionRows); n++ {
		rows += flushes[n].FileRows
	}
	return n
}

// fileAfter returns the file that has the entry after index, or zero.
func fileAfter(files []store.Segment, index uint64) store.Segment {
	for _, file := range files {
		if file.From <= index && index < file.To {
			return file
		}
	}
	return store.Segment{}
}

// within returns source.Within for a position in a local file. Retention rules can change the file between two migrations.
func (c *copier) within(file store.Segment, index uint64) string {
	if !file.Rolled || index == file.From || index == file.To {
		return ""
	}
	return fmt.Sprintf("%s %v %d", c.cfg.Self, file.Range(), c.record.Started.UnixMicro())
}

// timelineAt returns the timeline of an entry, or 0 if it is unknown.
func timelineAt(h lineage.History, index uint64) lineage.ID {
	for _, t := range h {
		if t.First <= index && index <= t.Last {
			return t.ID
		}
	}
	return 0
}

var errRolledBack = errors.New("the log was rolled back after its rows were copied: cancel the migration, and repeat it with an empty database")

// checkHistory checks that the rows copied so far belong to a log, which must have applied their entries.
func checkHistory(f *machine.Feed, index uint64, from *source) error {
	if index > f.Watermarks.Low() || f.History.Diverges(lineage.Position{Timeline: from.Timeline, Index: index}) {
		return errRolledBack
	}
	return nil
}

// slowestConsumer returns the consumer with the lowest committed entry. Without consumers, that entry is the highest possible.
func slowestConsumer(f *machine.Feed) (name string, committed uint64) {
	committed = math.MaxUint64
	for n, at := range f.Consumers {
		if at.Index < committed {
			name, committed = n, at.Index
		}
	}
	return name, committed
}

// countOverdue ignores readings that arrived on time, because the files would soon expire them too.
func (s *source) countOverdue(f *store.Flush, retention time.Duration, now time.Time) {
	if retention == 0 {
		return
	}
	cutoff, late := now.Add(-retention).UnixMicro(), min(retention, 24*time.Hour).Microseconds()
	count := func(at, received int64, readings uint64) {
		if at >= cutoff || received-at <= late {
			return
		}
		if s.Overdue == 0 || at < s.OverdueOldest {
			s.OverdueOldest = at
		}
		s.Overdue += readings
	}
	for i := range f.Rows {
		count(f.Rows[i].Time, f.Rows[i].Received, 1)
	}
	for _, r := range f.Rollups {
		count(r.LastTime, r.Received, r.Count)
	}
}
