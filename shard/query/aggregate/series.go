package aggregate

import (
	"math"
	"slices"
	"sort"

	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/store/scan"
)

// series reduces the readings of one sensor of one device to cells, which ascend by start and period.
type series struct {
	column
	e        *evaluator
	declared *sensor.Declaration
	maxHold  int64 // of the query, or else of the declaration

	current     int   // index of the cell for the times [from, to)
	from, to    int64 // equal if there is none
	earlier     bool  // the sensor has a reading before the range
	counter     interpret.Counter
	assumed     interpret.Assumption
	held        held
	rhythm      rhythm
	retired     int64 // no value is held beyond this time
	rolledUntil int64 // the end of the latest piece of a rollup
	edge        *edge // nil if nothing is known outside the range
}

// at returns the cell for a time. The pointer is valid until the next call.
func (s *series) at(time int64) *cell {
	if time < s.from || time >= s.to {
		s.seek(time)
	}
	return &s.cells[s.current]
}

func (s *series) seek(time int64) {
	e := s.e
	start, end := e.around(time)
	s.from, s.to = start, end
	index := int32(0)
	if periods := e.device.periods; len(periods) > 1 {
		index = periodAt(periods, time)
		s.from = max(start, periods[index].from)
		if int(index)+1 < len(periods) {
			s.to = min(end, periods[index+1].from)
		}
	}
	follows := func(i int) bool {
		c := &s.cells[i]
		return c.start > start || c.start == start && c.period >= index
	}
	s.current = len(s.cells)
	if s.current == 0 || !follows(s.current-1) {
		s.cells = append(s.cells, cell{})
	} else {
		s.current = sort.Search(len(s.cells), follows)
		if c := &s.cells[s.current]; c.start == start && c.period == index {
			c.earliest = min(c.earliest, time)
			return
		}
		s.cells = slices.Insert(s.cells, s.current, cell{})
	}
	c := &s.cells[s.current]
	c.start, c.period, c.earliest = start, index, time
	e.initCell(c)
}

// addNumbers adds the good numbers of a slice. Those before the range only serve the counter.
func (s *series) addNumbers(in *scan.Series) {
	times, values := in.Times, in.Values
	for i := range in.Summaries {
		summary := &in.Summaries[i]
		if n, _ := slices.BinarySearch(times, summary.FirstTime); n > 0 {
			s.addValid(times[:n], values[:n])
			times, values = times[n:], values[n:]
		}
		s.addSummary(summary)
	}
	s.addValid(times, values)
}

func (s *series) addReadings(times []int64, values []float64) {
	e := s.e
	for len(times) > 0 && e.device.err == nil {
		var n int
		if times[0] < e.From {
			n, _ = slices.BinarySearch(times, e.From)
		} else {
			n = s.addToCell(times, values)
		}
		for i := 0; e.counts && i < n; i++ {
			s.counter.Add(times[i], values[i])
		}
		times, values = times[n:], values[n:]
	}
}

// addToCell adds the readings that share a cell with the first one, and returns their number.
func (s *series) addToCell(times []int64, values []float64) (n int) {
	c := s.at(times[0])
	values = values[:len(times)]
	sum, end := values[0], s.to
	for n = 1; n < len(times) && times[n] < end; n++ {
		sum += values[n]
	}
	run := stats{count: uint64(n), sum: sum, first: values[0], firstTime: times[0], last: values[n-1], lastTime: times[n-1]}
	if s.e.extremes {
		run.min, run.max = extremes(values[:n])
	}
	c.add(&run)
	if s.e.percentiles {
		s.e.charge(n * valueBytes)
		c.lists.values = append(c.lists.values, values[:n]...)
	}
	return n
}

func extremes(values []float64) (lo, hi float64) {
	lo, hi = values[0], values[0]
	for _, v := range values[1:] {
		if v < lo {
			lo = v
		}
		if v > hi {
			hi = v
		}
	}
	return lo, hi
}

func (s *series) addSummary(in *scan.Summary) {
	if in.Rollup {
		s.addRollup(in)
		return
	}
	s.at(in.FirstTime).add(new(statsOf(in)))
}

func statsOf(in *scan.Summary) stats {
	return stats{in.Count, in.Min, in.Max, in.Sum, in.First, in.Last, in.FirstTime, in.LastTime}
}

// credit books the growth of the counter between two readings.
func (s *series) credit(from, to int64, growth float64) {
	e := s.e
	if e.Fill.Mode != fillLinear || !e.spansGap(from, to) {
		if e.From <= to && to < e.To {
			s.at(to).increase += growth
		}
		return
	}
	for at, end := max(from, e.From), min(to, e.To); at < end && e.device.err == nil; at = s.to {
		c := s.at(at)
		c.increase += growth * float64(min(end, s.to)-at) / float64(to-from)
		c.interpolated = true
	}
}

// spansGap reports whether an empty bucket, or an edge of the only bucket, lies between two readings that may be joined.
func (q *Query) spansGap(from, to int64) bool {
	if q.inFuture(to) || from >= to || q.MaxHold > 0 && to-from > q.MaxHold {
		return false
	}
	_, end := q.around(from)
	if end == math.MaxInt64 {
		return from < q.From || to >= q.To
	}
	_, end = q.around(end)
	return end <= to
}
