package tables

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/features/feed"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// writeInterval spaces the transactions of a table without a window.
	writeInterval = 3 * time.Second
	// commitInterval spaces the commits to the feed, each of which is a log entry per shard.
	commitInterval = 10 * time.Second
	// idleInterval spaces the transactions that have only a position.
	idleInterval = 10 * time.Second
	// attemptTimeout ends the wait for a server that has stopped without closing its connections.
	attemptTimeout = 15 * time.Minute
	readTimeout    = 30 * time.Second
	backoffMin     = 250 * time.Millisecond
	backoffMax     = 10 * time.Second
	// A batch ends at this many values, which take 16 bytes each.
	valuesMax       = 250_000
	windowValuesMax = 4_000_000
)

// worker writes one table from one node.
type worker struct {
	Deps
	def    *definition
	stop   context.CancelFunc
	status *status
}

// session is the state of a worker during one connection. An error of the database ends it.
type session struct {
	*worker
	db     *database
	shards map[telemetry.ShardID]*shardState
	// The times of the periodic work.
	checked, maintained time.Time
}

// shardState is the progress of one shard.
type shardState struct {
	id        telemetry.ShardID
	saved     position // as the database has it
	cursor    feed.Cursor
	deletions uint64    // the log index up to which deletions have reached the table
	due       time.Time // of the next read
	written   time.Time
	committed time.Time
	unsynced  bool // the feed lacks the cursor
	alerts    map[alertKey]uint64
}

func (w *worker) run(ctx context.Context) {
	for attempt := 0; ; attempt++ {
		began := time.Now()
		err := w.runSession(ctx)
		if ctx.Err() != nil {
			return
		}
		if !errors.Is(err, errMoved) {
			w.status.end(err)
		}
		if time.Since(began) > backoffMax {
			attempt = 0
		}
		if !retry.Wait(ctx, retry.Jitter(retry.Delay(attempt, backoffMin, backoffMax))) {
			return
		}
	}
}

// runSession returns only with an error.
func (w *worker) runSession(ctx context.Context) error {
	w.status.begin()
	opening, cancel := context.WithTimeout(ctx, attemptTimeout)
	db, err := open(opening, w.def)
	cancel()
	if err != nil {
		return err
	}
	defer db.close()
	s := &session{worker: w, db: db, shards: map[telemetry.ShardID]*shardState{}}
	for {
		began := time.Now()
		w.status.begin()
		again, err := s.round(ctx)
		if unread, ok := errors.AsType[*feedError](err); ok {
			w.status.end(unread)
		} else if err != nil {
			return err
		} else {
			w.status.end(nil)
		}
		if !again && !retry.Wait(ctx, writeInterval-time.Since(began)) || ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// feedError concerns one shard, and does not end the session.
type feedError struct{ error }

// round writes one batch, and reports whether the next is waiting.
func (s *session) round(ctx context.Context) (again bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	led := s.Feed.Led()
	maps.DeleteFunc(s.shards, func(id telemetry.ShardID, _ *shardState) bool { return !slices.Contains(led, id) })
	var unread error
	var due []*shardState
	for _, id := range led {
		state, err := s.stateOf(ctx, id)
		if _, ok := errors.AsType[*feedError](err); ok {
			unread = err
		} else if err != nil {
			return false, err
		} else if !time.Now().Before(state.due) {
			due = append(due, state)
		}
	}
	slices.SortFunc(due, func(a, b *shardState) int { return a.due.Compare(b.due) })
	b := newBatch(s.def.window > 0)
	for _, state := range due {
		if b.size() >= valuesMax { // the batch keeps room for the whole window of a shard
			again = true
			break
		}
		more, err := s.gather(ctx, state, b)
		if err != nil {
			unread = &feedError{fmt.Errorf("read the feed: %w", err)}
		}
		again = again || more
	}
	if err := s.write(ctx, b); err != nil {
		return false, err
	}
	s.commit(ctx)
	return again, cmp.Or(s.maintain(ctx), unread)
}

// stateOf loads the position of a shard that this node has begun to lead.
func (s *session) stateOf(ctx context.Context, id telemetry.ShardID) (*shardState, error) {
	if state := s.shards[id]; state != nil {
		return state, nil
	}
	saved, err := s.db.loadPosition(ctx, id)
	if err != nil {
		return nil, err
	}
	state := &shardState{id: id, saved: saved, deletions: saved.deletions, unsynced: true}
	if state.cursor, err = feed.ParseCursor(saved.cursor); err != nil {
		return nil, fmt.Errorf("read the position of shard %d: %w", id, err)
	}
	if err := s.resume(ctx, state, saved.cursor == "" && s.def.From == fromEarliest); err != nil {
		return nil, &feedError{fmt.Errorf("find the position in the feed: %w", err)}
	}
	s.db.forgetNewest()
	s.shards[id] = state
	return state, nil
}

// resume replaces the cursor of a shard by one that the feed accepts.
func (s *session) resume(ctx context.Context, state *shardState, earliest bool) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	consumer := consumerOf(s.def.name)
	if earliest {
		if err := s.Feed.Rewind(ctx, consumer, state.id); err != nil {
			return err
		}
		state.cursor = feed.Cursor{}
	}
	cursor, forked, err := s.Feed.Resume(ctx, consumer, state.id, state.cursor)
	if err != nil {
		return err
	}
	state.cursor = cursor
	if forked { // the new history uses the later indexes again
		state.deletions = min(state.deletions, cursor.Index(state.id))
	}
	return nil
}

// gather adds the unwritten readings of a shard to a batch. It reports whether it has left some that can be read at once.
func (s *session) gather(ctx context.Context, state *shardState, b *batch) (more bool, err error) {
	next := step{state: state, cursor: state.cursor, deletions: state.deletions}
	began := time.Now()
	state.due = began
	defer func() { b.finish(next) }()
	for !b.full() {
		page, err := s.read(ctx, state.id, next.cursor)
		if err != nil {
			return false, s.repair(ctx, &next, err)
		}
		index := page.Cursor.Index(state.id)
		replica := s.Replica(state.id)
		if replica == nil {
			return false, nil
		}
		devices, ranges, ok := replica.OwnDeletions(next.deletions, index)
		if !ok { // another node has become the leader
			return false, nil
		}
		if len(devices)+len(ranges) > 0 && next.moved { // a transaction deletes before it inserts
			return true, nil
		}
		if page.Crossed {
			s.db.forgetNewest()
		}
		b.addDeletions(devices, ranges, s.def.Created)
		b.add(page.Records)
		next.cursor = page.Cursor
		next.deletions = max(next.deletions, index)
		next.moved = next.moved || page.Moved
		next.waiting = page.More
		if !page.More {
			state.due = began.Add(s.def.window - 2*writeInterval)
		}
		if !page.More || !page.Moved {
			return false, nil
		}
	}
	return true, nil
}

func (s *session) read(ctx context.Context, id telemetry.ShardID, cursor feed.Cursor) (feed.Page, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	return s.Feed.Read(ctx, feed.Query{Consumer: consumerOf(s.def.name), Cursor: cursor, Shards: []telemetry.ShardID{id}})
}

// repair finds a new cursor after a failed read, once the readings before it are written.
func (s *session) repair(ctx context.Context, next *step, err error) error {
	dropped := errors.Is(err, feed.ErrDropped)
	if next.moved || !dropped && !errors.Is(err, feed.ErrStale) && !errors.Is(err, feed.ErrForked) {
		return err
	}
	if dropped {
		s.status.lost(next.state.id)
	}
	err = s.resume(ctx, next.state, dropped)
	next.cursor = next.state.cursor
	next.deletions = next.state.deletions
	next.moved = err == nil
	return err
}

// write stores a batch with the positions after it.
func (s *session) write(ctx context.Context, b *batch) error {
	now := time.Now()
	urgent := slices.ContainsFunc(b.steps, func(x step) bool { return x.waiting || now.Sub(x.state.written) >= idleInterval })
	if b.empty() && !urgent {
		for _, x := range b.steps {
			x.state.due = now
		}
		return nil
	}
	if err := b.describe(ctx, s.def, s.Devices); err != nil {
		for _, x := range b.steps {
			x.state.due = now
		}
		return &feedError{fmt.Errorf("read the attributes of the devices: %w", err)}
	}
	rows, misfits, err := s.db.write(ctx, b)
	if err != nil {
		return err
	}
	s.status.written(rows, misfits)
	for _, x := range b.steps {
		x.state.saved = x.position()
		x.state.cursor = x.cursor
		x.state.deletions = x.deletions
		x.state.written = now
		x.state.unsynced = true
	}
	return nil
}

// commit tells the feed the positions, from which it measures the lag and lets other shards pass a resize.
func (s *session) commit(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	for _, state := range s.shards {
		if state.unsynced && time.Since(state.committed) >= commitInterval {
			state.unsynced = s.Feed.Commit(ctx, consumerOf(s.def.name), state.cursor) != nil // the next round tries again
			state.committed = time.Now()
		}
	}
}

// maintain does the periodic work that is due.
func (s *session) maintain(ctx context.Context) error {
	now := time.Now()
	if now.Sub(s.maintained) >= time.Hour {
		s.maintained = now
		if err := s.db.dropExpired(ctx, now); err != nil {
			return err
		}
	}
	if now.Sub(s.checked) < idleInterval {
		return nil
	}
	s.checked = now
	for _, state := range s.shards {
		if err := s.copyAlerts(ctx, state); err != nil {
			return err
		}
	}
	return s.db.checkPositions(ctx, s.shards)
}
