package window

import (
	"cmp"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// cursor is the position of a merge in one run.
type cursor struct {
	run     *Run
	sensors []uint32 // numbers in the merged dictionary
	pages   []Page   // not loaded yet
	data    []byte
	in      *wire.Reader
	group   group
	ended   bool
}

func (c *cursor) advance() (err error) {
	if c.in == nil || c.in.Len() == 0 {
		if c.ended = len(c.pages) == 0; c.ended {
			return nil
		}
		if c.data, err = c.run.load(c.data, c.pages[0].extent); err != nil {
			return err
		}
		c.in = wire.NewReader(c.data)
		c.pages = c.pages[1:]
	}
	c.group, err = readGroup(c.in)
	return err
}

// merger yields the devices of some runs in ascending order.
type merger struct {
	cursors []cursor
	sensors []string
	deleted func(device string) Deletion // may be nil

	rows   []telemetry.Row // of the current device, in the order of the runs
	counts []int           // by sensor; all zero between devices
}

func newMerger(runs Runs, deleted func(string) Deletion) (*merger, error) {
	m := &merger{deleted: deleted}
	for _, run := range runs {
		m.sensors = append(m.sensors, run.sensors...)
	}
	slices.Sort(m.sensors)
	m.sensors = slices.Compact(m.sensors)
	m.counts = make([]int, len(m.sensors))
	for _, run := range runs {
		c := cursor{run: run, pages: run.pages}
		for _, name := range run.sensors {
			number, _ := slices.BinarySearch(m.sensors, name)
			c.sensors = append(c.sensors, uint32(number))
		}
		if err := c.advance(); err != nil {
			return nil, err
		}
		m.cursors = append(m.cursors, c)
	}
	return m, nil
}

// device returns the next device, or false at the end.
func (m *merger) device() (string, bool) {
	var lowest []byte
	found := false
	for i := range m.cursors {
		if c := &m.cursors[i]; !c.ended && (!found || string(c.group.device) < string(lowest)) {
			lowest, found = c.group.device, true
		}
	}
	return string(lowest), found
}

// fill adds devices to a batch until it has a number of rows and changes. Only a device with more than that is divided.
func (m *merger) fill(b *telemetry.Batch, weight int) error {
	b.Sensors = m.sensors
	for len(b.Rows)+len(b.Changes) < weight {
		device, ok := m.device()
		if !ok {
			break
		}
		if err := m.collect(b, device, weight); err != nil {
			return err
		}
		if len(m.rows) > 0 {
			b.Rows = m.appendSorted(b.Rows, uint32(len(b.Devices)))
			b.Devices = append(b.Devices, device)
		}
	}
	return nil
}

// collect reads the rows of a device into m.rows, and its changes into the batch.
func (m *merger) collect(b *telemetry.Batch, device string, weight int) error {
	var deletion Deletion
	if m.deleted != nil {
		deletion = m.deleted(device)
	}
	m.rows = m.rows[:0]
	limit := weight + len(b.Changes)
	for i := range m.cursors {
		c := &m.cursors[i]
		for !c.ended && string(c.group.device) == device && len(m.rows)+len(b.Changes) < limit {
			if !deletion.Includes(c.run) {
				if err := m.decode(b, c, device, deletion.Ranges); err != nil {
					return err
				}
			}
			if err := c.advance(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *merger) decode(b *telemetry.Batch, c *cursor, device string, deleted telemetry.RangeDeletions) error {
	start := len(m.rows)
	rows, err := c.group.appendRows(m.rows)
	if err != nil {
		return err
	}
	m.rows = rows[:start]
	for _, r := range rows[start:] {
		r.Sensor = c.sensors[r.Sensor]
		if len(deleted) == 0 || !deleted.Covers(m.sensors[r.Sensor], r.Time, r.Received) {
			m.rows = append(m.rows, r)
		}
	}
	b.Changes, err = c.group.appendChanges(b.Changes, device)
	return err
}

// appendSorted is a counting sort of m.rows by sensor. Most series are then already in the order of time.
func (m *merger) appendSorted(out []telemetry.Row, device uint32) []telemetry.Row {
	var present []uint32
	for i := range m.rows {
		sensor := m.rows[i].Sensor
		if m.counts[sensor] == 0 {
			present = append(present, sensor)
		}
		m.counts[sensor]++
	}
	slices.Sort(present)
	start := len(out)
	end := start
	for _, sensor := range present { // counts become positions
		n := m.counts[sensor]
		m.counts[sensor] = end
		end += n
	}
	out = slices.Grow(out, len(m.rows))[:end]
	for _, r := range m.rows {
		r.Device = device
		out[m.counts[r.Sensor]] = r
		m.counts[r.Sensor]++
	}
	byTime := func(a, b telemetry.Row) int { return cmp.Compare(a.Time, b.Time) }
	for _, sensor := range present {
		series := out[start:m.counts[sensor]]
		if !slices.IsSortedFunc(series, byTime) {
			slices.SortStableFunc(series, byTime)
		}
		start += len(series)
		m.counts[sensor] = 0
	}
	return out
}
