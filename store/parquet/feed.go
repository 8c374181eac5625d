package parquet

import (
	"context"
	"errors"
	"fmt"
	"sort"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// ReadFeed implements tail.Store. It returns consecutive flushes of one file.
func (s *Store) ReadFeed(ctx context.Context, shard telemetry.ShardID, from, upTo uint64, _ telemetry.Watermarks, rowsMax int) (batches []*telemetry.Batch, to uint64, err error) {
	err = s.feedSegments(ctx, shard, from, upTo, func(list []store.Segment) error {
		seg := &list[0]
		switch {
		case seg.From > from:
			return &IncompleteError{Shard: shard, Missing: []store.Range{{From: from, To: seg.From}}}
		case seg.Expired:
			return &store.DroppedError{To: seg.To}
		}
		return s.feedParts(ctx, seg, from, upTo, s.throughExcerpt(ctx, seg, func(f *segmentFile, parts []part, lo, hi int) (err error) {
			end, rows := lo+1, parts[lo].Rows
			for ; end < hi && rows+parts[end].Rows <= uint64(rowsMax); end++ {
				rows += parts[end].Rows
			}
			if to = min(parts[end-1].To, upTo); rows == 0 {
				return nil
			}
			if batches, err = s.extractParts(ctx, f, lo, end); err != nil {
				return s.damage(ctx, seg, err)
			}
			return nil
		}))
	})
	return batches, to, err
}

// CountFeed implements tail.Store.
func (s *Store) CountFeed(ctx context.Context, shard telemetry.ShardID, from, upTo uint64) (rows uint64, err error) {
	err = s.feedSegments(ctx, shard, from, upTo, func(list []store.Segment) (err error) {
		rows = 0
		for i := 0; i < len(list) && err == nil; i++ {
			seg := &list[i]
			if seg.Rows == 0 || seg.From >= from && seg.To <= upTo {
				rows += seg.Rows
				continue
			}
			err = s.feedParts(ctx, seg, from, upTo, func(_ *segmentFile, parts []part, lo, hi int) error {
				for _, p := range parts[lo:hi] {
					rows += p.Rows
				}
				return nil
			})
		}
		return err
	})
	return rows, err
}

// feedSegments calls read with the segments that overlap (from, upTo], and again if one is replaced meanwhile.
func (s *Store) feedSegments(ctx context.Context, shard telemetry.ShardID, from, upTo uint64, read func([]store.Segment) error) error {
	done, err := s.begin()
	if err != nil {
		return err
	}
	defer done()
	defer s.retired.enter()()
	for range readAttempts {
		var list []store.Segment
		if list, err = s.withObjects(ctx, shard, s.index.segments(shard), objectsIn(store.Range{From: from, To: upTo})); err != nil {
			return err
		}
		list = list[sort.Search(len(list), func(i int) bool { return list[i].To > from }):]
		list = list[:sort.Search(len(list), func(i int) bool { return list[i].From >= upTo })]
		if len(list) == 0 {
			return &IncompleteError{Shard: shard, Missing: []store.Range{{From: from, To: upTo}}}
		}
		if err = read(list); !errors.Is(err, ErrNotFound) {
			return err
		}
	}
	return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
}

// feedParts opens a segment. Its parts [lo, hi) overlap (from, upTo].
func (s *Store) feedParts(ctx context.Context, seg *store.Segment, from, upTo uint64, read partsReader) error {
	f, err := s.file(ctx, seg)
	if err != nil {
		return err
	}
	defer f.release()
	t, err := (&decoder{zstd: s.zstd}).parts(f)
	if err != nil {
		return s.corrupt(seg, err)
	}
	lo := sort.Search(len(t.parts), func(i int) bool { return t.parts[i].To > from })
	hi := sort.Search(len(t.parts), func(i int) bool { return t.parts[i].From >= upTo })
	return read(f, t.parts, lo, hi)
}
