package parquet

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// foldBuckets aggregates the rows of some segments and fresh readings. Summaries are used optimistically: if one turns
// out to overlap another source, the query starts again and decodes that page.
func (s *Store) foldBuckets(ctx context.Context, list []store.Segment, q store.Aggregate, fresh []store.Point) ([]store.Bucket, error) {
	if q.After != nil {
		q.From = max(q.From, q.After.Start)
	}
	d := s.decoder()
	defer s.decoders.Put(d)
	defer d.folds.reset()
	rows := store.Query{Device: q.Device, Sensor: q.Sensor, From: q.From, To: q.To, Since: q.Since, Deleted: q.Deleted}
	for overlapping := map[uint64]bool{}; ; d.folds.reset() {
		m := pageFolder{merger: merger{store: s, decoder: d, query: &rows, from: q.From, to: q.To}, aggregate: &q, overlapping: overlapping}
		if !m.filtered() {
			m.step = q.StepMicros
		}
		m.pushSources(list, fresh)
		if err := m.run(ctx); err != nil {
			return nil, err
		}
		known := len(overlapping)
		for _, f := range d.folds.list {
			f.overlaps(overlapping)
		}
		if len(overlapping) == known {
			return d.folds.answer(&q), nil
		}
	}
}

// pageFolder visits pages in the same order as eachPoint, but decodes only the columns that it needs and makes no points.
type pageFolder struct {
	merger
	aggregate   *store.Aggregate
	overlapping map[uint64]bool // by source.order: pages whose summaries cannot be used
}

func (m *pageFolder) run(ctx context.Context) error {
	folds := &m.decoder.folds
	for len(m.heap) > 0 {
		if err := ctx.Err(); err != nil {
			return err
		}
		src := m.pop()
		for i := range src.run {
			if p := &src.run[i]; m.aggregate.Matches(p.Time, p.Sensor) {
				folds.of(p.Sensor).add([]int64{p.Time}, []float64{p.Value})
			}
		}
		if src.run == nil {
			if err := m.open(ctx, src, m.foldPage); err != nil {
				return err
			}
		}
		before := int64(math.MaxInt64)
		if len(m.heap) > 0 {
			before = m.heap[0].bound
		}
		if folds.advance(m.aggregate, before) {
			break
		}
	}
	return nil
}

// filtered reports whether rows must be checked against deletions.
func (m *pageFolder) filtered() bool { return m.query.Since != 0 || len(m.query.Deleted.List()) > 0 }

// foldPage uses the summary of a page if it can, and otherwise its rows.
func (m *pageFolder) foldPage(f *segmentFile, g *rowGroup, page int, order uint64) error {
	summary, folds := g.pages[page].summary, &m.decoder.folds
	if summary.period == 0 || m.aggregate.StepMicros%summary.period != 0 || m.filtered() || m.overlapping[order] {
		return m.foldRows(f, g, page)
	}
	entries, ok, err := m.decoder.summaryEntries(f, summary.pieceOfFile, m.aggregate, folds.entries[:0])
	if folds.entries = entries; err != nil {
		return fmt.Errorf("summary: %w", err)
	}
	if !ok {
		return m.foldRows(f, g, page)
	}
	for lo, hi := 0, 0; lo < len(entries); lo = hi {
		for hi < len(entries) && entries[hi].Sensor == entries[lo].Sensor {
			hi++
		}
		folds.of(entries[lo].Sensor).addSummed(entries[lo:hi], order)
	}
	return nil
}

// foldRows hands the wanted rows of a page to the folds of their sensors.
func (m *pageFolder) foldRows(f *segmentFile, g *rowGroup, page int) error {
	d, q := m.decoder, m.query
	lo, hi, err := d.deviceRows(f, g, page, q.Device)
	if err != nil || lo == hi {
		return err
	}
	if m.group != g {
		if m.groupDicts.sensors, err = d.strings(f, g, colSensor); err != nil {
			return fmt.Errorf("sensors: %w", err)
		}
		if m.groupDicts.values, err = realDictionary[float64](d, f, g, colValue); err != nil {
			return fmt.Errorf("values: %w", err)
		}
		m.group = g
	}
	if d.sensors, err = d.dictNumbers(f, g, colSensor, page, len(m.groupDicts.sensors), d.sensors); err != nil {
		return fmt.Errorf("sensor: %w", err)
	}
	if d.times, err = d.timestamps(f, g, colTime, page, d.times); err != nil {
		return fmt.Errorf("time: %w", err)
	}
	decoded, filtered := false, m.filtered()
	for end := 0; lo < hi; lo = end {
		n, _ := slices.BinarySearch(d.sensors[lo:hi], d.sensors[lo]+1)
		end = lo + max(n, 1)
		sensor := m.groupDicts.sensors[d.sensors[lo]]
		first, _ := slices.BinarySearch(d.times[lo:end], m.from)
		last, _ := slices.BinarySearch(d.times[lo:end], m.to)
		if first, last = lo+first, lo+last; first >= last || q.Sensor != "" && q.Sensor != sensor || telemetry.IsMarked(sensor) {
			continue
		}
		if !decoded {
			if d.values, err = reals(d, f, g, colValue, page, m.groupDicts.values, d.values); err != nil {
				return fmt.Errorf("value: %w", err)
			}
			if filtered {
				if d.received, err = d.timestamps(f, g, colReceived, page, d.received); err != nil {
					return fmt.Errorf("received: %w", err)
				}
			}
			decoded = true
		}
		if filtered {
			last = d.dropDeleted(q, sensor, first, last)
		}
		d.folds.of(sensor).add(d.times[first:last], d.values[first:last])
	}
	return nil
}

// dropDeleted moves the times and values of rows [lo, hi) that are not deleted to the front, and returns their end.
func (d *decoder) dropDeleted(q *store.Query, sensor string, lo, hi int) int {
	kept := lo
	for i := lo; i < hi; i++ {
		if q.Matches(&store.Point{Time: d.times[i], Received: d.received[i], Sensor: sensor}) {
			d.times[kept], d.values[kept] = d.times[i], d.values[i]
			kept++
		}
	}
	return kept
}
