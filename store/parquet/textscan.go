package parquet

import (
	"context"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// Texts are sorted by their spelling, so every page of a sensor with varied texts covers the whole time of its file. A scan
// would hold all of them at once, with a series for each text. It reads their row groups in windows of time instead.

const (
	// variedDictionaryBytes are the compressed names of a few thousand texts.
	variedDictionaryBytes = 4 << 10
	// windowRows take about 30 MiB as series of one reading each. Each window decodes the pages again.
	windowRows = 64 << 10
	// windowSampleRows is the distance of the rows whose times decide where windows end.
	windowSampleRows = 61
)

// hasOnlyVariedTexts reports whether a row group has nothing but many good texts of one device.
func (g *rowGroup) hasOnlyVariedTexts() bool {
	return g.dict[colSensor].size >= variedDictionaryBytes && g.pages[0].minDevice == g.pages[len(g.pages)-1].maxDevice &&
		!slices.ContainsFunc(g.pages, func(p pageBounds) bool { return !p.onlyGoodTexts() })
}

// textWindow is the rows of one such group in [from, to).
type textWindow struct {
	pageRef
	device   int // position in the request
	from, to int64
}

// wantedTextGroups returns the groups of a file that have only varied texts and are selected, by the position of their device.
func (sc *pageScanner) wantedTextGroups(f *segmentFile) map[int][]int {
	var groups map[int][]int
	for gi := range f.groups {
		g := &f.groups[gi]
		if sc.request.Include&telemetry.QualityText == 0 || sc.request.MainlyRollups || !g.hasOnlyVariedTexts() {
			continue
		}
		device, found := slices.BinarySearch(sc.request.Devices, g.pages[0].minDevice)
		if found && slices.ContainsFunc(g.pages, func(p pageBounds) bool { return p.mayHave(&sc.request.Sensors) }) {
			if groups == nil {
				groups = map[int][]int{}
			}
			groups[device] = append(groups[device], gi)
		}
	}
	return groups
}

// appendTextWindows lists the windows of the groups of one device.
func (sc *pageScanner) appendTextWindows(pages []scan.Page, seg *store.Segment, f *segmentFile, device int, groups []int) ([]scan.Page, error) {
	starts, err := sc.windowStarts(f, groups)
	if err != nil {
		return nil, sc.store.corrupt(seg, err)
	}
	for i, from := range starts {
		for _, gi := range groups {
			w := textWindow{pageRef{groupKey{seg, gi}, 0, f.meta.Digest, f.meta.Bytes}, device, from, sc.request.To}
			if i+1 < len(starts) {
				w.to = starts[i+1]
			}
			load := func(ctx context.Context, rows *scan.Rows) error { return sc.loadWindow(ctx, w, rows) }
			pages = append(pages, scan.Page{First: device, Last: device, MinTime: from, Load: load})
		}
	}
	return pages, nil
}

// windowStarts divides the selected rows of some groups evenly. The result is empty if there are none.
func (sc *pageScanner) windowStarts(f *segmentFile, groups []int) (starts []int64, err error) {
	d, r := sc.decoder, sc.request
	var sample []int64
	first, count := r.To, 0
	for _, gi := range groups {
		g := &f.groups[gi]
		for page := range g.pages {
			if p := &g.pages[page]; p.maxTime < r.From || p.minTime >= r.To {
				continue
			}
			if d.times, err = d.timestamps(f, g, colTime, page, d.times); err != nil {
				return nil, fmt.Errorf("row group %d page %d: time: %w", gi, page, err)
			}
			for _, at := range d.times {
				if at < r.From || at >= r.To {
					continue
				}
				first = min(first, at)
				count++
				if count%windowSampleRows == 0 {
					sample = append(sample, at)
				}
			}
		}
	}
	if count == 0 {
		return nil, nil
	}
	slices.Sort(sample)
	starts = []int64{first}
	for i := windowRows / windowSampleRows; i < len(sample); i += windowRows / windowSampleRows {
		starts = append(starts, sample[i])
	}
	return slices.Compact(starts), nil
}

func (sc *pageScanner) loadWindow(ctx context.Context, w textWindow, rows *scan.Rows) error {
	if w.from = max(w.from, rows.From); w.from >= w.to {
		return nil
	}
	f, err := sc.open(ctx, w.segment)
	if err != nil {
		return err
	}
	defer f.release()
	if f.meta.Digest != w.digest || f.meta.Bytes != w.bytes {
		return errReplaced
	}
	g := &f.groups[w.group]
	dicts, err := sc.decoder.groupDicts(f, g)
	if err != nil {
		return sc.store.corrupt(w.segment, fmt.Errorf("row group %d: %w", w.group, err))
	}
	for page := range g.pages {
		if p := &g.pages[page]; p.maxTime < w.from || p.minTime >= w.to {
			continue
		}
		if err := rows.Yield(ctx); err != nil {
			return err
		}
		sc.store.metrics.readPages.Inc()
		if err := sc.decoder.allColumns(f, g, page, &dicts); err != nil {
			return sc.store.corrupt(w.segment, fmt.Errorf("row group %d page %d: %w", w.group, page, err))
		}
		sc.addWindow(&w, dicts.sensors, rows)
	}
	return nil
}

// addWindow adds the rows of the decoded page that lie in a window.
func (sc *pageScanner) addWindow(w *textWindow, names []string, rows *scan.Rows) {
	d, deleted := sc.decoder, sc.deleted[w.device]
	added := 0
	for i, at := range d.times {
		if at < w.from || at >= w.to || deleted.Covers(names[d.sensors[i]], at, d.received[i]) {
			continue
		}
		if name := rows.Name(names[d.sensors[i]]); name != scan.Unselected {
			rows.Add(w.device, name, &telemetry.Row{Time: at, Received: d.received[i], Value: d.values[i], Score: d.scores[i], Quality: d.qualities[i]})
			added++
		}
	}
	sc.store.metrics.readPoints.Add(float64(added))
}
