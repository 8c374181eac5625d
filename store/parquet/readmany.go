package parquet

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// ReadMany returns what Read would for each query, but decodes each page only once. A page of a large fleet has rows of
// thousands of devices. The queries must name a sensor and have the same order.
func (s *Store) ReadMany(ctx context.Context, shard telemetry.ShardID, upTo uint64, queries []store.Query) (points [][]store.Point, err error) {
	if len(queries) == 0 {
		return nil, nil
	}
	var devices []string
	from, to := queries[0].From, queries[0].To
	for i := range queries {
		devices = append(devices, queries[i].Device)
		from, to = min(from, queries[i].From), max(to, queries[i].To)
	}
	slices.Sort(devices)
	_, err = s.reading(ctx, shard, upTo, queries[0].Device, objectsWith(devices, from, to), func(list []store.Segment) error {
		points = make([][]store.Point, len(queries))
		m := manyReader{merger: merger{store: s, decoder: s.decoder()}, desc: queries[0].Desc, work: background.Query()}
		defer s.decoders.Put(m.decoder)
		for i := range queries {
			m.series = append(m.series, wantedSeries{query: &queries[i], points: &points[i], from: queries[i].From, to: queries[i].To})
		}
		slices.SortFunc(m.series, func(a, b wantedSeries) int { return cmp.Compare(a.query.Device, b.query.Device) })
		return m.readSegments(ctx, list)
	})
	for _, list := range points {
		s.metrics.readPoints.Add(float64(len(list)))
	}
	return points, err
}

// wantedSeries collects the answer to one query. Once it has Limit points, [from, to) narrows to the times that can still matter.
type wantedSeries struct {
	query    *store.Query
	points   *[]store.Point
	from, to int64
}

func (w *wantedSeries) overlaps(minTime, maxTime int64) bool {
	return maxTime >= w.from && minTime < w.to
}

// trim sorts the points and applies the limit. Of equal points, the one received first stays.
func (w *wantedSeries) trim() {
	q, points := w.query, *w.points
	slices.SortFunc(points, func(a, b store.Point) int { return cmp.Or(q.Compare(&a, &b), cmp.Compare(a.Received, b.Received)) })
	points = slices.CompactFunc(points, func(a, b store.Point) bool { return a.Compare(&b) == 0 })
	if len(points) >= q.Limit {
		if points = points[:q.Limit]; q.Desc {
			w.from = points[q.Limit-1].Time
		} else {
			w.to = points[q.Limit-1].Time + 1
		}
	}
	*w.points = points
}

// manyReader is one call of ReadMany. It uses the merger only to decode.
type manyReader struct {
	merger
	series []wantedSeries // sorted by device
	desc   bool
	work   *background.Work

	devicesOf *rowGroup
	devices   []string // its dictionary
}

// readSegments visits files and pages roughly in the order of the queries, so that limits end the work early.
func (m *manyReader) readSegments(ctx context.Context, list []store.Segment) error {
	var wanted []*store.Segment
	for i := range list {
		if m.wants(&list[i]) {
			wanted = append(wanted, &list[i])
		}
	}
	slices.SortFunc(wanted, func(a, b *store.Segment) int {
		if m.desc {
			return cmp.Compare(b.MaxTime, a.MaxTime)
		}
		return cmp.Compare(a.MinTime, b.MinTime)
	})
	for _, seg := range wanted {
		if m.wants(seg) {
			if err := m.readSegment(ctx, seg); err != nil {
				return err
			}
		}
	}
	for i := range m.series {
		m.series[i].trim()
		m.work.Yield()
	}
	return nil
}

func (m *manyReader) wants(seg *store.Segment) bool {
	return slices.ContainsFunc(m.series, func(w wantedSeries) bool {
		if !w.overlaps(seg.MinTime, seg.MaxTime) {
			return false
		}
		_, _, ok := m.store.timesIn(seg, []string{w.query.Device}, w.from, w.to)
		return ok
	})
}

func (m *manyReader) readSegment(ctx context.Context, seg *store.Segment) error {
	f, err := m.store.file(ctx, seg)
	if err != nil {
		return err
	}
	defer f.release()
	m.store.metrics.readFiles.Inc()
	nth := func(i, n int) int {
		if m.desc {
			return n - 1 - i
		}
		return i
	}
	for i := range f.groups {
		gi := nth(i, len(f.groups))
		g := &f.groups[gi]
		for j := range g.pages {
			pi := nth(j, len(g.pages))
			if err := m.readPage(f, g, pi); err != nil {
				return m.store.corrupt(seg, fmt.Errorf("row group %d page %d: %w", gi, pi, err))
			}
			if err := ctx.Err(); err != nil {
				return err
			}
		}
	}
	return nil
}

// between returns the series of the devices from first to last.
func (m *manyReader) between(first, last string) []wantedSeries {
	rest := m.series[sort.Search(len(m.series), func(i int) bool { return m.series[i].query.Device >= first }):]
	return rest[:sort.Search(len(rest), func(i int) bool { return rest[i].query.Device > last })]
}

func (m *manyReader) readPage(f *segmentFile, g *rowGroup, page int) (err error) {
	d, p := m.decoder, &g.pages[page]
	if !slices.ContainsFunc(m.between(p.minDevice, p.maxDevice), func(w wantedSeries) bool {
		return w.overlaps(p.minTime, p.maxTime) && w.query.Sensor >= p.minSensor && w.query.Sensor <= p.maxSensor
	}) {
		return nil
	}
	defer m.work.Yield()
	m.store.metrics.readPages.Inc()
	if m.devicesOf != g {
		if m.devices, err = d.strings(f, g, colDevice); err != nil {
			return fmt.Errorf("devices: %w", err)
		}
		m.devicesOf = g
	}
	if d.devices, err = d.dictNumbers(f, g, colDevice, page, len(m.devices), d.devices); err != nil {
		return fmt.Errorf("device_id: %w", err)
	}
	var dicts *groupDicts // nil until a row is wanted
	for lo, hi := 0, 0; lo < len(d.devices); lo = hi {
		hi = runEnd(d.devices, lo)
		device := m.devices[d.devices[lo]]
		wanted := m.between(device, device)
		if len(wanted) > 0 && dicts == nil {
			if dicts, err = m.decodeRows(f, g, page); err != nil {
				return err
			}
		}
		for end := 0; len(wanted) > 0 && lo < hi; lo = end {
			end = runEnd(d.sensors[:hi], lo)
			m.addRun(wanted, dicts.sensors[d.sensors[lo]], lo, end)
		}
	}
	return nil
}

// runEnd returns the end of the run of equal numbers that begins at i.
func runEnd(numbers []int32, i int) int {
	for first := numbers[i]; i < len(numbers) && numbers[i] == first; {
		i++
	}
	return i
}

func (m *manyReader) decodeRows(f *segmentFile, g *rowGroup, page int) (*groupDicts, error) {
	d := m.decoder
	dicts, err := m.dicts(f, g)
	if err != nil {
		return nil, err
	}
	if d.times, err = d.timestamps(f, g, colTime, page, d.times); err != nil {
		return nil, fmt.Errorf("time: %w", err)
	}
	if d.sensors, err = d.dictNumbers(f, g, colSensor, page, len(dicts.sensors), d.sensors); err != nil {
		return nil, fmt.Errorf("sensor: %w", err)
	}
	return dicts, d.numberColumns(f, g, page, &dicts.numberDicts)
}

// addRun adds the rows [lo, hi) of one sensor to the series of their device that want them.
func (m *manyReader) addRun(wanted []wantedSeries, sensor string, lo, hi int) {
	for i := range wanted {
		if w := &wanted[i]; w.query.Sensor == sensor {
			m.query, m.from, m.to = w.query, w.from, w.to
			run := m.decoder.run(lo, hi, w.query.Sensor, &m.merger)
			if *w.points = append(*w.points, run...); len(run) > 0 && len(*w.points) >= w.query.Limit {
				w.trim()
				*w.points = slices.Clone(*w.points) // without the memory of a whole page
			}
		}
	}
}
