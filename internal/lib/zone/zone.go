// Package zone resolves a time zone into a table of offsets. Replicated code uses only such tables, because the time zone
// databases of two machines can differ.
package zone

import (
	"fmt"
	"sort"
	"time"
)

const yearsBefore, yearsAfter = 10, 40

// Offset is a Unix time and the UTC offset of a time zone from then on, both in seconds.
type Offset [2]int64

// Offsets returns the offsets of a time zone from ten years before now to 40 years after it, in ascending order.
func Offsets(name string, now time.Time) ([]Offset, error) {
	zone, err := time.LoadLocation(name)
	if err != nil || name == "Local" {
		return nil, fmt.Errorf("time_zone: unknown zone %.80q: use an IANA name, such as Europe/Oslo", name)
	}
	var offsets []Offset
	for t := time.Date(now.Year()-yearsBefore, 1, 1, 0, 0, 0, 0, zone); t.Year() <= now.Year()+yearsAfter; {
		if _, offset := t.Zone(); offsets == nil || offsets[len(offsets)-1][1] != int64(offset) {
			offsets = append(offsets, Offset{t.Unix(), int64(offset)})
		}
		switch _, end := t.ZoneBounds(); {
		case end.IsZero():
			return offsets, nil
		case end.After(t):
			t = end
		default: // ZoneBounds can end a leap year one day early
			t = t.Add(time.Hour)
		}
	}
	return offsets, nil
}

// At returns the UTC offset at a Unix time, in seconds. The table must not be empty. Its first offset also covers earlier times.
func At(offsets []Offset, unix int64) int64 {
	next := sort.Search(len(offsets), func(i int) bool { return offsets[i][0] > unix })
	return offsets[max(next-1, 0)][1]
}

// ToUTC converts the seconds of a local clock to a Unix time. Like time.Date, it chooses one for a skipped or repeated hour.
func ToUTC(offsets []Offset, local int64) int64 {
	return local - At(offsets, local-At(offsets, local))
}
