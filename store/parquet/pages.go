package parquet

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// PlanScan lists the pages that may have rows of a request. upTo and the errors are those of Read.
func (s *Store) PlanScan(ctx context.Context, shard telemetry.ShardID, upTo uint64, r *scan.Request, deleted scan.Deletions) (plan scan.Stored, err error) {
	done, err := s.begin()
	if err != nil {
		return plan, err
	}
	began, leave := time.Now(), s.retired.enter()
	sc := &pageScanner{
		store: s, decoder: s.decoder(), request: r, deleted: deleted,
		groups: map[groupKey]*scannedGroup{}, misfits: map[int64]int{},
	}
	plan.Release = func() {
		s.metrics.readSeconds.Observe(time.Since(began).Seconds())
		s.decoders.Put(sc.decoder)
		sc.closeObject()
		leave()
		done()
	}
	for attempt := 1; ; attempt++ {
		plan.Covered, err = s.readingOnce(ctx, shard, upTo, objectsWith(r.Devices, r.From, r.To), func(list []store.Segment) (err error) {
			plan.Pages, err = sc.listPages(ctx, list)
			return err
		})
		if !errors.Is(err, errRewritten) || !mayRetry(attempt, err) {
			break
		}
	}
	if err != nil {
		plan.Release()
	}
	return plan, err
}

// pageScanner lists and loads the pages of one plan.
type pageScanner struct {
	store   *Store
	decoder *decoder
	request *scan.Request
	deleted scan.Deletions

	groups     map[groupKey]*scannedGroup
	groupBytes int
	misfits    map[int64]int // by the period of summaries
	runs       []seriesRun   // of the current page
	tiered     []*tieredPage // in the order of loading
	object     *segmentFile  // of the last tiered page; the next one usually lies in the same cached extent
}

// pageRef locates a page. A file can be rewritten under its name, which changes its digest or size.
type pageRef struct {
	groupKey
	page   int
	digest [16]byte
	bytes  int64
}

type groupKey struct {
	segment *store.Segment
	group   int
}

var errReplaced = fmt.Errorf("%w: %w", scan.ErrStale, store.ErrUnavailable)

func (sc *pageScanner) open(ctx context.Context, seg *store.Segment) (*segmentFile, error) {
	f, err := sc.store.file(ctx, seg)
	if errors.Is(err, ErrNotFound) && seg.Object == nil {
		return nil, errReplaced
	}
	return f, err
}

// keepObject is open for an object, which stays open until another one is needed.
func (sc *pageScanner) keepObject(ctx context.Context, seg *store.Segment) (_ *segmentFile, err error) {
	if sc.object != nil && sc.object.remote.object == objectOf(seg) {
		sc.object.remote.ctx = ctx
		return sc.object, nil
	}
	sc.closeObject()
	sc.object, err = sc.open(ctx, seg)
	return sc.object, err
}

func (sc *pageScanner) closeObject() {
	if sc.object != nil {
		sc.object.release()
	}
}

// overlaps compares whole hours if the rows may belong to rollups.
func (sc *pageScanner) overlaps(minTime, maxTime int64, rolled bool) (start int64, ok bool) {
	from := sc.request.From
	if rolled && sc.request.Rollups {
		from, minTime = store.HourOf(from), store.HourOf(minTime)
	}
	return minTime, maxTime >= from && minTime < sc.request.To
}

// checkLocal implements scan.Request.Local.
func (sc *pageScanner) checkLocal(list []store.Segment) error {
	r := sc.request
	if !r.Local {
		return nil
	}
	latest := int64(math.MinInt64)
	for i := range list {
		if list[i].Object == nil {
			continue
		}
		if _, last, ok := objectOf(&list[i]).Times(r.Devices, r.From, r.To); ok {
			latest = max(latest, last)
		}
	}
	if latest == math.MinInt64 {
		return nil
	}
	return &scan.TieredError{Last: latest}
}

func (sc *pageScanner) listPages(ctx context.Context, list []store.Segment) (pages []scan.Page, err error) {
	if err := sc.checkLocal(list); err != nil {
		return nil, err
	}
	sc.tiered = nil
	for some := range slices.Chunk(list, prefetchMax) {
		sc.store.prefetchFooters(ctx, some)
		for i := range some {
			if pages, err = sc.appendPages(ctx, pages, &some[i]); err != nil {
				return nil, err
			}
		}
	}
	slices.SortFunc(sc.tiered, (*tieredPage).compare)
	return pages, nil
}

func (sc *pageScanner) appendPages(ctx context.Context, pages []scan.Page, seg *store.Segment) ([]scan.Page, error) {
	if _, ok := sc.overlaps(seg.MinTime, seg.MaxTime, seg.Rolled); !ok || seg.Rows == 0 {
		return pages, nil
	}
	earliest, _, ok := sc.store.timesIn(seg, sc.request.Devices, sc.request.From, sc.request.To)
	if !ok {
		return pages, nil
	}
	f, err := sc.open(ctx, seg)
	if err != nil {
		return nil, err
	}
	defer f.release()
	sc.store.metrics.readFiles.Inc()
	texts := sc.wantedTextGroups(f)
	for gi := range f.groups {
		g := &f.groups[gi]
		if g.hasOnlyVariedTexts() {
			device, _ := slices.BinarySearch(sc.request.Devices, g.pages[0].minDevice)
			if groups := texts[device]; len(groups) > 0 && groups[0] == gi {
				if pages, err = sc.appendTextWindows(pages, seg, f, device, groups); err != nil {
					return nil, err
				}
			}
			continue
		}
		for pi := range g.pages {
			p := &g.pages[pi]
			start, ok := sc.overlaps(max(p.minTime, earliest), p.maxTime, f.meta.Rolled)
			first, last := sc.request.Between(p.minDevice, p.maxDevice)
			if !ok || first > last || !p.mayHave(&sc.request.Sensors) {
				continue
			}
			if sc.request.Include&telemetry.QualityText == 0 && p.onlyGoodTexts() {
				continue
			}
			ref := pageRef{groupKey{seg, gi}, pi, f.meta.Digest, f.meta.Bytes}
			var tiered *tieredPage
			if seg.Object != nil {
				tiered = &tieredPage{ref, first, start}
				sc.tiered = append(sc.tiered, tiered)
			}
			pages = append(pages, scan.Page{
				First: first, Last: last, MinTime: start, Size: int(p.rows),
				Load: func(ctx context.Context, rows *scan.Rows) error { return sc.load(ctx, ref, tiered, rows) },
			})
		}
	}
	return pages, ctx.Err()
}

func (p *pageBounds) mayHave(sensors *scan.Sensors) bool {
	least := telemetry.SensorOf(p.minSensor)
	if i, _ := slices.BinarySearch(sensors.Names, least); sensors.All() || i < len(sensors.Names) && sensors.Names[i] <= p.maxSensor {
		return true
	}
	return slices.ContainsFunc(sensors.Prefixes, func(prefix string) bool {
		return prefix <= p.maxSensor && (prefix >= least || strings.HasPrefix(least, prefix))
	})
}

func (sc *pageScanner) load(ctx context.Context, ref pageRef, tiered *tieredPage, rows *scan.Rows) error {
	open := sc.open
	if tiered != nil {
		open = sc.keepObject
	}
	f, err := open(ctx, ref.segment)
	if err != nil {
		return err
	}
	if tiered == nil {
		defer f.release()
	}
	if f.meta.Digest != ref.digest || f.meta.Bytes != ref.bytes {
		return errReplaced
	}
	sc.store.metrics.readPages.Inc()
	if tiered != nil {
		f.remote.onMiss = func() { sc.readAhead(ctx, tiered, true) }
	}
	summed, err := sc.loadSummary(f, f.groups[ref.group].pages[ref.page].summary, rows)
	if err == nil && !summed {
		if tiered != nil {
			f.remote.onMiss = func() { sc.readAhead(ctx, tiered, false) }
		}
		rows.Reset()
		err = sc.loadRows(f, ref, rows)
	}
	if err != nil {
		return sc.store.corrupt(ref.segment, fmt.Errorf("row group %d page %d: %w", ref.group, ref.page, err))
	}
	return nil
}
