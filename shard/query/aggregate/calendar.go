package aggregate

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // a machine or an image without time zones answers too

	"github.com/sluice-iot/sluice/internal/lib/duration"
)

// Bounds of a step: shorter ones are not downsampling, longer ones are one bucket.
const (
	stepMin = time.Millisecond
	stepMax = 366 * 24 * time.Hour
)

// ParseStep reads the length of buckets: a duration such as 30s or 7d.
func ParseStep(s string) (time.Duration, error) {
	d, err := duration.Parse(s)
	if err != nil || d < stepMin || d > stepMax || d%time.Microsecond != 0 {
		return 0, fmt.Errorf("step %q is not a duration from 1ms to 366d: use 30s, 1m, 1h or 1d, for example, or all", s)
	}
	return d, nil
}

// Calendar divides time by the clocks of a time zone. It is not safe for concurrent use.
type Calendar struct {
	text string // the step and the zone
	zone *time.Location

	// Only one of these is set.
	days   int   // 1 or 7
	months int   // a divisor of 12
	micros int64 // any other step

	offset time.Duration // of the clock time at which buckets begin

	cache *[calendarCache]struct{ start, end int64 }
}

// calendarCache buckets are remembered, because every series needs the same ones.
const calendarCache = 4096

// ParseCalendar reads a step, which may also be 1w or a number of months, and an IANA zone. The empty zone is UTC.
func ParseCalendar(step, zone string) (*Calendar, error) {
	c := &Calendar{text: step + "|" + zone}
	switch months, ok := strings.CutSuffix(step, "mo"); {
	case step == "1d":
		c.days = 1
	case step == "1w":
		c.days = 7
	case ok:
		if c.months, _ = strconv.Atoi(months); c.months < 1 || 12%c.months != 0 || strconv.Itoa(c.months) != months {
			return nil, fmt.Errorf("step %q is not a calendar interval: use 1d, 1w, 1mo, 3mo or 12mo", step)
		}
	default:
		length, err := ParseStep(step)
		if err != nil {
			return nil, err
		}
		c.micros = length.Microseconds()
	}
	var err error
	if c.zone, err = time.LoadLocation(zone); err != nil || zone == "Local" {
		return nil, fmt.Errorf("tz %q is not a time zone: use an IANA name such as Europe/Berlin or UTC", zone)
	}
	return c, nil
}

// SetOffset lets buckets begin later by the local clock: 6h at 06:00, and 12d on the 13th of a month.
func (c *Calendar) SetOffset(text string) error {
	const shortestMonth = 28
	offset, err := duration.Parse(text)
	limit := c.micros + int64(c.days+shortestMonth*c.months)*day
	if err != nil || offset < 0 || offset%time.Minute != 0 || offset.Microseconds() >= limit {
		return fmt.Errorf("invalid offset %q: use whole minutes below %s, such as 6h or 12d", text, duration.Format(time.Duration(limit)*time.Microsecond))
	}
	c.offset = offset
	c.text += "|" + text
	return nil
}

// MarshalText implements encoding.TextMarshaler.
func (c *Calendar) MarshalText() ([]byte, error) { return []byte(c.text), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (c *Calendar) UnmarshalText(text []byte) error {
	step, zone, _ := strings.Cut(string(text), "|")
	zone, offset, shifted := strings.Cut(zone, "|")
	parsed, err := ParseCalendar(step, zone)
	if err == nil && shifted {
		err = parsed.SetOffset(offset)
	}
	if err == nil {
		*c = *parsed
	}
	return err
}

// String identifies the calendar in cursors.
func (c *Calendar) String() string {
	if c.micros > 0 || c.offset > 0 {
		return c.text
	}
	return strconv.Itoa(c.days) + "d" + strconv.Itoa(c.months) + "mo " + c.zone.String()
}

// length returns the usual length of a bucket.
func (c *Calendar) length() int64 { return c.micros + int64(c.days+30*c.months)*day }

// around returns the bucket that contains a time.
func (c *Calendar) around(at int64) (start, end int64) {
	if c.cache == nil {
		c.cache = new([calendarCache]struct{ start, end int64 })
	}
	slot := uint64(at / c.length())
	for _, i := range [...]uint64{slot, slot - 1} {
		if b := c.cache[i%calendarCache]; b.start <= at && at < b.end {
			return b.start, b.end
		}
	}
	if c.micros > 0 {
		start, end = c.aroundClock(at)
	} else {
		start, end = c.aroundDate(at)
	}
	b := &c.cache[uint64(start/c.length())%calendarCache]
	b.start, b.end = start, end
	return start, end
}

// aroundClock aligns buckets to the local time. An hour that is repeated has buckets of its own, unless they are longer.
func (c *Calendar) aroundClock(at int64) (start, end int64) {
	local := time.UnixMicro(at).In(c.zone)
	_, seconds := local.Zone()
	offset := int64(seconds) * second
	wall := floor(at+offset-c.offset.Microseconds(), c.micros) + c.offset.Microseconds()
	if c.micros > hour {
		for c.begin(time.UnixMicro(wall)) > at {
			wall -= c.micros
		}
		return c.begin(time.UnixMicro(wall)), c.begin(time.UnixMicro(wall + c.micros))
	}
	start, end = wall-offset, wall-offset+c.micros
	from, to := local.ZoneBounds()
	if !from.IsZero() {
		start = max(start, from.UnixMicro())
	}
	if to.After(local) {
		end = min(end, to.UnixMicro())
	}
	return start, end
}

// first is the date with which the day, week or month of a date begins. Dates are midnights in UTC.
func (c *Calendar) first(t time.Time) time.Time {
	year, month, day := t.Date()
	switch {
	case c.months > 0:
		month, day = month-(month-1)%time.Month(c.months), 1
	case c.days == 7:
		day -= (int(t.Weekday()) + 6) % 7 // since Monday
	}
	return time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
}

// aroundDate is the day, week or month that holds a time, in microseconds.
func (c *Calendar) aroundDate(us int64) (start, end int64) {
	date := c.first(time.UnixMicro(us).In(c.zone))
	for c.begin(date.Add(c.offset)) > us { // also without an offset: a clock that is set back over midnight passes it twice
		date = c.first(date.AddDate(0, 0, -1))
	}
	return c.begin(date.Add(c.offset)), c.begin(date.AddDate(0, c.months, c.days).Add(c.offset))
}

// begin is when a date begins: from then on, the zone's clocks show no earlier one. They may
// show midnight twice, or never.
func (c *Calendar) begin(date time.Time) int64 {
	midnight := date.UnixMicro()
	for t := date.Add(26 * time.Hour).In(c.zone); ; { // no zone is so far behind
		_, offset := t.Zone()
		from, to := t.ZoneBounds()
		if at := midnight - int64(offset)*second; from.IsZero() || at > from.UnixMicro() {
			if to.After(t) { // on the last day of a leap year, the bound can precede t
				at = min(at, to.UnixMicro())
			}
			return at
		}
		t = from.Add(-time.Second)
	}
}

// settled is when the clocks of the last zone that was off by odd seconds, Liberia's, had been
// set.
var settled = time.Date(1973, 1, 1, 0, 0, 0, 0, time.UTC)

// step is the longest one at whose multiples all days of the zone begin between two times. From
// 2040 on, the rules of the last years repeat.
func (c *Calendar) step(from, to time.Time) time.Duration {
	steps := []time.Duration{24 * time.Hour, time.Hour, 15 * time.Minute, 30 * time.Second, time.Second}
	for t := to.In(c.zone); t.After(from); {
		_, offset := t.Zone()
		for time.Duration(offset)*time.Second%steps[0] != 0 {
			steps = steps[1:]
		}
		from, _ := t.ZoneBounds()
		if from.IsZero() {
			break
		}
		t = from.Add(-time.Second)
	}
	return steps[0]
}

// spans divides a range so that the odd offsets of the past do not shorten the step of the present.
func (c *Calendar) spans(from, to int64) (out []span) {
	for _, s := range []span{
		{math.MinInt64, 0, second},
		{0, settled.UnixMicro(), c.step(time.Unix(0, 0), settled).Microseconds()},
		{settled.UnixMicro(), math.MaxInt64, c.step(settled, settled.AddDate(67, 0, 0)).Microseconds()},
	} {
		for _, rest := range [...]int64{c.micros, c.offset.Microseconds()} {
			for rest > 0 { // the greatest common divisor
				s.step, rest = rest, s.step%rest
			}
		}
		if s.from, s.to = max(s.from, from), min(s.to, to); s.from < s.to {
			out = append(out, s)
		}
	}
	return out
}
