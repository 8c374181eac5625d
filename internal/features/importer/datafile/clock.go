package datafile

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/moment"
)

// Units of a time that is a number, beside auto and "".
const (
	unitSeconds = "s"
	unitMillis  = "ms"
	unitMicros  = "us"
	unitNanos   = "ns"
	unitExcel   = "excel"     // days since 1899-12-30, as cells hold them
	unitExcelUS = "excel-1e6" // millionths of them, as WinCC writes Time_ms
	unitDigits  = "digits"    // 20260123, 202601231500
)

// clock reads the cells of the time columns. It keeps what it has seen of a zone's double hour, so
// it wants them in the order of the file.
type clock struct {
	unit    string // of numbers; "" or auto goes by their size
	layout  string // "" for everything that moment.Parse knows
	order   string // of 1/2/2026
	base    time.Time
	step    time.Duration
	zone    *zone // of times that name none; nil is UTC
	elder   bool  // the name of a zone says nothing
	minute  [minuteBytes]byte
	minutes int64 // what minute is, microseconds; -1 for nothing yet

	from, to time.Time        // the valid range; zero is open
	named    map[string]*zone // zones that cells have named

	// Of the last cell:
	counted bool  // it was a number of units
	local   bool  // it named no zone
	wall    int64 // its local time, if so
}

// clock returns a clock that reads times as the format says.
func (f *Format) clock() (clock, error) {
	z, err := newZone(f.TimeZone)
	if z != nil {
		z.descending = f.Newest
	}
	return clock{unit: f.TimeUnit, layout: f.TimeLayout, order: f.DateOrder, base: f.TimeBase, step: f.TimeStep, zone: z, minutes: -1, elder: f.Elder != nil}, err
}

// boundedClock returns a clock that also refuses times outside the format's range.
func (f *Format) boundedClock() (clock, error) {
	c, err := f.clock()
	c.from, c.to = f.TimeFrom, f.TimeTo
	return c, err
}

// minuteBytes is the length of 2026-01-23 15:00. Most lines share it with the one before.
const minuteBytes = 16

var (
	errTimeEmpty = errors.New("time is empty")
	errTimeRange = errors.New("time is not within the years 1970 to 2262")
)

const (
	second = int64(1_000_000) // in microseconds
	day    = 24 * 3600 * second
	// timeMax is the end of what nanoseconds since 1970 can say, in microseconds.
	timeMax = math.MaxInt64 / 1000
)

// series names whose times follow each other: a device, or one of its sensors. It is asked only near
// a change of the clocks.
type series func() string

// micros reads a cell as microseconds since the epoch.
func (c *clock) micros(cell []byte, of series) (int64, error) {
	if len(cell) == 0 {
		return 0, errTimeEmpty
	}
	c.counted, c.local = false, false
	us, err := c.read(cell, of)
	if err != nil {
		return 0, err
	}
	if us < 0 || us > timeMax {
		return 0, errTimeRange
	}
	if !c.from.IsZero() && us < c.from.UnixMicro() || !c.to.IsZero() && us >= c.to.UnixMicro() {
		return 0, fmt.Errorf("time %s is outside --time-from and --time-to", timeText(us))
	}
	return us, nil
}

func (c *clock) read(cell []byte, of series) (int64, error) {
	if c.layout == "" && c.step == 0 {
		if wall, utc, ok := c.usual(cell); ok {
			return c.instant(wall, utc, of)
		}
		if us, ok := usualEpoch(cell); ok && isAuto(c.unit) {
			c.counted = true
			return us, nil
		}
	}
	if n := digits(cell); n > 0 && n < len(cell) && cell[n] == ',' && isDigits(cell[n+1:]) && c.layout == "" {
		cell = bytes.Replace(cell, []byte{','}, []byte{'.'}, 1)
	}
	switch {
	case c.step > 0:
		return c.count(string(cell))
	case c.layout != "":
		return c.byLayout(string(cell), of)
	case c.unit != unitDigits && numeric(cell):
		c.counted = true
		return c.epoch(string(cell), of)
	case c.unit == unitDigits && digits(cell) == len("2026012315") && !bytes.Contains(cell, []byte{':'}):
		cell = slices.Concat(cell[:10], []byte(":00"), cell[10:])
	}
	m, ok := moment.Parse(cell, c.order)
	if !ok && !c.elder && yearMonth.Match(cell) {
		m, ok = moment.Moment{Year: atoi(cell[:4]), Month: atoi(cell[5:]), Day: 1, Dated: true}, true
	}
	switch {
	case !ok && c.order == "" && slashed(cell):
		return 0, fmt.Errorf("time %q is ambiguous (day or month first): set --date-order", cell)
	case !ok:
		return 0, fmt.Errorf("time %q is neither a date nor a number%s: specify its format with --time-layout", cell, c.orderNote(cell))
	case !m.Dated:
		return 0, fmt.Errorf("time %q has no date: include the date column with --time '{date} {time}'", cell)
	}
	return c.of(&m, cell, of)
}

// orderNote explains a date that contradicts the ones before it.
func (c *clock) orderNote(cell []byte) string {
	for _, order := range []string{orderDMY, orderMDY, orderYMD} {
		if m, ok := moment.Parse(cell, order); c.order != "" && order != c.order && ok && m.Dated {
			return fmt.Sprintf(" in the %s order used by the other lines (--date-order)", c.order)
		}
	}
	return ""
}

// slashed reports that only the order of a date is missing.
func slashed(cell []byte) bool {
	_, ok := moment.Parse(cell, orderDMY)
	_, other := moment.Parse(cell, orderMDY)
	return ok || other
}

func numeric(cell []byte) bool {
	return isDigits(cell) || (cell[0]-'0' <= 9 || cell[0] == '-' || cell[0] == '+' || cell[0] == '.') && bytes.IndexFunc(cell, func(r rune) bool {
		return (r < '0' || r > '9') && r != '.' && r != '-' && r != '+' && r != 'e' && r != 'E'
	}) < 0 && bytes.IndexByte(cell[1:], '-') < 0 && bytes.Count(cell, []byte{'.'}) < 2
}

// usual reads 2026-01-23 15:00:00, with or without T, decimals, and Z or an offset in hours, at little cost.
func (c *clock) usual(cell []byte) (wall int64, utc, ok bool) {
	if len(cell) < minuteBytes || cell[4] != '-' || cell[7] != '-' || cell[13] != ':' || cell[15]-'0' > 9 {
		return 0, false, false
	}
	if c.minutes < 0 || !bytes.Equal(cell[:minuteBytes], c.minute[:]) {
		m, ok := moment.Parse(cell[:minuteBytes], "")
		if !ok || !m.Timed {
			return 0, false, false
		}
		copy(c.minute[:], cell)
		c.minutes = m.Wall()
	}
	wall, rest := c.minutes, cell[minuteBytes:]
	if len(rest) >= 3 && rest[0] == ':' && rest[1]-'0' <= 5 && rest[2]-'0' <= 9 {
		wall += int64(atoi(rest[1:3])) * second
		if rest = rest[3:]; len(rest) > 1 && rest[0] == '.' {
			n := digits(rest[1:])
			for i, scale := 0, second/10; i < min(n, 6); i, scale = i+1, scale/10 {
				wall += int64(rest[1+i]-'0') * scale
			}
			rest = rest[1+n:]
		}
	}
	if len(rest) == 1 && rest[0] == 'Z' {
		return wall, true, true
	}
	if offset, ok := hourOffset(rest); ok && cell[minuteBytes] == ':' {
		return wall - offset, true, true
	}
	return wall, false, len(rest) == 0
}

// hourOffset reads an offset such as +01, as PostgreSQL writes it, in microseconds.
func hourOffset(text []byte) (offset int64, ok bool) {
	const hoursMax = 14
	if len(text) != len("+01") || !isDigits(text[1:]) || atoi(text[1:]) > hoursMax {
		return 0, false
	}
	offset = int64(atoi(text[1:])) * 3600 * second
	if text[0] == '-' {
		return -offset, true
	}
	return offset, text[0] == '+'
}

// usualEpoch reads Unix seconds in 10 digits or milliseconds in 13 without allocating.
func usualEpoch(cell []byte) (us int64, ok bool) {
	if len(cell) != 10 && len(cell) != 13 || cell[0] == '0' {
		return 0, false
	}
	for _, b := range cell {
		if b-'0' > 9 {
			return 0, false
		}
		us = us*10 + int64(b-'0')
	}
	if len(cell) == 10 {
		return us * second, true
	}
	return us * 1000, true
}

// instant says when a time on the wall was.
func (c *clock) instant(wall int64, utc bool, of series) (int64, error) {
	c.local, c.wall = !utc, wall
	if utc || c.zone == nil {
		return wall, nil
	}
	return c.zone.instant(wall, "", of)
}

// of is the instant of a moment.
func (c *clock) of(m *moment.Moment, cell []byte, of series) (int64, error) {
	if m.Year < 1969 || m.Year > 2263 {
		return 0, errTimeRange
	}
	wall := m.Wall()
	switch {
	case m.Zoned:
		return wall - int64(m.Offset)*second, nil
	case m.Zone == "" || c.elder:
		return c.instant(wall, false, of)
	case strings.Contains(m.Zone, "/"):
		return c.inNamedZone(wall, m.Zone, of)
	}
	if c.zone != nil {
		if us, err := c.zone.instant(wall, m.Zone, of); err == nil {
			return us, nil
		}
	}
	offset, known := abbreviations[m.Zone]
	if !known {
		return 0, fmt.Errorf("time %q: time zone %s is unknown or ambiguous: set --time-zone", cell, m.Zone)
	}
	return wall - int64(offset)*60*second, nil
}

func (c *clock) inNamedZone(wall int64, name string, of series) (int64, error) {
	if c.named[name] == nil {
		z, err := newZone(name)
		if err != nil {
			return 0, err
		}
		if c.named == nil {
			c.named = map[string]*zone{}
		}
		c.named[name] = z
	}
	return c.named[name].instant(wall, "", of)
}

func (c *clock) byLayout(cell string, of series) (int64, error) {
	t, err := time.ParseInLocation(c.layout, cell, wallClock)
	if err != nil {
		return 0, fmt.Errorf("time %q does not match the layout %q", cell, c.layout)
	}
	if y := t.Year(); y < 1969 || y > 2263 { // what UnixMicro would wrap
		return 0, errTimeRange
	}
	if t.Location() == wallClock {
		return c.instant(t.UnixMicro(), false, of)
	}
	if name, offset := t.Zone(); offset == 0 && name != "UTC" && name != "GMT" && name != "" { // Go knows the name and not the zone
		m := moment.Moment{Year: t.Year(), Month: int(t.Month()), Day: t.Day(), Hour: t.Hour(), Minute: t.Minute(), Sec: t.Second(), Micro: t.Nanosecond() / 1000, Zone: name}
		return c.of(&m, []byte(cell), of)
	}
	return t.UnixMicro(), nil
}

// wallClock marks times whose layout has no zone.
var wallClock = time.FixedZone("wall", 0)

// count is base + cell * step.
func (c *clock) count(cell string) (int64, error) {
	n, err := strconv.ParseFloat(cell, 64)
	if err != nil || math.IsNaN(n) || math.IsInf(n, 0) {
		return 0, fmt.Errorf("counter %q is not a number", cell)
	}
	if math.Abs(n)*float64(c.step) > math.MaxInt64/2 {
		return 0, errTimeRange
	}
	past := time.Duration(n * float64(c.step))
	if n == math.Trunc(n) {
		past = time.Duration(n) * c.step
	}
	t := c.base.Add(past)
	if y := t.Year(); y < 1969 || y > 2263 {
		return 0, errTimeRange
	}
	return t.UnixMicro(), nil
}

// epoch reads a decimal number of units since 1970 without going through a
// float, whose 53 bits do not hold microseconds and a fraction.
func (c *clock) epoch(cell string, of series) (int64, error) {
	switch c.unit {
	case unitExcel, unitExcelUS:
		wall, err := serial(cell, c.unit)
		if err != nil {
			return 0, err
		}
		return c.instant(wall, false, of)
	}
	whole, fraction, _ := bytes.Cut([]byte(cell), []byte{'.'})
	n, err := strconv.ParseInt(string(whole), 10, 64)
	if err != nil || bytes.ContainsAny(fraction, "eE") {
		f, err := strconv.ParseFloat(cell, 64)
		if err != nil || math.Abs(f) > math.MaxInt64/2 {
			return 0, fmt.Errorf("time %q is neither a date nor a number: specify its format with --time-layout", cell)
		}
		n, fraction = int64(f), nil
	}
	places := 0 // between the unit and the microsecond
	switch unitOf(n, c.unit) {
	case unitSeconds:
		places = 6
	case unitMillis:
		places = 3
	case unitNanos:
		return n / 1000, nil
	}
	scale := int64(math.Pow10(places))
	if n > timeMax/scale || n < 0 {
		return 0, errTimeRange
	}
	us, ok := decimals(fraction, places)
	if !ok {
		return 0, fmt.Errorf("time %q is not a number", cell)
	}
	return n*scale + us, nil
}

// unitOf guesses the unit of a number from its size.
func unitOf(n int64, unit string) string {
	if unit != "" && unit != "auto" {
		return unit
	}
	switch {
	case n < 1e11:
		return unitSeconds
	case n < 1e14:
		return unitMillis
	case n < 1e17:
		return unitMicros
	}
	return unitNanos
}

// decimals reads the first n digits behind the point.
func decimals(fraction []byte, n int) (us int64, ok bool) {
	if digits(fraction) != len(fraction) {
		return 0, false
	}
	for i := range n {
		us *= 10
		if i < len(fraction) {
			us += int64(fraction[i] - '0')
		}
	}
	return us, true
}

// excelEpoch is day 0 of a spreadsheet, counted from 1970.
const excelEpoch = -25569

// serial is the time on the wall of a spreadsheet's number. Its digits end somewhere in a second or a
// minute: the time is rounded to what they still tell apart.
func serial(cell, unit string) (int64, error) {
	x, err := strconv.ParseFloat(cell, 64)
	if err != nil {
		return 0, fmt.Errorf("time %q is not a number of days", cell)
	}
	_, fraction, _ := bytes.Cut([]byte(cell), []byte{'.'})
	places := len(fraction)
	if unit == unitExcelUS {
		x, places = x/1e6, places+6
	}
	round := int64(1000)
	switch {
	case places <= 4: // 8.6 s
		round = 60 * second
	case places <= 6: // 86 ms
		round = second
	}
	if x < -excelEpoch || x > 150_000 {
		return 0, errTimeRange
	}
	us := int64(math.Round((x + excelEpoch) * float64(day)))
	return (us + round/2) / round * round, nil
}

// atoi reads digits that are known to be few.
func atoi(s []byte) int {
	n := 0
	for _, c := range s {
		n = 10*n + int(c-'0')
	}
	return n
}
