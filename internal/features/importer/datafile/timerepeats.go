package datafile

import (
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/moment"
)

// repeats collects the signs that a column gives two moments the same time.
type repeats struct {
	// The steps of half an hour to an hour in each direction, and those of no length; and how many lie where summer time ends.
	back, forward, ties stepCounts
	hours               uint32 // a bit for each hour of the day that occurs
	noons               int64  // steps between 12 and 1 o'clock of one day
}

type stepCounts struct {
	all, atFold int64
	example     int64
}

func (s *stepCounts) add(us int64) {
	s.all++
	if mayEndSummerTime(us) {
		s.atFold++
		s.example = us
	}
}

func (s *stepCounts) onlyAtFold() bool { return s.all > 0 && s.all == s.atFold }

// mayEndSummerTime reports whether a local time lies in the night in which Europe, North America or Australia put their clocks back.
func mayEndSummerTime(us int64) bool {
	if us%day >= 4*hour {
		return false
	}
	t := time.UnixMicro(us).UTC()
	_, m, d := t.Date()
	return t.Weekday() == time.Sunday && (m == time.October && d > 24 || (m == time.November || m == time.April) && d <= 7)
}

func (r *repeats) add(last, us int64, follows bool) {
	r.hours |= 1 << (abs(us) % day / hour)
	switch step := us - last; {
	case !follows:
	case step == 0:
		r.ties.add(us)
	case -hour <= step && step <= -hour/2:
		r.back.add(us)
	case hour/2 <= step && step <= hour:
		r.forward.add(us)
	case last/day == us/day && min(last, us)%day < 2*hour && max(last, us)%day >= 12*hour:
		r.noons++
	}
}

// repeatedHours describes times that occur twice for lack of a zone or of AM and PM, or returns "".
func (d *decider) repeatedHours(c *candidate) string {
	const twelveHours = 0b1_1111_1111_1110
	e := c.best()
	if e.numbers > 0 || d.opt.TimeLayout != "" || d.f.TimeStep > 0 {
		return ""
	}
	if e.repeats.hours&^twelveHours == 0 && e.repeats.noons > e.restarts {
		return "the clock has twelve hours but neither AM nor PM, so morning and afternoon would be merged: add its column with a --time template, or correct the file"
	}
	against := &e.repeats.back
	if e.falls > e.rises {
		against = &e.repeats.forward
	}
	if !against.onlyAtFold() && e.grain == hour {
		against = &e.repeats.ties
	}
	if d.f.TimeZone != "" || c.name.utc || e.zoned == e.read || !against.onlyAtFold() {
		return ""
	}
	return fmt.Sprintf("the hour of %s occurs twice, as at the end of daylight saving time: set --time-zone, such as Europe/Berlin, or UTC to merge both",
		time.UnixMicro(against.example).UTC().Format("2006-01-02 15:04"))
}

// readsDayFirst reports whether the dates are read by the convention that a point follows the day.
func (l *layout) readsDayFirst() bool {
	return l.clock.order == "" && l.clock.layout == "" && l.numbers == 0 && l.notation.separator == '.' && l.notation.year != 1
}

// yearFirst describes dates such as 26.03.14 that are more recent and no further apart with the year first, or returns "".
func (d *decider) yearFirst(c *candidate) string {
	e := c.best()
	if !e.readsDayFirst() || e.notation.year != 0 || d.opt.Judge {
		return ""
	}
	first, last := horizon(), int64(0)
	for _, row := range d.p.sample() {
		m, ok := moment.Parse([]byte(d.join(c.parts, row)), orderYMD)
		if !ok {
			return ""
		}
		us := time.Date(m.Year, time.Month(m.Month), m.Day, 0, 0, 0, 0, time.UTC).UnixMicro()
		first, last = min(first, us), max(last, us)
	}
	shorter := last-first+month < e.latest.time-e.earliest.time
	if last > horizon()-year || !shorter && (last <= e.latest.time || last-first > e.latest.time-e.earliest.time+day) {
		return ""
	}
	return fmt.Sprintf("date %q is ambiguous (day or year first): use --date-order dmy or --date-order ymd", e.latest.cell)
}
