package parquet

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sort"
	"sync"

	"github.com/parquet-go/parquet-go/format"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/rangecache"
	"github.com/sluice-iot/sluice/store/tier"
)

// A request takes as long as reading megabytes. Objects are therefore fetched in whole row groups, many at a time.
const (
	prefetchMax = 16
	// sideBytes is the unit of requests for summaries, alerts and other data outside row groups.
	sideBytes = 64 << 10
)

// region is a range of a file; to is exclusive.
type region struct{ from, to int64 }

func (p pieceOfFile) region() region { return region{p.at, p.at + p.size} }

// regionsOf returns the row groups of a file, followed by its page index.
func regionsOf(md *format.FileMetaData) (regions []region) {
	index := region{from: math.MaxInt64}
	for i := range md.RowGroups {
		g := &md.RowGroups[i]
		regions = append(regions, region{g.FileOffset, g.FileOffset + g.TotalCompressedSize})
		for c := range g.Columns {
			chunk := &g.Columns[c]
			index.from = min(index.from, cmp.Or(chunk.ColumnIndexOffset, chunk.OffsetIndexOffset))
			index.to = max(index.to, chunk.OffsetIndexOffset+int64(chunk.OffsetIndexLength))
		}
	}
	return append(regions, index)
}

// extentOf returns the whole blocks that are requested and cached for a region.
func (r *objectReader) extentOf(f *segmentFile, wanted region) rangecache.Extent {
	e, unit := r.tail, int64(sideBytes)
	if wanted.from >= e.From {
		return e
	}
	i := sort.Search(len(f.regions), func(i int) bool { return f.regions[i].to >= wanted.to })
	if i < len(f.regions) && f.regions[i].from <= wanted.from {
		wanted, unit = f.regions[i], blockBytes
	}
	e.From, e.To = wanted.from/unit*unit, min(f.meta.Body, (wanted.to+unit-1)/unit*unit)
	return e
}

// prefetcher fills the cache concurrently. It ignores errors, because a query reports those of the data that it needs.
type prefetcher struct {
	store   *Store
	tasks   sync.WaitGroup
	started map[rangecache.Extent]bool
}

// add starts a request for a region of an open object unless it is cached, and reports whether more may be added.
func (p *prefetcher) add(f *segmentFile, wanted region) bool {
	r := &objectReader{ctx: f.remote.ctx, store: p.store, object: f.remote.object, tail: f.remote.tail}
	if e := r.extentOf(f, wanted); !p.started[e] && !p.store.cfg.Tier.Objects.Has(e) {
		p.started[e] = true
		p.tasks.Go(func() { _ = r.fetchBlocks(f, e) })
	}
	return len(p.started) < prefetchMax
}

// prefetch waits for the requests that choose adds.
func (s *Store) prefetch(choose func(*prefetcher)) {
	p := &prefetcher{store: s, started: map[rangecache.Extent]bool{}}
	choose(p)
	p.tasks.Wait()
}

// prefetchFooters loads the footers of the objects among some segments.
func (s *Store) prefetchFooters(ctx context.Context, list []store.Segment) {
	var tasks sync.WaitGroup
	for i := range list {
		if o := objectOf(&list[i]); o != nil && !s.hasFooter(o) {
			tasks.Go(func() { _, _ = s.openObject(ctx, o) }) // it holds no file before the first read
		}
	}
	tasks.Wait()
}

func (s *Store) hasFooter(o *tier.Object) bool {
	_, ok := s.objects.footers.Get(tailOf(o))
	return ok
}

// openParsed returns an object whose footer is in memory, or nil. The result is not read, and needs no release.
func (s *Store) openParsed(ctx context.Context, seg *store.Segment) *segmentFile {
	if seg.Object == nil || !s.hasFooter(objectOf(seg)) {
		return nil
	}
	f, _ := s.openObject(ctx, objectOf(seg))
	return f
}

// readAhead prefetches the device's pages in an object and the following ones. Their number doubles, so that a query with
// a small limit makes few requests.
func (m *merger) readAhead(ctx context.Context, current source) {
	var later []source
	for _, src := range m.heap {
		if src.run == nil && src.page == wholeSegment && src.segment.Object != nil {
			later = append(later, src)
		}
	}
	sort.Slice(later, func(i, j int) bool { return m.before(&later[i], &later[j]) })
	list := []store.Segment{*current.segment}
	for _, src := range later[:min(m.ahead, len(later))] {
		list = append(list, *src.segment)
	}
	m.ahead = min(2*m.ahead+1, prefetchMax-1)
	m.store.prefetchFooters(ctx, list)
	m.store.prefetch(func(p *prefetcher) {
		for i := range list {
			if f := m.store.openParsed(ctx, &list[i]); f != nil && !m.addPages(p, f) {
				return
			}
		}
	})
}

func (m *merger) addPages(p *prefetcher, f *segmentFile) (more bool) {
	for gi := range f.groups {
		for pi := range f.groups[gi].pages {
			page, wanted := &f.groups[gi].pages[pi], f.regions[gi]
			if m.step > 0 && page.summary.period > 0 && m.step%page.summary.period == 0 {
				wanted = page.summary.region()
			}
			if m.wantsPage(page) && !p.add(f, wanted) {
				return false
			}
		}
	}
	return true
}

// tieredPage is a page of a scan that lies in an object.
type tieredPage struct {
	pageRef
	first int
	start int64
}

func (a *tieredPage) compare(b *tieredPage) int {
	return cmp.Or(cmp.Compare(a.first, b.first), cmp.Compare(a.start, b.start), cmp.Compare(a.segment.From, b.segment.From),
		cmp.Compare(a.group, b.group), cmp.Compare(a.page, b.page))
}

// readAhead prefetches the rows or summaries of a page and of those that the scan loads next.
func (sc *pageScanner) readAhead(ctx context.Context, current *tieredPage, summaries bool) {
	const pagesMax = prefetchMax * groupRows / pageRows
	i, _ := slices.BinarySearchFunc(sc.tiered, current, (*tieredPage).compare)
	sc.store.prefetch(func(p *prefetcher) {
		for _, next := range sc.tiered[i:min(i+pagesMax, len(sc.tiered))] {
			f := sc.store.openParsed(ctx, next.segment)
			if f == nil {
				continue
			}
			wanted := f.regions[next.group]
			if summary := f.groups[next.group].pages[next.page].summary; summaries && summary.period > 0 {
				wanted = summary.region()
			}
			if !p.add(f, wanted) {
				return
			}
		}
	})
}

// readAhead prefetches the next row groups of an object.
func (c *cursor) readAhead() {
	c.file.remote.store.prefetch(func(p *prefetcher) {
		for i := c.group; i < min(c.group+prefetchMax, len(c.file.groups)); i++ {
			p.add(c.file, c.file.regions[i])
			if len(c.table.parts) > 1 {
				p.add(c.file, c.table.lines[i].region())
			}
		}
	})
}

// readAhead prefetches the first row groups of some objects that may have rows of the batch.
func (f *finder) readAhead(ctx context.Context, list []store.Segment) {
	f.store.prefetchFooters(ctx, list)
	f.store.prefetch(func(p *prefetcher) {
		for i := range list {
			file := f.store.openParsed(ctx, &list[i])
			for gi := 0; file != nil && gi < len(file.groups); gi++ {
				needed := slices.ContainsFunc(file.groups[gi].pages, func(page pageBounds) bool { return f.mayHold(&page) })
				if needed && !p.add(file, file.regions[gi]) {
					return
				}
			}
		}
	})
}
