package parquet

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// A line of text in the folder of a shard says up to which entry of its log the rows of deleted devices have left its files.
//
//	sluice deleted 1 namespace 0 shard 7 to 4711 seal 0123456789abcdef
const (
	followedName   = "deleted.txt"
	followedFormat = "sluice deleted 1 namespace %d shard %d to %d "
)

func (s *Store) followedLine(shard telemetry.ShardID, upTo uint64) []byte {
	b := fmt.Appendf(nil, followedFormat, s.cfg.Namespace, shard, upTo)
	return fmt.Appendf(b, "seal %016x\n", xxh3.Hash(b))
}

// loadFollowed reads that line. One that cannot be read says nothing: the files are looked through again.
func (s *Store) loadFollowed(shard telemetry.ShardID) error {
	f, err := s.fs.OpenRead(filepath.Join(s.dir(shard), followedName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("open %s: %w", followedName, err)
	}
	b, err := io.ReadAll(io.NewSectionReader(f, 0, expiredBytesMax))
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("read %s: %w", followedName, err)
	}
	var ns, id uint32
	var upTo uint64
	if _, err := fmt.Sscanf(string(b), followedFormat, &ns, &id, &upTo); err == nil && bytes.Equal(b, s.followedLine(shard, upTo)) {
		s.setFollowed(shard, upTo)
	}
	return nil
}

func (s *Store) setFollowed(shard telemetry.ShardID, upTo uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.followed[shard] = upTo
}

// Followed is up to which entry of a shard's log the rows of deleted devices have left its files.
func (s *Store) Followed(_ context.Context, shard telemetry.ShardID) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.followed[shard], nil
}

// writeFollowed makes that durable. The turn is held.
func (s *Store) writeFollowed(shard telemetry.ShardID, upTo uint64) error {
	if err := s.folder(shard); err != nil {
		return err
	}
	path := filepath.Join(s.dir(shard), followedName)
	err := s.fillTemp(path+suffixTemp, func(f io.Writer) error {
		_, err := f.Write(s.followedLine(shard, upTo))
		return err
	})
	if err == nil {
		err = s.fs.Rename(path+suffixTemp, path)
	}
	if err == nil {
		err = s.fs.SyncDir(s.dir(shard))
	}
	if err != nil {
		return fmt.Errorf("record the deletions applied to shard %d: %w", shard, err)
	}
	s.setFollowed(shard, upTo)
	return nil
}

// unfollow is called before a file of a peer is taken in, which may not have followed. The turn is held.
func (s *Store) unfollow(seg *store.Segment) error {
	s.installed.CompareAndSwap(seg.Shard, false, true)
	if upTo, _ := s.Followed(context.Background(), seg.Shard); upTo <= seg.From {
		return nil
	}
	return s.writeFollowed(seg.Shard, seg.From)
}

// Delete takes the rows of deleted devices out of a shard's files, one file after the other at the pace of compaction, and
// remembers that everything up to an entry is followed. All rows of entries up to there have to be stored before. Files that
// hold nothing of these devices stay as they are. After an error it may be repeated.
func (s *Store) Delete(ctx context.Context, shard telemetry.ShardID, list []telemetry.Deletion, upTo uint64) error {
	done, err := s.begin()
	if err != nil {
		return err
	}
	defer done()
	began, gone := time.Now(), make(map[string]telemetry.Deletion, len(list))
	for _, d := range list {
		gone[d.Device] = d
	}
	rows, err := s.erase(ctx, shard, erasure{gone: gone, upTo: upTo}, func() error { return s.endDelete(shard, upTo) })
	if err == nil && len(list) > 0 {
		s.log.Info("rows of deleted devices removed", "shard", shard, "devices", len(list), "rows", rows, "dur", time.Since(began))
	}
	return err
}

// erase rewrites files until none has rows that x takes, then calls finish while it holds the turn.
func (s *Store) erase(ctx context.Context, shard telemetry.ShardID, x erasure, finish func() error) (rows uint64, _ error) {
	clean := map[store.Segment]bool{}
	for {
		seg, ok := s.unclean(shard, x.upTo, clean)
		if !ok {
			if last, err := s.endErase(ctx, shard, x.upTo, clean, finish); last || err != nil {
				return rows, err
			}
			continue
		}
		now, err := s.without(ctx, &seg, x.forSegment(&seg))
		var damage *CorruptError
		switch {
		case errors.As(err, &damage):
			return rows, errors.Join(err, s.setAsideRange(ctx, shard, store.Range{From: damage.From, To: damage.To}, err))
		case errors.Is(err, ErrNotFound): // it was merged meanwhile, for example
			if err := ctx.Err(); err != nil {
				return rows, err
			}
			continue
		case err != nil:
			return rows, fmt.Errorf("remove deleted rows from segment %v of shard %d: %w", seg.Range(), shard, err)
		}
		clean[now], rows = true, rows+seg.Rows-now.Rows
	}
}

// unclean is a file that may still have what was deleted up to an entry.
func (s *Store) unclean(shard telemetry.ShardID, upTo uint64, clean map[store.Segment]bool) (store.Segment, bool) {
	for _, seg := range s.index.segments(shard) {
		if !seg.Expired && seg.From < upTo && !clean[seg] {
			return seg, true
		}
	}
	return store.Segment{}, false
}

// endErase calls finish if all files are present and clean. Another one may have arrived meanwhile.
func (s *Store) endErase(ctx context.Context, shard telemetry.ShardID, upTo uint64, clean map[store.Segment]bool, finish func() error) (last bool, err error) {
	end, err := s.turn(ctx, shard)
	if err != nil {
		return false, err
	}
	defer end()
	if _, more := s.unclean(shard, upTo, clean); more {
		return false, nil
	}
	if gaps := missing(s.index.segments(shard), upTo); len(gaps) > 0 {
		return false, &IncompleteError{Shard: shard, Missing: gaps}
	}
	return true, finish()
}

// endDelete records that all files are clean. Files that were set aside as damaged are removed: their content is unknown, and
// they have been replaced. The turn is held.
func (s *Store) endDelete(shard telemetry.ShardID, upTo uint64) error {
	if installed, ok := s.installed.LoadAndDelete(shard); ok && installed.(bool) {
		return errInstalled
	}
	names, err := s.fs.List(s.dir(shard))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("list directory: %w", err)
	}
	for _, name := range names {
		of, aside := strings.CutSuffix(name, suffixDamaged)
		if r, ok := rangeOf(of); !aside || !ok || r.From >= upTo {
			continue
		}
		if err := s.fs.Remove(filepath.Join(s.dir(shard), name)); err != nil {
			return fmt.Errorf("remove a damaged file that may have rows of deleted devices: %w", err)
		}
		s.log.Warn("damaged file removed: it may have had rows of deleted devices", "shard", shard, "path", name)
	}
	return s.writeFollowed(shard, upTo)
}

// without writes a file again without deleted rows, under its name, and returns what it is then. A file that has nothing of
// them stays.
func (s *Store) without(ctx context.Context, seg *store.Segment, x *erasure) (store.Segment, error) {
	if len(x.gone)+len(x.ranges) == 0 {
		return *seg, nil
	}
	f, err := s.openSegment(ctx, seg)
	if err != nil {
		return store.Segment{}, err
	}
	defer f.release()
	has, err := s.mentions(ctx, f, x)
	if err != nil {
		return store.Segment{}, s.damage(ctx, seg, err)
	}
	if !has {
		return *seg, nil
	}
	temp := s.path(seg.Shard, seg.Range()) + suffixMerge
	now, err := s.thin(ctx, temp, seg, f, x)
	if err == nil && now.Digest != seg.Digest {
		if err = s.exchange(ctx, temp, seg, &now); err == nil {
			return now, nil
		}
	}
	if rerr := s.fs.Remove(temp); rerr != nil && !errors.Is(rerr, fs.ErrNotExist) {
		err = errors.Join(err, fmt.Errorf("remove temporary file: %w", rerr))
	}
	return *seg, err
}

// mentions reports whether a file has something of one of the devices.
func (s *Store) mentions(ctx context.Context, f *segmentFile, x *erasure) (bool, error) {
	d := s.decoder()
	defer s.decoders.Put(d)
	is := func(device string) bool { _, ok := x.gone[device]; return ok || x.ranges[device] != nil }
	for i := range f.groups {
		names, err := d.strings(f, &f.groups[i], colDevice)
		if err != nil || slices.ContainsFunc(names, is) {
			return err == nil, err
		}
	}
	if len(x.gone) == 0 && !x.takesAttributes() {
		return false, nil
	}
	t, err := d.parts(f)
	if err != nil {
		return false, err
	}
	for i := range t.parts {
		if err := s.compactPace.wait(ctx, t.parts[i].extra.size); err != nil {
			return false, err
		}
		var b telemetry.Batch
		if err := d.extraOf(f, &t.parts[i], &b); err != nil {
			return false, err
		}
		if slices.ContainsFunc(b.Updates, func(u telemetry.DeviceUpdate) bool { return is(u.Device) }) ||
			slices.ContainsFunc(b.Anomalies, func(a telemetry.Anomaly) bool { return is(a.Device) }) {
			return true, nil
		}
	}
	return false, nil
}

// thin writes what stays of a file to a temporary one.
func (s *Store) thin(ctx context.Context, temp string, seg *store.Segment, f *segmentFile, x *erasure) (now store.Segment, err error) {
	if seg.Parts > 1 {
		return s.mergeInto(ctx, temp, []store.Segment{*seg}, x)
	}
	batches, err := s.extractParts(ctx, f, 0, 1)
	if err != nil {
		return now, s.damage(ctx, seg, err)
	}
	b := x.left(batches[0])
	if now, err = check(b, s.cfg.Namespace); err != nil {
		return now, err
	}
	now.Digest, now.Erased, now.Rolled = Digest(b), x.upTo, seg.Rolled
	enc, err := s.encoder(ctx)
	if err != nil {
		return now, err
	}
	defer s.putEncoder(enc)
	file, err := enc.encode(b, &metadata{Segment: now, Namespace: s.cfg.Namespace})
	if err != nil {
		return now, err
	}
	now.Bytes = int64(len(file))
	return now, s.fillTemp(temp, func(w io.Writer) error {
		_, err := w.Write(file)
		return err
	})
}

// exchange puts a file in the place of another one of the same name.
func (s *Store) exchange(ctx context.Context, temp string, old, now *store.Segment) error {
	end, err := s.turn(ctx, old.Shard)
	if err != nil {
		return err
	}
	defer end()
	if have, _, _ := s.index.find(old.Shard, old.Range()); have != *old {
		return ErrNotFound
	}
	s.names.Lock()
	if err = s.fs.Rename(temp, s.segmentPath(now)); err == nil {
		s.index.replace([]store.Segment{*old}, *now)
		s.cache.evict(keyOf(now))
	}
	s.names.Unlock()
	if err != nil {
		return fmt.Errorf("rename to final name: %w", err)
	}
	s.gauges()
	if err := s.fs.SyncDir(s.dir(old.Shard)); err != nil {
		return fmt.Errorf("sync directory: %w", err)
	}
	return nil
}

// erasure says what does not stay of a file, and has the digests of what does.
type erasure struct {
	gone    map[string]telemetry.Deletion
	ranges  map[string]telemetry.RangeDeletions
	upTo    uint64
	parts   []part
	digests []*digester
	roller  *roller // not nil: rows expire, too
	rows    rowSet  // further rows that are taken, by their numbers in the file
	seen    int     // rows so far
}

// takes reports whether a row of a flush that ended at an entry goes. Usually its receipt would say it. But a node may have dated it
// into the future, and then it helps that the whole flush was before the deletion.
func (x *erasure) takes(device string, to uint64, received int64) bool {
	d, ok := x.gone[device]
	return ok && (to <= d.Index || received <= d.Received)
}

func (x *erasure) takesRow(device, sensor string, to uint64, r *telemetry.Row) bool {
	return x.takes(device, to, r.Received) || x.ranges[device].Covers(sensor, r.Time, r.Received)
}

// forSegment returns a new erasure for one file, without the ranges that cannot affect it.
func (x *erasure) forSegment(seg *store.Segment) *erasure {
	out := &erasure{gone: x.gone, ranges: map[string]telemetry.RangeDeletions{}, upTo: x.upTo}
	for device, list := range x.ranges {
		for _, d := range list {
			if seg.From < d.Index && (d.Attribute || d.From <= seg.MaxTime && seg.MinTime < d.To) {
				out.ranges[device] = append(out.ranges[device], d)
			}
		}
	}
	return out
}

// extra takes out what the batch says of devices.
func (x *erasure) extra(b *telemetry.Batch) {
	b.Updates = slices.DeleteFunc(b.Updates, func(u telemetry.DeviceUpdate) bool {
		return x.takes(u.Device, b.To, math.MaxInt64) || x.roller != nil && x.roller.emptied[u.Device]
	})
	for i := range b.Updates {
		x.takeAttributes(&b.Updates[i], b.To)
	}
	b.Anomalies = slices.DeleteFunc(b.Anomalies, func(a telemetry.Anomaly) bool { return x.takes(a.Device, b.To, math.MaxInt64) })
}

// left is what stays of a batch.
func (x *erasure) left(b *telemetry.Batch) *telemetry.Batch {
	g := batchBuilder{sensors: dictionaryOf{index: map[string]uint32{}}}
	for i := range b.Rows {
		if r := &b.Rows[i]; !x.takesRow(b.Devices[r.Device], b.Sensors[r.Sensor], b.To, r) {
			g.add(b.Devices[r.Device], b.Sensors[r.Sensor], *r)
		}
	}
	out := g.batch()
	out.Namespace, out.Shard, out.From, out.To, out.Messages = b.Namespace, b.Shard, b.From, b.To, b.Messages
	out.Updates, out.Anomalies, out.Entries = b.Updates, b.Anomalies, b.Entries
	x.extra(out)
	return out
}

// begin prepares the figures of what stays of the parts of a merger.
func (x *erasure) begin(m *fileMerger) {
	x.parts = make([]part, len(m.parts))
	for i := range m.parts {
		x.digests = append(x.digests, newDigester(m.store.cfg.Namespace, m.inputs[0].Shard, store.Range{From: m.parts[i].From, To: m.parts[i].To}, digestPartBytes))
	}
}

// row takes a row of a part into account and reports whether it stays.
func (x *erasure) row(p *part, i int, device, sensor string, r *telemetry.Row) bool {
	x.seen++
	if x.rows.has(x.seen-1) || x.takesRow(device, sensor, p.To, r) {
		return false
	}
	x.parts[i].count(r)
	x.digests[i].row(device, sensor, r)
	return true
}

// end gives a part the figures of what stays of it, and returns the raw bytes of its extra.
func (x *erasure) end(p *part, i int, b *telemetry.Batch) ([]byte, error) {
	b.To = p.To
	x.extra(b)
	have := &x.parts[i]
	p.Rows, p.MinTime, p.MaxTime, p.MaxReceived = have.Rows, have.MinTime, have.MaxTime, have.MaxReceived
	p.Digest = x.digests[i].end(p.Messages, b.Updates, b.Anomalies)
	return appendExtra(nil, b)
}
