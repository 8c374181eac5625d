package parquet

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/parquet-go/parquet-go/format"
	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/internal/lib/lru"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/rangecache"
	"github.com/sluice-iot/sluice/store/tier"
)

const (
	// footersBytes holds the parsed page indexes of about a year of one shard with 1,000 devices.
	footersBytes = 128 << 20
	// pageIndexBytes is the memory of one page in a parsed index.
	pageIndexBytes = 320
	// rewrittenMax bounds the objects that are known to be newer than their catalog.
	rewrittenMax = 1 << 16
)

var (
	// ErrObjectDamaged means that an object in the bucket is not the expected file.
	ErrObjectDamaged = errors.New("the object is damaged")

	errNoBucket = errors.New("this node has no bucket: configure the same one on all nodes")
	// errRewritten makes a query start again with the new version of an object.
	errRewritten = fmt.Errorf("the object was rewritten: %w", ErrNotFound)
)

// objectState is the memory of a store about objects.
type objectState struct {
	footers   *lru.Cache[rangecache.Extent, *segmentFile]
	rewritten *lru.Cache[*tier.Object, *tier.Object] // by the entry of the catalog
	damaged   sync.Map                               // error by *tier.Object
	resume    sync.Map                               // time.Time by shard, see findInTier
	drafts    sync.Once
}

// objectError names the object that a query has failed to read. It is no CorruptError, because no replica can repair it.
func objectError(o *tier.Object, err error) error {
	if errors.Is(err, errRewritten) {
		return fmt.Errorf("%w: %w", errRewritten, errReplaced)
	}
	return fmt.Errorf("read tiered object %s: %w: %w", o.Key(), err, store.ErrUnavailable)
}

// ObjectDamage returns the damage that a query has found in an object, or nil.
func (s *Store) ObjectDamage(o *tier.Object) error {
	found, _ := s.objects.damaged.Load(o)
	err, _ := found.(error)
	return err
}

// objectReader reads an object for one goroutine, through the cache.
type objectReader struct {
	ctx    context.Context // of the query, because the decoders take none
	store  *Store
	object *tier.Object
	tail   rangecache.Extent
	onMiss func() // unless nil, called before a request

	extent rangecache.Extent // the current one
	data   io.ReaderAt
}

// openObject is file for a segment in the tier.
func (s *Store) openObject(ctx context.Context, o *tier.Object) (*segmentFile, error) {
	if s.cfg.Tier.Objects == nil {
		return nil, objectError(o, errNoBucket)
	}
	r := &objectReader{ctx: ctx, store: s, object: o, tail: tailOf(o)}
	parsed, ok := s.objects.footers.Get(r.tail)
	if !ok {
		var err error
		if parsed, err = r.parse(); err != nil {
			return nil, objectError(o, err)
		}
		weight := int64(len(parsed.meta.Summaries) + 4*len(parsed.meta.Blocks) + 4*pageIndexBytes)
		for i := range parsed.groups {
			weight += pageIndexBytes * int64(1+len(parsed.groups[i].pages))
		}
		s.objects.footers.Put(r.tail, parsed, weight)
	}
	f := &segmentFile{remote: r, meta: parsed.meta, groups: parsed.groups, regions: parsed.regions}
	f.refs.Store(1)
	return f, nil
}

func tailOf(o *tier.Object) rangecache.Extent {
	return rangecache.Extent{Key: o.Key(), Version: o.Sum, From: o.Tail, To: o.Bytes}
}

// parse reads the footer and the page index.
func (r *objectReader) parse() (_ *segmentFile, err error) {
	defer r.close()
	defer guard(&err)
	f := &segmentFile{remote: r}
	var md *format.FileMetaData
	decode := func(data io.ReaderAt) (err error) {
		md, f.meta, err = readFooterAt(func(p []byte, at int64) (int, error) { return data.ReadAt(p, at-r.tail.From) }, r.object.Bytes, tailBytes)
		if err == nil && f.meta.Digest != r.object.Digest {
			return errors.New("its footer differs from the catalog")
		}
		return err
	}
	if !r.openCached(r.tail) || decode(r.data) != nil {
		if err := r.fetch(r.tail, func(b []byte) error { return decode(bytes.NewReader(b)) }); err != nil {
			return nil, err
		}
	}
	err = f.loadIndex(md)
	f.remote = nil
	return f, err
}

func (r *objectReader) close() {
	if cached, ok := r.data.(io.Closer); ok {
		_ = cached.Close() // read only
	}
	r.data = nil
}

// openCached makes an extent the current one, if that needs no request.
func (r *objectReader) openCached(e rangecache.Extent) bool {
	if r.data == nil || r.extent != e {
		r.close()
		if cached := r.store.cfg.Tier.Objects.Open(e); cached != nil {
			r.extent, r.data = e, cached
		}
	}
	return r.data != nil
}

// fetch requests an extent and makes it the current one.
func (r *objectReader) fetch(e rangecache.Extent, verify func([]byte) error) error {
	r.close()
	var invalid error
	b, err := r.store.cfg.Tier.Objects.Fetch(r.ctx, e, func(b []byte) error {
		invalid = verify(b)
		return invalid
	})
	switch {
	case invalid != nil || errors.Is(err, io.ErrUnexpectedEOF):
		return r.diagnose(err, invalid != nil)
	case err == nil:
		r.extent, r.data = e, bytes.NewReader(b)
	}
	return err
}

// readBlocks fills b with verified blocks from an offset, which contain a region.
func (r *objectReader) readBlocks(f *segmentFile, b []byte, at int64, wanted region) error {
	e := r.extentOf(f, wanted)
	if !r.openCached(e) && r.onMiss != nil {
		r.onMiss()
	}
	if r.openCached(e) {
		if _, err := r.data.ReadAt(b, at-e.From); err == nil && f.checkBlocks(b, at) == nil {
			return nil
		}
	}
	if err := r.fetchBlocks(f, e); err != nil {
		return err
	}
	_, err := r.data.ReadAt(b, at-e.From)
	return err
}

func (r *objectReader) fetchBlocks(f *segmentFile, e rangecache.Extent) error {
	return r.fetch(e, func(b []byte) error { return f.checkBlocks(b[:min(e.To, f.meta.Body)-e.From], e.From) })
}

// diagnose explains invalid or missing bytes. Deletions and retention rules replace an object under its key before the catalog
// says so, and the catalog of a restored cluster is older still. A query then continues with the new version.
func (r *objectReader) diagnose(cause error, invalid bool) error {
	objects, o := r.store.cfg.Tier.Objects, r.object
	size, failed := objects.Size(r.ctx, o.Key())
	var meta *metadata
	var err error
	if failed == nil {
		meta, err, failed = r.store.requestFooter(r.ctx, o.Key(), size)
	}
	switch {
	case failed != nil:
		return failed
	case err != nil:
		cause = err
	case meta.Shard != o.Shard || meta.From != o.From || meta.To != o.To || meta.Messages != o.Messages:
		cause = errors.New("it is a different file")
	case meta.Digest != o.Digest || size != o.Bytes:
		return r.noteRewritten(meta)
	case !invalid:
		return fmt.Errorf("the bucket closed the connection: %w", cause)
	}
	err = fmt.Errorf("%w: %w", ErrObjectDamaged, cause)
	r.store.objects.damaged.Store(o, err)
	return err
}

func (r *objectReader) noteRewritten(meta *metadata) error {
	catalog, err := r.store.cfg.Tier.Catalog(r.ctx, meta.Shard)
	if err != nil {
		return err
	}
	current := *r.object
	current.Rows, current.Digest, current.Rolled = meta.Rows, meta.Digest, meta.Rolled
	current.Bytes, current.Tail = meta.Bytes, meta.Body/blockBytes*blockBytes
	current.Sum = xxh3.HashSeed(meta.Digest[:], uint64(meta.Bytes)) // only identifies cached extents
	if listed := catalog.After(meta.From); len(listed) > 0 && listed[0].Key() == current.Key() {
		r.store.objects.rewritten.Put(listed[0], &current, 1)
	}
	return errRewritten
}

// requestFooter reads a footer without the cache. It tells an invalid footer from a failed request.
func (s *Store) requestFooter(ctx context.Context, key string, size int64) (meta *metadata, invalid, failed error) {
	_, meta, invalid = readFooterAt(func(p []byte, at int64) (int, error) {
		var b []byte
		b, failed = s.cfg.Tier.Objects.Read(ctx, key, at, at+int64(len(p)))
		return copy(p, b), failed
	}, size, footerGuessBytes)
	return meta, invalid, failed
}

// ProbeObject returns the description in the footer of an object.
func (s *Store) ProbeObject(ctx context.Context, key string, size int64) (store.Segment, error) {
	meta, invalid, failed := s.requestFooter(ctx, key, size)
	switch {
	case failed != nil:
		return store.Segment{}, failed
	case invalid != nil:
		return store.Segment{}, fmt.Errorf("%w: %w", ErrObjectDamaged, invalid)
	}
	return meta.Segment, nil
}

// objectOf returns the object that a segment stands for, or nil for a local file.
func objectOf(seg *store.Segment) *tier.Object {
	o, _ := seg.Object.(*tier.Object)
	return o
}
