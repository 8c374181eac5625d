package tail

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/feed"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/lineage"
	"github.com/sluice-iot/sluice/telemetry"
)

// Store is the store of a shard's rows.
type Store interface {
	// ReadFeed returns batches that together have all rows of the entries in (from, to], where from < to <= upTo. They may have
	// other rows too, and have about rowsMax in all, unless one flush is larger. According to the log, which has the
	// watermarks flushed, everything up to upTo is stored. The error is a *store.DroppedError if the entry after from is gone.
	ReadFeed(ctx context.Context, shard telemetry.ShardID, from, upTo uint64, flushed telemetry.Watermarks, rowsMax int) (batches []*telemetry.Batch, to uint64, err error)
	// CountFeed returns the number of rows in the flushes that overlap (from, upTo].
	CountFeed(ctx context.Context, shard telemetry.ShardID, from, upTo uint64) (uint64, error)
}

// Journal belongs to a Store that serves the feed from a copy of the rows, which it writes only while there are consumers.
type Journal interface {
	// TrimFeed removes the copies of the entries up to upTo that are past their retention, and of those up to read that are
	// older than keep.
	TrimFeed(ctx context.Context, shard telemetry.ShardID, upTo, read uint64, keep time.Duration) error
}

// Replica is the leader that a Reader runs on.
type Replica interface {
	// Request commits a request to a component and returns the component's error.
	Request(ctx context.Context, request []byte) error
	// Hurry flushes the entries up to an index without waiting for the flush interval. It does not block.
	Hurry(upTo uint64)
	// HoldsRows reports whether it does so now. It does not block.
	HoldsRows() bool
	// Readings returns stored and waiting readings. Of equal ones, it returns the first to arrive.
	Readings(context.Context, store.Query) ([]store.Point, error)
}

const (
	// LimitMax bounds the records of one read: at most 7 MB between nodes.
	LimitMax = 10_000
	// chunksMax bounds the steps of one read through entries that have no records.
	chunksMax = 64
	// hurryInterval limits the extra flushes that readers cause, because each one is a file.
	hurryInterval = 2 * time.Second
)

// Reader answers the requests for one shard. Its methods may be called from any goroutine.
type Reader struct {
	shard   telemetry.ShardID
	machine *machine.Machine
	store   Store
	journal Journal // nil with the embedded store
	replica Replica
	cache   *Cache

	mu      sync.Mutex
	hurried time.Time
	heads   map[string]head // by consumer
	emptied bool            // the journal has been emptied since the last consumer was deleted
}

// New returns the reader of a replica. journal is nil if the store has none.
func New(shard telemetry.ShardID, m *machine.Machine, s Store, journal Journal, replica Replica, cache *Cache) *Reader {
	return &Reader{shard: shard, machine: m, store: s, journal: journal, replica: replica, cache: cache, heads: map[string]head{}}
}

// Respond answers a request. The replica must lead the shard.
func (r *Reader) Respond(ctx context.Context, q Request) (Response, error) {
	f := r.machine.Feed()
	switch q.Op {
	case OpLags:
		return r.lags(ctx, &f, q.Consumer)
	case OpMaintain:
		return Response{}, errors.Join(r.advance(ctx, &f), r.trim(ctx, &f))
	case OpCreate:
		return Response{}, r.position(ctx, &f, q, feed.Create)
	case OpSeek:
		return Response{}, r.position(ctx, &f, q, feed.Seek)
	case OpDelete:
		return Response{}, r.replica.Request(ctx, feed.Delete(q.Consumer))
	}
	committed, ok := f.Consumers[q.Consumer]
	if !ok {
		return Response{}, device.ErrNotFound
	}
	if f.History.Latest().Term != f.Term {
		return Response{}, fmt.Errorf("the leader has not begun its timeline: %w", rpc.ErrBusy)
	}
	at := q.Position
	switch {
	case at.Epoch == 0:
		at = committed
	case at.Last() > f.Applied || f.History.Diverges(lineage.Position{Timeline: at.Timeline, Index: at.Last()}):
		return Response{Problem: Forked}, nil
	case at.Epoch != committed.Epoch:
		return Response{Problem: Stale}, nil
	}
	switch q.Op {
	case OpRead:
		return r.read(ctx, &f, at, q)
	case OpLocate:
		return responseAt(&f, at), nil
	case OpCommit:
		return r.commit(ctx, q.Consumer, committed, at)
	case OpAcceptLoss:
		return r.acceptLoss(ctx, &f, q.Consumer)
	}
	return Response{}, fmt.Errorf("feed operation %d: %w", q.Op, rpc.ErrVersion)
}

// responseAt returns a response that ends at a position.
func responseAt(f *machine.Feed, at feed.Position) Response {
	// The timeline of the entry, rather than the current one, keeps the position valid in every history that has the entry.
	at.Timeline = 0
	if i := slices.IndexFunc(f.History, func(t lineage.Timeline) bool { return t.Last >= at.Last() }); i >= 0 {
		at.Timeline = f.History[i].ID
	}
	next, _ := slices.BinarySearch(f.Switches, at.Index+1)
	return Response{Position: at, Switches: len(f.Switches) - next}
}

// reach returns the last entry that one read from a position may include, which is never past the next resize. atSwitch
// reports that the read would be the first after a resize.
func reach(f *machine.Feed, at feed.Position) (end uint64, atSwitch bool) {
	end = f.Last
	next, _ := slices.BinarySearch(f.Switches, at.Index+1)
	if next < len(f.Switches) {
		end = f.Switches[next]
	}
	return end, next > 0 && f.Switches[next-1] == at.Index && !at.Partial() && end > at.Index
}

func (r *Reader) read(ctx context.Context, f *machine.Feed, at feed.Position, q Request) (Response, error) {
	end, atSwitch := reach(f, at)
	if atSwitch && !q.Cross {
		a := responseAt(f, at)
		a.AtSwitch = true
		return a, nil
	}
	var records []store.Record
	var cached, waiting bool
	from, deleted := at, r.deletions()
	for step := 0; step < chunksMax && at.Index < end && len(records) < q.Limit; step++ {
		c, err := r.chunk(ctx, f, at, end, q.Limit-len(records))
		if err != nil && step > 0 {
			break // the next read reports it
		}
		if errors.As(err, new(*store.DroppedError)) {
			return Response{Problem: Dropped}, nil
		}
		if err != nil {
			return Response{}, err
		}
		if waiting = c == nil; waiting {
			r.hurry(f.Last)
			break
		}
		records, at = c.take(records, at, end, q.Limit, deleted)
		cached = c.stored && c.covers(at)
	}
	a := responseAt(f, at)
	a.Records, a.Moved, a.More = records, from.Before(at), !waiting && at.Index < f.Last
	a.Cached, a.Waiting = a.More && cached, waiting
	return a, nil
}

// deletions returns a function that reports whether a row has been deleted. Stores remove such rows only later.
func (r *Reader) deletions() func(*row) bool {
	if r.machine.LatestDeletion() == 0 {
		return func(*row) bool { return false }
	}
	type deletions struct {
		device telemetry.Deletion
		ranges telemetry.RangeDeletions
	}
	known := map[string]*deletions{}
	return func(x *row) bool {
		d := known[x.Device]
		if d == nil {
			d = &deletions{ranges: r.machine.DeletedRanges(x.Device)}
			d.device, _ = r.machine.Deletion(x.Device)
			known[x.Device] = d
		}
		return x.entry < d.device.Index || x.Received <= d.device.Received || d.ranges.Covers(x.Sensor, x.Time, x.Received)
	}
}

func (r *Reader) hurry(upTo uint64) {
	r.mu.Lock()
	due := time.Since(r.hurried) >= hurryInterval
	if due {
		r.hurried = time.Now()
	}
	r.mu.Unlock()
	if due {
		r.replica.Hurry(upTo)
	}
}

func (r *Reader) commit(ctx context.Context, consumer string, committed, at feed.Position) (Response, error) {
	if !committed.Before(at) {
		return Response{}, nil
	}
	err := r.replica.Request(ctx, feed.Commit(consumer, at))
	if errors.Is(err, feed.ErrEpoch) {
		return Response{Problem: Stale}, nil
	}
	return Response{}, err
}

// position creates or repositions a consumer.
func (r *Reader) position(ctx context.Context, f *machine.Feed, q Request, request func(string, uint64) []byte) (err error) {
	index := uint64(feed.Latest)
	if q.Earliest && (r.journal == nil || f.Since > 0) {
		if index, err = r.available(ctx, f, 0); err != nil {
			return err
		}
	}
	return r.replica.Request(ctx, request(q.Consumer, index))
}

// available returns the first index from a given one on after which the next records can be read.
func (r *Reader) available(ctx context.Context, f *machine.Feed, index uint64) (uint64, error) {
	if r.journal != nil {
		index = max(index, f.Since)
	}
	for index < f.Kept {
		var dropped *store.DroppedError
		if _, _, err := r.store.ReadFeed(ctx, r.shard, index, f.Durable, f.Watermarks, 1); !errors.As(err, &dropped) {
			return index, err
		}
		index = dropped.To
	}
	return index, nil
}

// acceptLoss answers with the problem Dropped if the consumer had it.
func (r *Reader) acceptLoss(ctx context.Context, f *machine.Feed, consumer string) (Response, error) {
	committed := f.Consumers[consumer]
	index, err := r.available(ctx, f, committed.Index)
	if err != nil || index == committed.Index {
		return Response{}, err
	}
	return Response{Problem: Dropped}, r.replica.Request(ctx, feed.Commit(consumer, committed.At(index)))
}
