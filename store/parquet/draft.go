package parquet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// objectRowsMax is a day of about 2,000 devices that send four readings every 10 s. Larger objects would save requests,
	// but a read of the feed may have to decode a whole one within its timeout.
	objectRowsMax = 64 << 20
	// objectFilesMax bounds the memory of a merge, at 1 MiB per input.
	objectFilesMax = 64
	// A query about one device fetches the footer and a row group. These keep the two at similar sizes.
	objectGroups       = 256
	objectGroupRowsMin = 32 << 10

	draftsDir = "drafts"
)

// ErrIndivisible means that a range begins or ends within a flush, or between the rows of a file with rollups.
var ErrIndivisible = errors.New("the segment cannot be divided at this entry")

// Draft is a temporary file on its way to or from the tier. It is for one goroutine, which must close it before the store.
type Draft struct {
	store *Store
	path  string
	file  *segmentFile
}

func (s *Store) newDraft(write func(path string) error) (_ *Draft, err error) {
	dir := filepath.Join(s.cfg.Dir, draftsDir)
	s.objects.drafts.Do(func() { err = s.removeFolder(dir) })
	if err := errors.Join(err, s.fs.MkdirAll(dir)); err != nil {
		return nil, err
	}
	d := &Draft{store: s, path: filepath.Join(dir, strconv.FormatUint(rand.Uint64(), 36)+suffixTemp)}
	defer func() {
		if err != nil {
			d.Close()
		}
	}()
	if err := write(d.path); err != nil {
		return nil, err
	}
	raw, err := s.fs.OpenRead(d.path)
	if err != nil {
		return nil, err
	}
	if d.file, err = newSegmentFile(raw); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrObjectDamaged, err)
	}
	return d, nil
}

// Close removes the file.
func (d *Draft) Close() {
	if d.file != nil {
		d.file.release()
	}
	_ = d.store.fs.Remove(d.path) // the next process removes a leftover
}

// Segment describes the file.
func (d *Draft) Segment() store.Segment { return d.file.meta.Segment }

// Reader returns the bytes of the file.
func (d *Draft) Reader() io.Reader { return io.NewSectionReader(d.file.f, 0, d.file.meta.Bytes) }

// Download returns the file that get writes. It fails with ErrObjectDamaged unless that is intact and has the given range.
func (s *Store) Download(ctx context.Context, shard telemetry.ShardID, r store.Range, get func(io.Writer) error) (*Draft, error) {
	d, err := s.newDraft(func(path string) error { return s.fillTemp(path, get) })
	if err != nil {
		return nil, err
	}
	if seg := d.Segment(); seg.Shard != shard || seg.Range() != r {
		err = fmt.Errorf("it has range %v of shard %d", seg.Range(), seg.Shard)
	} else if err = d.file.verifyBlocks(ctx, nil); err == nil {
		return d, nil
	}
	d.Close()
	return nil, cmp.Or(ctx.Err(), fmt.Errorf("%w: %w", ErrObjectDamaged, err))
}

// NextObject returns the end of the object that should begin at an index: the settled files of one window, as far as they fit.
// It returns from if there are none.
func (s *Store) NextObject(shard telemetry.ShardID, from uint64, now time.Time) uint64 {
	settled, to := s.Settled(shard, now), from
	window := int64(math.MaxInt64)
	var rows uint64
	var files, parts int
	for _, seg := range s.index.segments(shard) {
		if seg.To <= from {
			continue
		}
		files++
		rows += seg.Rows
		parts += seg.Parts
		if seg.To > settled || seg.Expired || s.window(&seg) > window ||
			files > 1 && (files > objectFilesMax || rows > objectRowsMax || parts > compactPartsMax) {
			break
		}
		if to = seg.To; seg.Rows > 0 && window == math.MaxInt64 {
			window = s.window(&seg)
		}
	}
	return to
}

// WindowEnd returns the end of the window of a receive time. Retention counts from there.
func (s *Store) WindowEnd(received int64) int64 {
	window := s.cfg.window().Microseconds()
	return (received/window + 1) * window
}

// Pack merges a range of the local files. It fails with an IncompleteError if some are absent.
func (s *Store) Pack(ctx context.Context, shard telemetry.ShardID, r store.Range) (*Draft, error) {
	defer s.retired.enter()()
	inputs := slices.DeleteFunc(s.Segments(shard), func(seg store.Segment) bool { return seg.Expired || seg.To <= r.From || seg.From >= r.To })
	if gaps := missing(append([]store.Segment{{To: r.From}}, inputs...), r.To); len(gaps) > 0 {
		return nil, &IncompleteError{Shard: shard, Missing: gaps}
	}
	return s.mergeFiles(ctx, inputs, r)
}

// mergeFiles sets a damaged input aside, so that it is fetched from another replica.
func (s *Store) mergeFiles(ctx context.Context, inputs []store.Segment, r store.Range) (*Draft, error) {
	d, err := s.mergeDraft(ctx, fileMerger{inputs: inputs, within: r})
	if errors.Is(err, errRowSum) {
		d, err = s.mergeDraft(ctx, fileMerger{inputs: inputs, within: r, byDigest: true})
	}
	if damage := (*CorruptError)(nil); errors.As(err, &damage) {
		err = errors.Join(err, s.setAsideRange(ctx, damage.Shard, store.Range{From: damage.From, To: damage.To}, err))
	}
	return d, err
}

func objectGroupRows(rows uint64) int {
	return int(min(max(rows/objectGroups, objectGroupRowsMin), groupRows))
}

func (s *Store) mergeDraft(ctx context.Context, m fileMerger) (*Draft, error) {
	var rows uint64
	for i := range m.inputs {
		rows += m.inputs[i].Rows
	}
	m.store, m.group.rowsTarget = s, objectGroupRows(rows)
	return s.newDraft(func(path string) error {
		_, err := s.runMerger(ctx, path, &m)
		return err
	})
}

// rewrite replaces the file by a range of it, without the rows that x takes. x may be nil.
func (d *Draft) rewrite(ctx context.Context, r store.Range, x *erasure) error {
	next, err := d.store.mergeDraft(ctx, fileMerger{inputs: []store.Segment{d.Segment()}, draft: d.file, within: r, without: x, byDigest: true})
	if err == nil {
		d.Close()
		*d = *next
	}
	return err
}

// Cut keeps only the flushes in a range.
func (d *Draft) Cut(ctx context.Context, r store.Range) error { return d.rewrite(ctx, r, nil) }

// Erase removes deleted rows. The deletions ascend by index.
func (d *Draft) Erase(ctx context.Context, deletions []tier.Deletion) error {
	x := d.store.erasureOf(deletions)
	if mentioned, err := d.store.mentions(ctx, d.file, x); err != nil || !mentioned {
		return err
	}
	return d.rewrite(ctx, store.Range{}, x)
}

func (s *Store) erasureOf(deletions []tier.Deletion) *erasure {
	x := &erasure{gone: map[string]telemetry.Deletion{}, ranges: map[string]telemetry.RangeDeletions{}}
	for _, d := range deletions {
		x.upTo = d.Index
		switch {
		case !d.Whole:
			x.ranges[d.Device] = append(x.ranges[d.Device], d.RangeDeletion)
		case s.cfg.Tier.Only: // the range of an object is not that of a log
			x.gone[d.Device] = telemetry.Deletion{Received: max(d.Received, x.gone[d.Device].Received)}
		default:
			x.gone[d.Device] = telemetry.Deletion{Index: d.Index, Received: d.Received}
		}
	}
	return x
}

// ApplyRules replaces expired readings by rollups. It returns their number, and a time before which no other expires.
func (d *Draft) ApplyRules(ctx context.Context, e *store.Expiry) (rows uint64, due int64, err error) {
	if due, err = d.store.firstDueIn(ctx, d.file, e); err != nil || due > e.Now {
		return 0, due, err
	}
	o := &roller{expiry: e, emptied: map[string]bool{}}
	if err := d.rewrite(ctx, store.Range{}, &erasure{upTo: max(d.file.meta.Erased, 1), roller: o}); err != nil {
		return 0, 0, err
	}
	due, err = d.store.firstDueIn(ctx, d.file, e)
	return o.expired, due, err
}

// MatchesFiles reports whether the flushes agree with the local files, as far as those still exist.
func (d *Draft) MatchesFiles(ctx context.Context) (bool, error) {
	s, meta := d.store, d.file.meta
	own, err := (&decoder{zstd: s.zstd}).parts(d.file)
	if err != nil {
		return false, err
	}
	defer s.retired.enter()()
	for _, seg := range s.index.segments(meta.Shard) {
		if seg.Expired || seg.To <= meta.From || seg.From >= meta.To {
			continue
		}
		local, err := s.table(ctx, &seg)
		if err != nil {
			return false, err
		}
		for _, p := range local.parts {
			if p.Messages == 0 || p.To <= meta.From || p.From >= meta.To { // an accepted loss has no messages
				continue
			}
			i, found := slices.BinarySearchFunc(own.parts, p.To, func(x part, to uint64) int { return cmp.Compare(x.To, to) })
			if !found || own.parts[i].Messages != p.Messages || seg.Erased+meta.Erased == 0 && own.parts[i].Digest != p.Digest {
				return false, nil
			}
		}
	}
	return true, nil
}

func (m *fileMerger) openInput(ctx context.Context, seg *store.Segment) (*segmentFile, error) {
	if m.draft != nil && m.draft.acquire() {
		return m.draft, nil
	}
	return m.store.openSegment(ctx, seg)
}

// selectParts drops the parts outside m.within, whose numbers then lie outside m.parts.
func (m *fileMerger) selectParts() error {
	if m.within == (store.Range{}) {
		return nil
	}
	lo := slices.IndexFunc(m.parts, func(p part) bool { return p.From == m.within.From })
	hi := slices.IndexFunc(m.parts, func(p part) bool { return p.To == m.within.To }) + 1
	if lo < 0 || hi <= lo {
		return ErrIndivisible
	}
	m.byDigest = m.byDigest || hi-lo < len(m.parts)
	m.parts = m.parts[lo:hi]
	for _, c := range m.heads {
		c.first -= lo
		var kept uint64
		for i := range c.table.parts {
			if m.keeps(c.first + i) {
				kept += c.table.parts[i].Rows
			}
		}
		if meta := c.file.meta; meta.Rolled && !m.excerpt && kept > 0 && kept < meta.Rows {
			return ErrIndivisible
		}
	}
	return nil
}

func (m *fileMerger) keeps(part int) bool { return part >= 0 && part < len(m.parts) }
