package parquet

import (
	"context"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// rollups marks the rows of the batch that the rollups of a file contain.
func (f *finder) rollups(ctx context.Context, seg *store.Segment) error {
	file, err := f.store.file(ctx, seg)
	if err != nil {
		return err
	}
	defer file.release()
	m := rollupMatcher{finder: f, device: -1, found: store.Rollups{}}
	for gi := range file.groups {
		g := &file.groups[gi]
		for page, bounds := range g.pages {
			// The rows of a rollup can have any time within its hour.
			bounds.minTime, bounds.maxTime = store.HourOf(bounds.minTime), store.HourOf(bounds.maxTime)+store.RollupStep-1
			if !f.mayHold(&bounds) {
				continue
			}
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := m.page(file, g, page); err != nil {
				return f.store.corrupt(seg, fmt.Errorf("row group %d page %d: %w", gi, page, err))
			}
		}
	}
	m.endDevice()
	return nil
}

// rollupMatcher collects the rollups of one device at a time, and compares the rows of a batch with them.
type rollupMatcher struct {
	*finder
	device int // its number in the batch, or -1
	found  store.Rollups
}

func (m *rollupMatcher) page(file *segmentFile, g *rowGroup, page int) error {
	d := m.decoder
	dicts, err := d.groupDicts(file, g)
	if err != nil {
		return err
	}
	if err := d.allColumns(file, g, page, &dicts); err != nil {
		return err
	}
	for i, at := range d.times {
		name := dicts.sensors[d.sensors[i]]
		if !telemetry.IsRollup(name) || at < store.HourOf(m.from) || store.HourOf(at) > m.to {
			continue
		}
		id := dicts.devices[d.devices[i]]
		device, wanted := slices.BinarySearch(m.batch.Devices, id)
		gone, isGone := m.gone[id]
		if !wanted || isGone && d.received[i] <= gone.Received || m.batch.Deleted[id].Covers(telemetry.SensorOf(name), at, d.received[i]) {
			continue
		}
		if device != m.device {
			m.endDevice()
			m.device = device
		}
		m.found.AddRow(store.Point{Time: at, Received: d.received[i], Sensor: name, Value: d.values[i], Score: d.scores[i]})
	}
	return nil
}

func (m *rollupMatcher) endDevice() {
	b := m.batch
	from, to := m.rowsOf(0, len(b.Rows), func(r *telemetry.Row) int { return int(r.Device) }, m.device, m.device+1)
	for i := from; i < to; i++ {
		r := &b.Rows[i]
		if !m.known[i] && m.found.Contains(b.Sensors[r.Sensor], r.Time, r.Value) {
			m.known[i] = true
			m.rolled++
			m.rolledDevice = b.Devices[r.Device]
		}
	}
	clear(m.found)
}

// withoutRolledUp returns the unflushed readings that no rollup contains. The next flush omits the others.
func (s *Store) withoutRolledUp(ctx context.Context, list []store.Segment, q *store.Aggregate, fresh []store.Point) ([]store.Point, error) {
	var f *finder
	for i := range list {
		seg := &list[i]
		if !seg.Rolled || seg.Rows == 0 || len(fresh) == 0 || seg.MaxTime < fresh[0].Time || seg.MaxReceived <= q.Since {
			continue
		}
		if f == nil {
			f = s.newFinder(batchOfPoints(q, fresh))
			defer s.decoders.Put(f.decoder)
		}
		if !f.inSpans(seg) {
			continue
		}
		if err := f.rollups(ctx, seg); err != nil {
			return nil, err
		}
	}
	if f == nil {
		return fresh, nil
	}
	var rest []store.Point
	for i, known := range f.known {
		if !known {
			rest = append(rest, fresh[i])
		}
	}
	return rest, nil
}

// batchOfPoints returns a batch with one row and one sensor name per point.
func batchOfPoints(q *store.Aggregate, points []store.Point) *telemetry.Batch {
	b := &telemetry.Batch{Devices: []string{q.Device}, Deleted: map[string]telemetry.RangeDeletions{q.Device: q.Deleted.List()}}
	for i, p := range points {
		b.Sensors = append(b.Sensors, p.Sensor)
		b.Rows = append(b.Rows, telemetry.Row{Time: p.Time, Value: p.Value, Sensor: uint32(i)})
	}
	return b
}
