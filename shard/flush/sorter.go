package flush

import (
	"cmp"
	"slices"
	"unsafe"

	"github.com/sluice-iot/sluice/internal/lib/prefetch"
	"github.com/sluice-iot/sluice/internal/lib/reuse"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// sorter holds the readings of a batch in log order. It sorts messages instead of rows, and then writes each row once,
// at its final position.
type sorter struct {
	block   block.Block // the source of the readings, kept for its buffers
	reports []report
	cells   []cell

	devices, sensors dictionary

	order   []uint32 // of reports, by device
	ends    []uint32 // of each device in order
	next    []uint32 // position of each sensor's next row; all zero between devices
	layout  []uint32 // sensors of a typical report, all distinct
	byRank  []uint32 // positions in layout
	present []uint32 // sensors of the current device
}

var sorters reuse.Pool[sorter]

// report is a message, or the part of one whose readings have the same quality.
type report struct {
	time, received int64
	device         uint32
	from, to       uint32 // in cells
	quality        telemetry.Quality
	again          bool
}

// cell is one reading of a report.
type cell struct {
	value  float64
	score  float32
	sensor uint32
}

func (s *report) fill(r *telemetry.Row, c *cell) {
	r.Time, r.Received, r.Device = s.time, s.received, s.device
	r.Quality, r.Again = s.quality, s.again
	r.Value, r.Score, r.Sensor = c.value, c.score, c.sensor
}

func (s *sorter) reset(messages, rows int) {
	s.reports = slices.Grow(s.reports[:0], messages)
	s.cells = slices.Grow(s.cells[:0], rows)
}

func zeros(s []uint32, n int) []uint32 { return append(s[:0], make([]uint32, n)...) }

// reportsAhead is the distance at which cells are prefetched. Their reports are prefetched at twice that.
const reportsAhead = 8

// sorted appends the rows in the order of device, sensor, time and log. It replaces the numbers of devices and sensors by
// their ranks.
func (s *sorter) sorted(rows []telemetry.Row, deviceRank, sensorRank []uint32) []telemetry.Row {
	s.orderByDevice(deviceRank)
	s.next = zeros(s.next, len(sensorRank))
	s.layout = s.layout[:0]
	from := uint32(0)
	for _, to := range s.ends {
		for i := int(from); i < int(to) && i+2*reportsAhead < len(s.order); i++ {
			prefetch.Lines(unsafe.Pointer(&s.reports[s.order[i+2*reportsAhead]]), unsafe.Sizeof(report{}))
			prefetch.Lines(unsafe.Pointer(&s.cells[s.reports[s.order[i+reportsAhead]].from]), 4*unsafe.Sizeof(cell{}))
		}
		rows = s.appendDevice(rows, s.order[from:to], sensorRank)
		from = to
	}
	return rows
}

// orderByDevice is a stable counting sort.
func (s *sorter) orderByDevice(rank []uint32) {
	s.order, s.ends = zeros(s.order, len(s.reports)), zeros(s.ends, len(rank))
	for i := range s.reports {
		m := &s.reports[i]
		m.device = rank[m.device]
		s.ends[m.device]++
	}
	start := uint32(0)
	for device, n := range s.ends {
		s.ends[device] = start
		start += n
	}
	for i := range s.reports {
		at := &s.ends[s.reports[i].device]
		s.order[*at] = uint32(i)
		*at++
	}
}

// appendDevice sorts the reports of one device by time, and distributes their cells by sensor.
func (s *sorter) appendDevice(rows []telemetry.Row, order, sensorRank []uint32) []telemetry.Row {
	byTime := func(a, b uint32) int { return cmp.Compare(s.reports[a].time, s.reports[b].time) }
	if !slices.IsSortedFunc(order, byTime) {
		slices.SortStableFunc(order, byTime)
	}
	if s.uniform(order, sensorRank) {
		return s.appendUniform(rows, order, sensorRank)
	}
	next, present := s.next, s.present[:0]
	for _, i := range order {
		cells := s.cells[s.reports[i].from:s.reports[i].to]
		for k := range cells {
			sensor := sensorRank[cells[k].sensor]
			cells[k].sensor = sensor
			if next[sensor]++; next[sensor] == 1 {
				present = append(present, sensor)
			}
		}
	}
	slices.Sort(present)
	end := uint32(len(rows))
	for _, sensor := range present {
		next[sensor], end = end, end+next[sensor]
	}
	rows = slices.Grow(rows, int(end)-len(rows))[:end]
	for _, i := range order {
		m := &s.reports[i]
		for k := m.from; k < m.to; k++ {
			c := &s.cells[k]
			m.fill(&rows[next[c.sensor]], c)
			next[c.sensor]++
		}
	}
	for _, sensor := range present {
		next[sensor] = 0
	}
	s.present = present
	return rows
}

// uniform reports whether all reports of a device have the same distinct sensors in the same order. They are then in layout.
func (s *sorter) uniform(order, sensorRank []uint32) bool {
	for n, i := range order {
		cells := s.cells[s.reports[i].from:s.reports[i].to]
		if !s.hasLayout(cells) && (n > 0 || !s.setLayout(cells, sensorRank)) {
			return false
		}
	}
	return len(order) > 0
}

func (s *sorter) hasLayout(cells []cell) bool {
	return slices.EqualFunc(cells, s.layout, func(c cell, sensor uint32) bool { return c.sensor == sensor })
}

// setLayout reports false if a sensor occurs twice.
func (s *sorter) setLayout(cells []cell, sensorRank []uint32) bool {
	s.layout, s.byRank = s.layout[:0], s.byRank[:0]
	for k := range cells {
		s.layout = append(s.layout, cells[k].sensor)
		s.byRank = append(s.byRank, uint32(k))
	}
	slices.SortFunc(s.byRank, func(a, b uint32) int { return cmp.Compare(sensorRank[s.layout[a]], sensorRank[s.layout[b]]) })
	for k := 1; k < len(cells); k++ {
		if s.layout[s.byRank[k]] == s.layout[s.byRank[k-1]] {
			s.layout = s.layout[:0]
			return false
		}
	}
	return true
}

// appendUniform transposes uniform reports, which needs no counting.
func (s *sorter) appendUniform(rows []telemetry.Row, order, sensorRank []uint32) []telemetry.Row {
	at, count := len(rows), len(order)*len(s.layout)
	rows = slices.Grow(rows, count)[:at+count]
	for _, k := range s.byRank {
		sensor := sensorRank[s.layout[k]]
		for _, i := range order {
			m, r := &s.reports[i], &rows[at]
			m.fill(r, &s.cells[m.from+k])
			r.Sensor = sensor
			at++
		}
	}
	return rows
}
