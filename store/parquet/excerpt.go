package parquet

import (
	"context"
	"io"
	"os"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/rangecache"
)

// Extracting a flush decodes its whole file. The feed therefore reads a large object through excerpts of consecutive flushes,
// which are kept in the disk cache. An object is decoded once for each.
const (
	excerptRowsMin = 256 << 10
	excerptsMax    = 32
)

// partsReader reads the parts [lo, hi) of a file.
type partsReader func(f *segmentFile, parts []part, lo, hi int) error

// throughExcerpt returns a reader that passes only the first excerpt of an object on to read.
func (s *Store) throughExcerpt(ctx context.Context, seg *store.Segment, read partsReader) partsReader {
	if seg.Object == nil || seg.Rows <= excerptRowsMin {
		return read
	}
	return func(f *segmentFile, parts []part, lo, hi int) error {
		first, end := excerptAround(parts, lo, max(excerptRowsMin, seg.Rows/excerptsMax))
		excerpt, done, err := s.openExcerpt(ctx, seg, f, store.Range{From: parts[first].From, To: parts[end-1].To})
		if err != nil {
			return err
		}
		defer done()
		return read(excerpt, parts[first:end], lo-first, min(hi, end)-first)
	}
}

// excerptAround returns the parts [first, end) of the excerpt that contains one part.
func excerptAround(parts []part, wanted int, rowsMin uint64) (first, end int) {
	for end <= wanted {
		first = end
		for rows := uint64(0); end < len(parts) && rows < rowsMin; end++ {
			rows += parts[end].Rows
		}
	}
	return first, end
}

func (s *Store) openExcerpt(ctx context.Context, seg *store.Segment, object *segmentFile, r store.Range) (_ *segmentFile, done func(), _ error) {
	key := rangecache.Extent{Key: seg.Object.Key() + r.String(), Version: objectOf(seg).Sum}
	if cached := s.cfg.Tier.Objects.Open(key); cached != nil {
		if f, err := newSegmentFile(cachedFile{cached}); err == nil {
			if f.verifyBlocks(ctx, nil) == nil {
				return f, f.release, nil
			}
			f.release()
		}
	}
	d, err := s.mergeDraft(ctx, fileMerger{inputs: []store.Segment{*seg}, draft: object, within: r, excerpt: true})
	if err != nil {
		return nil, nil, err
	}
	if b, err := io.ReadAll(d.Reader()); err == nil {
		s.cfg.Tier.Objects.Put(key, b)
	}
	return d.file, d.Close, nil
}

// cachedFile implements vfs.File.
type cachedFile struct{ *os.File }

func (f cachedFile) Fdatasync() error     { return f.Sync() }
func (f cachedFile) Size() (int64, error) { return f.Seek(0, io.SeekEnd) }
