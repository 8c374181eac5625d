package parquet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/rangecache"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

// Tier connects a store to the objects that replace its old files.
type Tier struct {
	// Catalog returns the catalog of a shard, which is empty if the node has no replica.
	Catalog func(context.Context, telemetry.ShardID) (*tier.Catalog, error)
	// Objects is nil if the node has no bucket. It then keeps its files, and queries that need an object fail.
	Objects *rangecache.Cache
	// Only is set for a store without files, which reads the objects of a database.
	Only bool
}

var errCatalogBehind = fmt.Errorf("this replica is catching up with the catalog of the tier: %w", store.ErrUnavailable)

// objectFilter reports whether a query needs an object, and bounds the times of the rows that it may find there.
type objectFilter func(*tier.Object) (minTime, maxTime int64, needed bool)

func anyObject(o *tier.Object) (minTime, maxTime int64, needed bool) {
	minTime, maxTime, _ = o.Bounds()
	return minTime, maxTime, true
}

// objectsWith selects by sorted devices, or nil for all, and by a period.
func objectsWith(devices []string, from, to int64) objectFilter {
	return func(o *tier.Object) (int64, int64, bool) { return o.Times(devices, from, to) }
}

// objectsIn selects the objects that overlap a range of the log.
func objectsIn(r store.Range) objectFilter {
	return func(o *tier.Object) (int64, int64, bool) {
		if o.To <= r.From || o.From >= r.To {
			return 0, 0, false
		}
		return anyObject(o)
	}
}

// evicted returns how many segments at the beginning of a list have no file, and the index at which they end.
func evicted(list []store.Segment) (n int, end uint64) {
	for ; n < len(list) && list[n].Expired && list[n].From == end; n++ {
		end = list[n].To
	}
	return n, end
}

// withObjects replaces the evicted beginning of a list by the objects that a query needs. The ranges between them count as expired.
func (s *Store) withObjects(ctx context.Context, shard telemetry.ShardID, list []store.Segment, filter objectFilter) ([]store.Segment, error) {
	t := &s.cfg.Tier
	if !t.Only && !slices.ContainsFunc(list, func(seg store.Segment) bool { return seg.Expired }) {
		return list, nil
	}
	catalog, err := t.Catalog(ctx, shard)
	if err != nil {
		return nil, err
	}
	n, end := evicted(list)
	if t.Only {
		end = catalog.End
	}
	for i := range list {
		if list[i].Tiered && (i >= n || !catalog.IsBoundary(end)) {
			return nil, errCatalogBehind
		}
	}
	var out []store.Segment
	at := uint64(0)
	skipTo := func(index uint64) {
		if at < index {
			out = append(out, store.Segment{Shard: shard, From: at, To: index, Expired: true})
		}
	}
	for _, o := range catalog.UpTo(end) {
		if minTime, maxTime, needed := filter(o); needed {
			skipTo(o.From)
			out = append(out, s.objectSegment(o, minTime, maxTime))
			at = o.To
		}
	}
	skipTo(end)
	return append(out, list[n:]...), nil
}

func (s *Store) objectSegment(o *tier.Object, minTime, maxTime int64) store.Segment {
	if current, ok := s.objects.rewritten.Get(o); ok {
		o = current
	}
	return store.Segment{
		Shard: o.Shard, From: o.From, To: o.To, Rows: o.Rows, Messages: o.Messages, Bytes: o.Bytes, Digest: o.Digest,
		MinTime: minTime, MaxTime: maxTime, MaxReceived: o.MaxReceived, Rolled: o.Rolled, Object: o,
	}
}

// AllSegments is Segments with the objects of the tier in place of the files that they replace.
func (s *Store) AllSegments(ctx context.Context, shard telemetry.ShardID) ([]store.Segment, error) {
	return s.withObjects(ctx, shard, s.Segments(shard), anyObject)
}

// Evict replaces the files that the catalog has released by a single record, and reports whether there were any.
func (s *Store) Evict(ctx context.Context, shard telemetry.ShardID) (bool, error) {
	done, err := s.begin()
	if err != nil {
		return false, err
	}
	defer done()
	catalog, err := s.cfg.Tier.Catalog(ctx, shard)
	if err != nil || s.cfg.Tier.Objects == nil {
		return false, err
	}
	record := store.Segment{Shard: shard, To: catalog.Released, Expired: true, Tiered: true}
	if _, end := evicted(s.index.segments(shard)); end >= record.To {
		return false, nil
	}
	var rest *Draft
	spanning, spans := s.spanning(shard, record.To)
	if spans && !spanning.Expired {
		if rest, err = s.mergeFiles(ctx, []store.Segment{spanning}, store.Range{From: record.To, To: spanning.To}); errors.Is(err, ErrIndivisible) {
			return false, nil // the next release will include the file
		} else if err != nil {
			return false, err
		}
		defer rest.Close()
	}
	end, err := s.turn(ctx, shard)
	if err != nil {
		return false, err
	}
	defer end()
	if now, _ := s.spanning(shard, record.To); now != spanning || spanning.Expired || len(s.index.segments(shard)) == 0 {
		return false, nil
	}
	return true, s.evict(&record, rest)
}

// spanning returns the segment that has entries on both sides of an index.
func (s *Store) spanning(shard telemetry.ShardID, index uint64) (store.Segment, bool) {
	if seg, ok := s.index.covering(shard, store.Range{From: index - 1, To: index + 1}); ok {
		return seg, true
	}
	return store.Segment{}, false
}

// evict stores the rest of a spanning file, if any, and then the record. After a crash in between, the rest is removed as a
// part of the longer file. The turn is held.
func (s *Store) evict(record *store.Segment, rest *Draft) error {
	old := slices.DeleteFunc(s.Segments(record.Shard), func(seg store.Segment) bool { return seg.From >= record.To })
	var added []store.Segment
	if rest != nil {
		added = append(added, rest.Segment())
		err := s.commit(&added[0], func(w io.Writer) error {
			_, err := io.Copy(w, rest.Reader())
			return err
		})
		if err != nil {
			return fmt.Errorf("divide a segment of shard %d: %w", record.Shard, err)
		}
	}
	if err := s.writeExpired(record); err != nil {
		return fmt.Errorf("evict range %v of shard %d: %w", record.Range(), record.Shard, err)
	}
	s.replace(old, record, added...)
	s.log.Debug("tiered files evicted", "shard", record.Shard, "to", record.To, "files", len(old))
	return nil
}
