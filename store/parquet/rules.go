package parquet

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// suffixRollup marks the temporary file of ApplyRules, which may run beside a compaction or deletion of the same range.
const suffixRollup = ".rollup" + suffixTemp

// nextDue says that no row of a file expires before a time, under one version of the rules.
type nextDue struct {
	version uint64
	at      int64
}

// ApplyRules replaces the expired readings of a shard by hourly rollups, one file after the other at the pace of compaction,
// and returns their number. It may be repeated, but must not run twice at once for one shard.
//
// Only files up to the entry stored are changed. Nothing is done until the store has followed the entry deleted: a rollup
// of deleted and other readings could not be taken apart again.
func (s *Store) ApplyRules(ctx context.Context, shard telemetry.ShardID, e *store.Expiry, stored, deleted uint64) (rows uint64, _ error) {
	done, err := s.begin()
	if err != nil {
		return 0, err
	}
	defer done()
	cached, _ := s.dues.Load(shard)
	known, _ := cached.(map[store.Segment]nextDue)
	dues := map[store.Segment]nextDue{}
	defer s.dues.Store(shard, dues)
	for _, seg := range s.index.segments(shard) {
		if next, ok := known[seg]; ok && next.version == e.Version && next.at > e.Now {
			dues[seg] = next
			continue
		}
		if followed, _ := s.Followed(ctx, shard); followed < deleted { // a peer's file may have arrived meanwhile
			break
		}
		if seg.Rows == 0 || seg.To > stored || seg.MaxReceived >= e.ReceivedBefore {
			continue
		}
		at, err := s.firstDue(ctx, &seg, e)
		if now := time.UnixMicro(e.Now); err == nil && at <= e.Now && (s.cfg.Keeper == nil || !s.cfg.Keeper.Keep(&seg, now, now)) {
			var n uint64
			n, err = s.rollUp(ctx, &seg, e, deleted)
			rows += n
		}
		var damage *CorruptError
		switch {
		case errors.As(err, &damage):
			return rows, errors.Join(err, s.setAsideRange(ctx, shard, store.Range{From: damage.From, To: damage.To}, err))
		case errors.Is(err, ErrNotFound): // it was compacted meanwhile; the next call finds its rows
		case err != nil:
			return rows, fmt.Errorf("apply retention rules to segment %v of shard %d: %w", seg.Range(), shard, err)
		default:
			dues[seg] = nextDue{e.Version, at}
		}
	}
	return rows, nil
}

// HasExpired reports whether ApplyRules would change a file that ends after an entry.
func (s *Store) HasExpired(ctx context.Context, shard telemetry.ShardID, e *store.Expiry, after uint64) (bool, error) {
	done, err := s.begin()
	if err != nil {
		return false, err
	}
	defer done()
	for _, seg := range s.index.segments(shard) {
		if seg.Rows == 0 || seg.To <= after || seg.MaxReceived >= e.ReceivedBefore {
			continue
		}
		at, err := s.firstDue(ctx, &seg, e)
		if errors.Is(err, ErrNotFound) { // it was compacted meanwhile
			continue
		}
		if err != nil || at <= e.Now {
			return err == nil, err
		}
	}
	return false, nil
}

// firstDue returns a time before which no row of a file expires. If that is not after e.Now, one has expired.
func (s *Store) firstDue(ctx context.Context, seg *store.Segment, e *store.Expiry) (int64, error) {
	f, err := s.openSegment(ctx, seg)
	if err != nil {
		return 0, err
	}
	defer f.release()
	return s.firstDueIn(ctx, f, e)
}

func (s *Store) firstDueIn(ctx context.Context, f *segmentFile, e *store.Expiry) (int64, error) {
	seg := &f.meta.Segment
	d, first := &decoder{zstd: s.zstd}, int64(math.MaxInt64)
	for i := range f.groups { // the names are enough for most files
		names, err := d.strings(f, &f.groups[i], colSensor)
		if err != nil {
			return 0, s.damage(ctx, seg, err)
		}
		for _, name := range names {
			if !telemetry.IsRollup(name) {
				first = min(first, e.Shortest(telemetry.SensorOf(name)).Due(seg.MinTime))
			}
		}
	}
	if first > e.Now {
		return first, nil
	}
	c, err := newCursor(f, d)
	if err != nil {
		return 0, s.damage(ctx, seg, err)
	}
	c.pace = s.compactPace.wait
	for first = math.MaxInt64; first > e.Now; {
		ok, err := c.ready(ctx)
		if err == nil && !ok {
			break
		}
		if err == nil && !telemetry.IsRollup(c.head.sensor) {
			first = min(first, e.Of(c.head.device, telemetry.SensorOf(c.head.sensor)).Due(c.head.time))
		}
		for end := c.seriesEnd(); err == nil && c.row < end; {
			_, err = c.take()
		}
		if err != nil {
			return 0, s.damage(ctx, seg, err)
		}
	}
	return first, nil
}

// rollUp writes a file again under its name. One rename replaces the readings by their rollups.
func (s *Store) rollUp(ctx context.Context, seg *store.Segment, e *store.Expiry, deleted uint64) (rows uint64, _ error) {
	temp := s.path(seg.Shard, seg.Range()) + suffixRollup
	o := &roller{expiry: e, emptied: map[string]bool{}}
	now, err := s.mergeInto(ctx, temp, []store.Segment{*seg}, &erasure{upTo: max(seg.Erased, deleted, 1), roller: o})
	if err == nil {
		err = s.exchange(ctx, temp, seg, &now)
	}
	if err != nil {
		if rerr := s.fs.Remove(temp); rerr != nil && !errors.Is(rerr, fs.ErrNotExist) {
			err = errors.Join(err, fmt.Errorf("remove temporary file: %w", rerr))
		}
		return 0, err
	}
	if s.cfg.Keeper != nil && !seg.Rolled {
		s.cfg.Keeper.Expired([]store.Segment{*seg})
	}
	s.metrics.expiredRows.Add(float64(o.expired))
	return o.expired, nil
}

// overlapping returns the segments of the store that share entries with seg, unless one of them has all of it.
func (s *Store) overlapping(seg *store.Segment) (list []store.Segment, covered bool) {
	for _, have := range s.index.segments(seg.Shard) {
		if have.Range().Contains(seg.Range()) {
			return nil, true
		}
		if have.From < seg.To && seg.From < have.To {
			list = append(list, have)
		}
	}
	return list, false
}

// displace adds a peer's file with rollups, which cannot be divided, in the place of the files that it overlaps. One that
// reaches beyond it is set aside, and the rest of its range is fetched next. The turn is held.
func (s *Store) displace(old []store.Segment, seg *store.Segment) error {
	s.replace(old, seg)
	var errs []error
	for i := range old {
		if !seg.Range().Contains(old[i].Range()) {
			why := &OverlapError{Shard: seg.Shard, Range: old[i].Range(), Have: seg.Range()}
			errs = append(errs, s.setAside(seg.Shard, filepath.Base(s.segmentPath(&old[i])), why))
		}
	}
	return errors.Join(errs...)
}
