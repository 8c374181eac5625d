package datafile

import (
	"fmt"
	"regexp"
	"slices"
)

// Meters are read every half hour, and many portals write a day a line, with a column for each
// time of day. Such a line becomes a record for each of those columns. What else it says, a
// total for example, is of the day and counts once.

var clockLike = regexp.MustCompile(`^([01]?\d|2[0-4])[:.][0-5]\d(:[0-5]\d)?$`)

// clockValue is the column of what they hold.
const clockValue = "value"

// clocksMin columns are no coincidence.
const clocksMin = 4

// clocksOf finds the columns that are named by times of day, one beside the other.
func clocksOf(names []string) (from, to int) {
	for i := range names {
		if clockLike.MatchString(names[i]) {
			for to = i; to < len(names) && clockLike.MatchString(names[to]); to++ {
			}
			if to-i >= clocksMin {
				return i, to
			}
		}
	}
	return 0, 0
}

// clocks turns each record of a day into one for each time of day.
type clocks struct {
	records
	from   int      // the first column that is a time of day
	times  [][]byte // of those columns
	width  int      // of a record
	pad    bool     // cells at the end may be missing
	day    record
	spread [][]byte
	at     int // the time that comes next, 0 for another day
}

// clocks reads rs by the names that Columns has.
func (f *Format) clocks(rs records, names []string, pad bool) records {
	if len(f.Clocks) == 0 {
		return rs
	}
	c := &clocks{records: rs, from: slices.Index(names, clockName), width: len(f.raw(names)), pad: pad}
	for i, t := range f.Clocks {
		if i > 0 && (t == "00:00" || t == "0:00") {
			t = "24:00" // the end of the day
		}
		c.times = append(c.times, []byte(t))
	}
	return c
}

// next implements records.
func (c *clocks) next(r *record) error {
	if c.at == 0 {
		if err := c.records.next(&c.day); err != nil {
			*r = c.day
			return err
		}
		d := &c.day
		for c.pad && !d.blank && len(d.cells) < c.width {
			d.cells = append(d.cells, nil)
		}
		switch {
		case d.blank || d.err != nil:
			*r = *d
			return nil
		case len(d.cells) != c.width:
			*r = *d
			r.err = fmt.Errorf("%d fields, expected %d", len(d.cells), c.width)
			return nil
		}
	}
	i := c.at
	c.at = (i + 1) % len(c.times)
	*r = c.day
	c.spread = append(append(c.spread[:0], c.day.cells[:c.from]...), c.times[i], c.day.cells[c.from+i])
	c.spread = append(c.spread, c.day.cells[c.from+len(c.times):]...)
	r.cells = c.spread
	r.more, r.again = c.at != 0 || c.day.more, i > 0
	return nil
}

// raw names the columns of the file, where names has one for all times of day.
func (f *Format) raw(names []string) []string {
	i := slices.Index(names, clockName)
	if len(f.Clocks) == 0 || i < 0 {
		return names
	}
	return slices.Concat(names[:i], f.Clocks, names[i+2:])
}
