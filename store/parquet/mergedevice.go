package parquet

import (
	"cmp"
	"context"
	"slices"

	"github.com/sluice-iot/sluice/telemetry"
)

// In a large fleet a series has one or two rows in each input, and comparing names for each of them would be most of a
// merge. A device that lies within the decoded pages is therefore copied by dictionary numbers.

// isInPages reports whether a device ends before the page of each cursor does, and fits into the row group. It sets deviceEnd.
func (m *fileMerger) isInPages(device string, have []*cursor) bool {
	rows := len(m.group.rows)
	for _, c := range have {
		devices, end := c.dec.devices[:c.rows], c.row
		number := devices[end]
		if devices[len(devices)-1] == number {
			return false
		}
		for devices[end] == number {
			end++
		}
		c.deviceEnd = end
		rows += end - c.row
	}
	return rows <= min(groupRows, cap(m.group.rows)) && !m.group.full(device)
}

// copyDevice moves the rows of the cursors up to their deviceEnd.
func (m *fileMerger) copyDevice(ctx context.Context, device string, have []*cursor) error {
	g := &m.group
	g.devices = append(g.devices, device)
	before := len(g.rows)
	for sensor := g.leastSensor(have); sensor != 0; sensor = g.leastSensor(have) {
		from := len(g.rows)
		for _, c := range have {
			if c.row < c.deviceEnd && c.merged[c.dec.sensors[c.row]] == sensor {
				if err := g.copySeries(c, sensor-1); err != nil {
					return m.fault(ctx, c, err)
				}
			}
		}
		g.endSeries(g.rows[from:])
	}
	for _, c := range have {
		c.readHead()
	}
	if before/yieldRows != len(g.rows)/yieldRows {
		m.enc.work.Yield()
	}
	return nil
}

// leastSensor returns the device's next sensor as its number in the group plus one, or 0 if there is none.
func (g *groupBuilder) leastSensor(have []*cursor) (least uint32) {
	for _, c := range have {
		if c.row == c.deviceEnd {
			continue
		}
		n := &c.merged[c.dec.sensors[c.row]]
		if *n == 0 {
			*n = g.sensors.of(c.sensor(c.row)) + 1
		}
		if *n != least && (least == 0 || g.sensors.names[*n-1] < g.sensors.names[least-1]) {
			least = *n
		}
	}
	return least
}

// copySeries appends the rows of the cursor's series. Until endSeries, the Device of a row holds its part.
func (g *groupBuilder) copySeries(c *cursor, sensor uint32) error {
	d, i, n := c.dec, c.row, len(g.rows)
	sensors, rows := d.sensors[:c.deviceEnd], g.rows[:cap(g.rows)]
	for number := sensors[i]; i < len(sensors) && sensors[i] == number; i++ {
		if c.left == 0 {
			if err := c.nextRun(); err != nil {
				return err
			}
		}
		c.left--
		r := &rows[n]
		r.Time, r.Received, r.Value = d.times[i], d.received[i], d.values[i]
		r.Score, r.Quality = d.scores[i], d.qualities[i]
		r.Device, r.Sensor = uint32(c.first+c.part), sensor
		n++
	}
	c.row, g.rows = i, g.rows[:n]
	return nil
}

// endSeries sorts the rows of a series by time, and records their lineage.
func (g *groupBuilder) endSeries(rows []telemetry.Row) {
	sortByTime(rows)
	device := uint32(len(g.devices) - 1)
	for i := range rows {
		g.countRow(int(rows[i].Device))
		rows[i].Device = device
	}
}

// sortByTime is stable. Late readings are usually close to their place, so it inserts them until that proves expensive.
func sortByTime(rows []telemetry.Row) {
	moves := 4 * len(rows)
	for i := 1; i < len(rows) && moves >= 0; i++ {
		for k := i; k > 0 && rows[k].Time < rows[k-1].Time; k-- {
			rows[k], rows[k-1] = rows[k-1], rows[k]
			moves--
		}
	}
	if moves < 0 {
		slices.SortStableFunc(rows, func(a, b telemetry.Row) int { return cmp.Compare(a.Time, b.Time) })
	}
}
