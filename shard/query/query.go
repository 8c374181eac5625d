package query

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/store/window"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// LocalStore is a store that every replica has for itself.
type LocalStore interface {
	// Read answers from everything the store holds, which is all up to an index at
	// least, and says up to which index that is: files may be ahead of the log that
	// is applied again after a restart.
	Read(ctx context.Context, shard telemetry.ShardID, upTo uint64, q store.Query) (points []store.Point, covered uint64, err error)
	// Aggregate is Read for buckets, of what is stored and of fresh readings in ascending order. A reading
	// in both counts once.
	Aggregate(ctx context.Context, shard telemetry.ShardID, upTo uint64, q store.Aggregate, fresh []store.Point) (buckets []store.Bucket, covered uint64, err error)
	PlanScan(ctx context.Context, shard telemetry.ShardID, upTo uint64, r *scan.Request, deleted scan.Deletions) (scan.Stored, error)
	Alerts(context.Context, telemetry.ShardID, uint64, alertquery.Query, alertquery.Attribute) ([]telemetry.Anomaly, error)
}

// SharedStore is one database for all replicas.
type SharedStore interface {
	// Read answers from one snapshot of the database, and says up to which index
	// that snapshot holds each lane of the shard.
	Read(ctx context.Context, shard telemetry.ShardID, q store.Query) (points []store.Point, at telemetry.Watermarks, err error)
	// Aggregate answers with buckets of the readings in one snapshot and of those that it lacks, which
	// the question gets from lacks, given up to which index the snapshot holds each lane.
	Aggregate(ctx context.Context, shard telemetry.ShardID, q store.Aggregate, lacks func(telemetry.Watermarks) (store.Fresh, error)) ([]store.Bucket, error)
	ScanPage(telemetry.ShardID, *scan.Request, scan.Deletions, *store.Required, func(telemetry.Watermarks) error) scan.Page
	// AggregateMany aggregates many devices in one statement.
	AggregateMany(context.Context, telemetry.ShardID, *store.AggregateMany, *store.Required,
		func(telemetry.Watermarks) ([]store.Fresh, error)) ([]store.DeviceBuckets, error)
	// Tier returns a catalog that lists all readings which had left the database before the call. A reading can be in both
	// places, so results are merged by reading, never by bucket.
	Tier(context.Context) (*tier.Catalog, error)
	ReadTier(context.Context, store.Query) ([]store.Point, error)
	PlanTier(context.Context, *scan.Request, scan.Deletions) (scan.Stored, error)
}

// Reader reads the rows of one shard.
type Reader struct {
	shard   telemetry.ShardID
	machine *machine.Machine
	local   LocalStore
	shared  SharedStore
	// Followed is up to which entry the rows of deleted devices have left the store.
	Followed atomic.Uint64
	// Others is set before the first question.
	Others Others
	// Window is set before the first question, and may be nil.
	Window *window.Buffer

	flushed flushed
	periods blockPeriods
}

// New returns a reader of what m and a store have; exactly one of the stores is not nil.
func New(shard telemetry.ShardID, m *machine.Machine, local LocalStore, shared SharedStore) *Reader {
	return &Reader{shard: shard, machine: m, local: local, shared: shared}
}

// deletion is the latest one of a device with its data, zero without any. followed: the store has nothing from before.
func (r *Reader) deletion(device string) (d telemetry.Deletion, followed bool) {
	d, _ = r.machine.Deletion(device)
	followed = d.Index > 0 && d.Index <= r.Followed.Load() // one without an index is followed by another shard
	return d, followed && (r.local == nil || r.machine.Tier().Erased(d.Index))
}

// deletedRanges returns the range deletions that affect a query. A query about a device that has left brings those of its
// current shard, which has them first.
func (r *Reader) deletedRanges(q *store.Query) (out telemetry.RangeDeletions) {
	if q.Deleted != nil {
		return *q.Deleted
	}
	for _, d := range r.machine.DeletedRanges(q.Device) {
		if d.From < q.To && q.From < d.To && (q.Sensor == "" || q.Sensor == d.Sensor) {
			out = append(out, d)
		}
	}
	return out
}

// deletedAfter returns the deletions that come after an index of the log.
func deletedAfter(list telemetry.RangeDeletions, index uint64) (out telemetry.RangeDeletions) {
	for _, d := range list {
		if d.Index > index {
			out = append(out, d)
		}
	}
	return out
}

// sharedTries bounds how often a database is asked that goes on while it answers.
const sharedTries = 8

// errAhead says that the database got rows while it was asked, and that the blocks with them are gone.
var errAhead = fmt.Errorf("the database kept advancing during the query: %w", store.ErrUnavailable)

// ask asks the store that there is, and returns what it holds, how far that goes, and the
// blocks that it lacks.
func (r *Reader) ask(ctx context.Context, q store.Query) (stored []store.Point, have telemetry.Watermarks, lacks machine.Blocks, err error) {
	for range sharedTries {
		u := r.machine.Unflushed()
		if r.local != nil {
			var covered uint64
			stored, covered, err = r.local.Read(ctx, r.shard, u.Durable, q)
			have.To = [telemetry.Lanes]uint64{covered, covered}
			return stored, have, u.Blocks, err
		}
		if stored, have, err = r.shared.Read(ctx, r.shard, q); err != nil {
			return stored, have, lacks, err
		}
		if blocks, ok := r.machine.Behind(u, have); ok {
			return stored, have, blocks, nil
		}
	}
	return stored, have, lacks, errAhead
}

// Readings answers a query.
func (r *Reader) Readings(ctx context.Context, q store.Query) ([]store.Point, error) {
	gone, _ := r.deletion(q.Device) // a database that was restored may have the rows again
	q.Since, q.Deleted = gone.Received, r.deletedRanges(&q).Ref()
	var err error
	if q.Required, err = r.required(ctx, q.Device); err != nil {
		return nil, err
	}
	stored, have, lacks, err := r.ask(ctx, q)
	if err != nil {
		r.flushed.check(err)
		return nil, fmt.Errorf("read stored rows of shard %d: %w", r.shard, err)
	}
	fresh, _, err := r.pending(lacks, have, q, gone.Index)
	if err != nil {
		return nil, err
	}
	points, err := r.withTiered(ctx, q, merge(stored, fresh, &q))
	if err != nil {
		return nil, err
	}
	return r.withEarlier(ctx, q, points)
}

// Buckets answers in buckets. A bucket does not tell which readings are in it, so what was sent again is found
// before they are counted.
func (r *Reader) Buckets(ctx context.Context, q store.Aggregate) ([]store.Bucket, error) {
	if r.shared != nil {
		return r.splitBuckets(ctx, q)
	}
	return r.storedBuckets(ctx, q)
}

// storedBuckets lets the store compute the buckets.
func (r *Reader) storedBuckets(ctx context.Context, q store.Aggregate) ([]store.Bucket, error) {
	gone, followed := r.deletion(q.Device)
	if !followed { // it takes more time
		q.Since = gone.Received
	}
	points := store.Query{Device: q.Device, Sensor: q.Sensor, From: q.From, To: q.To, Limit: math.MaxInt, Deleted: q.Deleted}
	points.Deleted = r.deletedRanges(&points).Ref()
	if r.local != nil {
		q.Deleted = points.Deleted
		u := r.machine.Unflushed()
		fresh, doubtful, err := r.pending(u.Blocks, telemetry.Watermarks{}, points, gone.Index)
		if err == nil && doubtful {
			fresh, err = r.notEarlier(ctx, q.Device, fresh)
		}
		if err != nil {
			return nil, err
		}
		buckets, _, err := r.local.Aggregate(ctx, r.shard, u.Durable, q, fresh)
		if err != nil {
			return nil, fmt.Errorf("aggregate stored rows of shard %d: %w", r.shard, err)
		}
		return r.withEarlierBuckets(ctx, q, buckets)
	}
	return r.sharedBuckets(ctx, q, points, gone)
}

// sharedBuckets answers from a database. points selects the same readings as q.
func (r *Reader) sharedBuckets(ctx context.Context, q store.Aggregate, points store.Query, gone telemetry.Deletion) (_ []store.Bucket, err error) {
	if q.Required, err = r.required(ctx, q.Device); err != nil {
		return nil, err
	}
	q.Deleted = deletedAfter(points.Deleted.List(), r.Followed.Load()).Ref() // they prevent the use of precomputed aggregates
	for range sharedTries {
		u := r.machine.Unflushed()
		buckets, err := r.shared.Aggregate(ctx, r.shard, q, func(have telemetry.Watermarks) (store.Fresh, error) {
			if q.Since != gone.Received && have.Low() < gone.Index { // it has failed over to a copy from before the deletion
				q.Since = gone.Received
				return store.Fresh{}, errAhead
			}
			if len(deletedAfter(points.Deleted.List(), min(have.Low(), r.Followed.Load()))) > len(q.Deleted.List()) { // likewise
				q.Deleted = points.Deleted
				return store.Fresh{}, errAhead
			}
			blocks, ok := r.machine.Behind(u, have)
			if !ok {
				return store.Fresh{}, errAhead
			}
			fresh, doubtful, err := r.pending(blocks, have, points, gone.Index)
			return store.Fresh{Points: fresh, Doubtful: doubtful}, err
		})
		if errors.Is(err, errAhead) {
			continue
		}
		if err != nil {
			r.flushed.check(err)
			return nil, fmt.Errorf("aggregate stored rows of shard %d: %w", r.shard, err)
		}
		return buckets, nil
	}
	return nil, errAhead
}

// pending answers a query from what a store with these watermarks lacks. Of equal readings the first one counts.
// doubtful says that the store may have some of them all the same: they were sent again, or are in its gap, behind
// which they may have been sent again. Up to an entry, nothing of the device counts.
func (r *Reader) pending(blocks machine.Blocks, have telemetry.Watermarks, q store.Query, gone uint64) (out []store.Point, doubtful bool, err error) {
	runs := r.runsAfter(have)
	if out, doubtful, err = pendingInRuns(runs, &q, gone); err != nil {
		return nil, false, err
	}
	var b block.Block
	names := map[string]string{} // an answer names few sensors, often
	rare := false                // the block before did not name the device, as most do not in a large shard
	for p := range blocks.All() {
		at := withRuns(have, runs, p)
		if p.Index() <= gone || !p.Lacks(at) {
			continue
		}
		if rare {
			if named, err := r.machine.Names(p, &b, q.Device); err != nil {
				return nil, false, err
			} else if !named {
				continue
			}
		}
		rare = true
		err := r.machine.Readings(p, &b, func(e *block.Entry, rd *block.Reading, k readings.Mark) {
			if b.Devices[e.Device] != q.Device || at.Has(k.Lane, p.Index()) {
				return
			}
			rare = false
			pt := store.Point{Time: e.Time, Received: e.Received, Sensor: b.Sensors[rd.Sensor], Value: rd.Value.Float64(), Score: k.Score, Quality: k.Quality}
			if q.Matches(&pt) {
				name, ok := names[pt.Sensor]
				if !ok {
					name = strings.Clone(pt.Sensor) // the block's memory is reused
					names[name] = name
				}
				pt.Sensor = name
				out = append(out, pt)
				doubtful = doubtful || k.Again() || at.Gap.Holds(p.Index())
			}
		})
		if err != nil {
			return nil, false, err
		}
	}
	slices.SortStableFunc(out, func(a, b store.Point) int { return q.Compare(&a, &b) })
	return slices.CompactFunc(out, func(a, b store.Point) bool { return a.Compare(&b) == 0 }), doubtful, nil
}

// merge merges two answers to a query and cuts the result at its limit. A
// point in both is one reading that was sent twice, long after each other.
func merge(a, b []store.Point, q *store.Query) []store.Point {
	limit := q.Limit
	if len(b) == 0 && len(a) <= limit {
		return a
	}
	out := make([]store.Point, 0, min(limit, len(a)+len(b)))
	for len(out) < limit && (len(a) > 0 || len(b) > 0) {
		switch {
		case len(b) == 0 || len(a) > 0 && q.Compare(&a[0], &b[0]) < 0:
			out, a = append(out, a[0]), a[1:]
		case len(a) == 0 || q.Compare(&b[0], &a[0]) < 0:
			out, b = append(out, b[0]), b[1:]
		default:
			out, a, b = append(out, a[0]), a[1:], b[1:]
		}
	}
	return out
}
