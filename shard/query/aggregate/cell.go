package aggregate

import (
	"math"
	"slices"
)

// stats describes the good numbers of a bucket.
type stats struct {
	count               uint64
	min, max, sum       float64
	first, last         float64
	firstTime, lastTime int64
}

// add includes readings of the same series that arrived later.
func (s *stats) add(other *stats) {
	if s.count == 0 {
		*s = *other
		return
	}
	s.count += other.count
	s.sum += other.sum
	if other.min < s.min {
		s.min = other.min
	}
	if other.max > s.max {
		s.max = other.max
	}
	if other.firstTime < s.firstTime {
		s.first, s.firstTime = other.first, other.firstTime
	}
	if other.lastTime >= s.lastTime {
		s.last, s.lastTime = other.last, other.lastTime
	}
}

// pool includes the readings of another device. Values break ties, so that the order of devices does not matter.
func (s *stats) pool(other *stats) {
	if other.count == 0 {
		return
	}
	last, keepLast := s.last, s.count > 0 && s.lastTime == other.lastTime && s.last > other.last
	s.add(other)
	if keepLast {
		s.last = last
	}
	if s.firstTime == other.firstTime && other.first < s.first {
		s.first = other.first
	}
}

// cell accumulates one bucket of one sensor. Times are in microseconds, summed over devices.
type cell struct {
	start int64
	stats
	earliest     int64 // a time on the UTC day of the first reading
	increase     float64
	area         float64 // integral of the value over numberTime
	numberTime   float64 // time with a known number
	stateTime    float64 // time with a known number or text
	lists        *cellLists
	period       int32 // index of the device's period; 0 in a group
	interpolated bool  // increase is known even without readings
}

// cellLists exists only for percentiles and states.
type cellLists struct {
	matched []float64 // by index of the Func: time in its state
	values  []float64
}

func (l *cellLists) bytes() int {
	if l == nil {
		return 0
	}
	return valueBytes * (len(l.matched) + len(l.values))
}

// pool includes the cell of another device, and shares no memory with it.
func (c *cell) pool(other *cell) {
	c.stats.pool(&other.stats)
	c.earliest = min(c.earliest, other.earliest)
	c.increase += other.increase
	c.interpolated = c.interpolated || other.interpolated
	c.area += other.area
	c.numberTime += other.numberTime
	c.stateTime += other.stateTime
	if other.lists == nil {
		return
	}
	if c.lists == nil {
		c.lists = &cellLists{}
	}
	for i, t := range other.lists.matched {
		if i == len(c.lists.matched) {
			c.lists.matched = append(c.lists.matched, 0)
		}
		c.lists.matched[i] += t
	}
	c.lists.values = append(c.lists.values, other.lists.values...)
}

// result evaluates the aggregate with an index. NaN stands for a missing value.
func (c *cell) result(f *Func, index int) float64 { return functions[f.kind].result(c, f, index) }

func knownIf(known bool, value float64) float64 {
	if known {
		return value
	}
	return math.NaN()
}

func (c *cell) matched(index int) float64 {
	if c.lists == nil || index >= len(c.lists.matched) {
		return math.NaN()
	}
	return c.lists.matched[index]
}

// percentile interpolates between the two nearest ranks, like percentile_cont in SQL.
func (c *cell) percentile(percent float64) float64 {
	if c.lists == nil || len(c.lists.values) == 0 {
		return math.NaN()
	}
	sorted := c.lists.values
	slices.Sort(sorted)
	rank, fraction := math.Modf(percent * float64(len(sorted)-1) / 100)
	lo := sorted[int(rank)]
	if fraction == 0 || sorted[int(rank)+1] == lo {
		return lo
	}
	return lo*(1-fraction) + sorted[int(rank)+1]*fraction
}

// column holds the cells of one sensor of a device or group.
type column struct {
	sensor        string
	cells         []cell
	before, after []cell // the nearest bucket on each side of the range, for filling gaps
}
