package parquet

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

// A flush must not depend on the bucket, so it may store a resent reading that only the tier has. Queries count the two once,
// and Deduplicate keeps the second out of the tier.
const (
	tierLookupTimeout = 10 * time.Second
	// tierLookupRest keeps failing lookups to a tenth of a shard's time.
	tierLookupRest = 9
)

// objectsOfBatch selects the objects that may have a row of the finder's batch.
func (f *finder) objectsOfBatch() objectFilter {
	type period struct{ from, to int64 }
	b := f.batch
	periods := slices.Repeat([]period{{math.MaxInt64, math.MinInt64}}, len(b.Devices))
	for i := range b.Rows {
		r, p := &b.Rows[i], &periods[b.Rows[i].Device]
		*p = period{min(p.from, r.Time), max(p.to, r.Time+1)}
	}
	return func(o *tier.Object) (int64, int64, bool) {
		first, last, overlaps := o.Times(nil, f.from, f.to+1)
		for i := 0; overlaps && i < len(periods); i++ {
			if _, _, ok := o.Times(b.Devices[i:i+1], periods[i].from, periods[i].to); ok {
				return first, last, true
			}
		}
		return 0, 0, false
	}
}

// findInTier searches objects for a flush. A failure is returned only if they have rollups, with which queries could not
// recognize a duplicate, or if they belong to a database, whose aggregates would count it.
func (f *finder) findInTier(ctx context.Context, objects []store.Segment) error {
	if len(objects) == 0 {
		return nil
	}
	s, shard := f.store, f.batch.Shard
	if slices.ContainsFunc(objects, func(seg store.Segment) bool { return seg.Rolled }) {
		return f.segments(ctx, objects)
	}
	began := time.Now()
	if at, ok := s.objects.resume.Load(shard); ok && began.Before(at.(time.Time)) {
		if s.cfg.Tier.Only {
			return errors.New("the tier has failed recently")
		}
		return nil
	}
	bounded, cancel := context.WithTimeout(ctx, tierLookupTimeout)
	defer cancel()
	err := f.segments(bounded, objects)
	if err == nil || ctx.Err() != nil || errors.Is(err, errRewritten) {
		return err
	}
	s.objects.resume.Store(shard, time.Now().Add(tierLookupRest*time.Since(began)))
	if s.cfg.Tier.Only {
		return err
	}
	s.log.Warn("cannot check the tier for resent readings: the feed may repeat them", "shard", shard, "err", err)
	return nil
}

// rowSet is a set of row numbers of a file.
type rowSet []uint64

func (s rowSet) add(row int)      { s[row/64] |= 1 << (row % 64) }
func (s rowSet) has(row int) bool { return s != nil && s[row/64]&(1<<(row%64)) != 0 }

// Deduplicate removes the readings that the file has twice, or that one of the objects has and no deletion covers.
func (d *Draft) Deduplicate(ctx context.Context, objects []*tier.Object, deletions []tier.Deletion) error {
	c, err := newCursor(d.file, &decoder{zstd: d.store.zstd})
	if err != nil {
		return err
	}
	c.pace = d.store.compactPace.wait
	search := duplicateSearch{store: d.store, objects: objects, deleted: d.store.erasureOf(deletions), found: make(rowSet, d.file.meta.Rows/64+1)}
	for more := true; more; {
		if more, err = search.next(ctx, c); err != nil {
			return err
		}
	}
	if slices.Max(search.found) == 0 {
		return nil
	}
	return d.rewrite(ctx, store.Range{}, &erasure{upTo: max(d.file.meta.Erased, 1), rows: search.found})
}

// duplicateSearch is one call of Deduplicate.
type duplicateSearch struct {
	store   *Store
	objects []*tier.Object
	deleted *erasure
	found   rowSet
	read    int
	rows    []telemetry.Row // reused; Received is the number of the row
}

// duplicateSearchRows are looked up together, and take 5 MiB.
const duplicateSearchRows = 128 << 10

// next examines the next rows. It does not separate those of one series and time.
func (s *duplicateSearch) next(ctx context.Context, c *cursor) (more bool, err error) {
	g := batchBuilder{rows: s.rows[:0], sensors: dictionaryOf{index: map[string]uint32{}}}
	var last head
	for ; ; s.read++ {
		if more, err = c.ready(ctx); err != nil {
			return false, err
		}
		if !more || len(g.rows) >= duplicateSearchRows && c.head != last {
			break
		}
		if last = c.head; !c.file.meta.Rolled || !telemetry.IsRollup(last.sensor) {
			row := c.at(c.row)
			if !s.deleted.takesRow(last.device, last.sensor, math.MaxUint64, &row) { // its correction may equal it
				row.Received = int64(s.read)
				g.add(last.device, last.sensor, row)
			}
		}
		if _, err := c.take(); err != nil {
			return false, err
		}
	}
	background.Of(ctx).Yield()
	b := g.batch()
	s.rows = b.Rows
	b.Rows, b.Deleted = s.distinct(b.Rows), s.deleted.ranges
	return more, s.lookUp(ctx, b)
}

// distinct sorts the rows of each series and time by value, and moves repetitions to s.found.
func (s *duplicateSearch) distinct(rows []telemetry.Row) []telemetry.Row {
	byValue := func(a, b telemetry.Row) int { return cmp.Compare(math.Float64bits(a.Value), math.Float64bits(b.Value)) }
	out := rows[:0]
	for len(rows) > 0 {
		n := 1
		for n < len(rows) && rows[n].Time == rows[0].Time && rows[n].Sensor == rows[0].Sensor && rows[n].Device == rows[0].Device {
			n++
		}
		slices.SortStableFunc(rows[:n], byValue)
		for i, row := range rows[:n] {
			if i > 0 && byValue(row, out[len(out)-1]) == 0 {
				s.found.add(int(row.Received))
			} else {
				out = append(out, row)
			}
		}
		rows = rows[n:]
	}
	return out
}

func (s *duplicateSearch) lookUp(ctx context.Context, b *telemetry.Batch) error {
	f := s.store.newFinder(b)
	defer s.store.decoders.Put(f.decoder)
	f.gone = s.deleted.gone
	var list []store.Segment
	filter := f.objectsOfBatch()
	for _, o := range s.objects {
		if minTime, maxTime, needed := filter(o); needed {
			list = append(list, s.store.objectSegment(o, minTime, maxTime))
		}
	}
	err := f.segments(ctx, list)
	for i, known := range f.known {
		if known {
			s.found.add(int(b.Rows[i].Received))
		}
	}
	return err
}
