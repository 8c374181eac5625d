package datafile

import (
	"cmp"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// evidence summarises the times that one layout gives for a whole column, in constant memory.
type evidence struct {
	read, plausible  int64 // rows
	numbers, zoned   int64 // rows with a count of units, and with a known offset from UTC
	err              error // of the first cell that could not be read
	earliest, latest instance
	first, last      int64
	sum              int64 // wraps around; equal for layouts that give the same times
	grain            int64 // the largest of grains that divides all times
	years            [2263 - 1970]int64

	rises, falls     int64
	riseMax, fallMax int64
	step, regular    int64 // the last step, and how many equalled their predecessor
	restarts         int64 // falls to the first time
	withinMonth      bool  // some step is not from the first of a month to the first of another

	repeats  repeats
	notation notation
	leap     instance // the first time that is weeks from its predecessor and written differently
}

// instance is a time with its origin, for messages.
type instance struct {
	time, line int64
	cell       []byte
}

func (i *instance) set(us, line int64, cell []byte) {
	i.time, i.line, i.cell = us, line, append(i.cell[:0], cell...)
}

// notation tells 2026-01-23, 1/23/2026 and 1/23/26 apart.
type notation struct {
	separator byte
	year      int // position of the part with four digits, from 1; 0 if there is none
}

func notationOf(cell []byte) (n notation) {
	for part := 1; part <= 3 && n.year == 0 && len(cell) > 0; part++ {
		width := digits(cell)
		if width >= 4 {
			n.year = part
		}
		if part == 1 && width > 0 && width <= 4 && width < len(cell) {
			n.separator = cell[width]
		}
		cell = cell[min(width+1, len(cell)):]
	}
	return n
}

const (
	minute = 60 * second
	hour   = 60 * minute
	month  = 27 * day // less than any month, in any zone
	year   = 365*day + 6*hour
	// epochMin is the year 2000 in seconds.
	epochMin = 946_684_800
)

var grains = []int64{day, hour, minute, second, 1}

// horizon returns the latest plausible time of a measurement: a year from now, even if this machine's clock is not set.
func horizon() int64 {
	return max(time.Now().UnixMicro(), time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro()) + year
}

// add records a time.
func (e *evidence) add(us, line int64, cell []byte) {
	if e.read == 0 || us < e.earliest.time {
		e.earliest.set(us, line, cell)
	}
	if e.read == 0 || us > e.latest.time {
		e.latest.set(us, line, cell)
	}
	written := notationOf(cell)
	e.repeats.add(e.last, us, e.read > 0)
	if e.read == 0 {
		e.first = us
	} else if us != e.last {
		e.addStep(us)
		if written != e.notation && abs(e.step) > month && e.leap.cell == nil {
			e.leap.set(us, line, cell)
		}
	}
	e.read++
	e.years[us/year]++
	e.last, e.sum, e.notation = us, e.sum+us, written
}

func (e *evidence) addStep(us int64) {
	step := us - e.last
	if step > 0 {
		e.rises, e.riseMax = e.rises+1, max(e.riseMax, step)
	} else {
		e.falls, e.fallMax = e.falls+1, max(e.fallMax, -step)
	}
	if step == e.step {
		e.regular++
	}
	if step < 0 && us == e.first {
		e.restarts++
	}
	e.step = step
}

func abs(x int64) int64 { return max(x, -x) }

func (e *evidence) changes() int64  { return e.rises + e.falls }
func (e *evidence) disorder() int64 { return min(e.rises, e.falls) }

// ordered tolerates one step in ten against the direction, and series that begin again at the first time.
func (e *evidence) ordered() bool {
	return e.disorder()*10 <= e.changes() || e.falls == e.restarts && e.rises > e.falls
}

// gap returns the longest step in the direction of the file.
func (e *evidence) gap() int64 {
	if e.falls > e.rises {
		return e.fallMax
	}
	return e.riseMax
}

func noSeries() string { return "" }

// try reads one cell. Written dates are plausible as such, numbers only if they lie between 1973 and limit.
func (l *layout) try(cell []byte, line, limit int64) {
	c := &l.clock
	if c.zone != nil {
		c.zone.descending = l.falls > l.rises
	}
	us, err := c.micros(cell, noSeries)
	if err != nil {
		l.err = cmp.Or(l.err, err)
		return
	}
	wall := us
	if c.local {
		wall = c.wall
	} else {
		l.zoned++
	}
	if c.counted {
		l.numbers++
	}
	if !c.counted || us >= telemetry.UptimeMax && us <= limit {
		l.plausible++
	}
	for i := 0; l.grain == 0 || wall%l.grain != 0; i++ {
		l.grain = min(grains[i], cmp.Or(l.grain, day))
	}
	l.add(us, line, cell)
	l.withinMonth = l.withinMonth || l.step != 0 && abs(l.step) < month || time.UnixMicro(wall).UTC().Day() != 1
}

// lagMax is how many rows a layout may fall behind another of its candidate before it is abandoned.
const lagMax = 1000

// trial reads the whole input in all layouts of all candidates.
func (d *decider) trial(candidates []*candidate) error {
	var cell []byte
	limit := horizon()
	return d.scan(func(r *record) {
		for _, c := range candidates {
			if cell = appendParts(cell[:0], c.parts, r.cells); len(cell) == 0 {
				continue
			}
			var most int64
			for _, l := range c.layouts {
				most = max(most, l.plausible)
			}
			for _, l := range c.layouts {
				if l.read+lagMax >= most {
					l.try(cell, r.line, limit)
				}
			}
		}
	})
}
