package datafile

import (
	"fmt"
	"iter"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// time finds the columns of the time, and how it is written.
func (d *decider) time() error {
	if d.f.Time == NoTime {
		if d.f.TimeStep > 0 || d.f.TimeLayout != "" {
			return fmt.Errorf("--time none cannot be combined with --time-step or --time-layout")
		}
		return nil
	}
	if d.f.Time == "" {
		if d.f.Time = d.guessTime(); d.f.Time == "" {
			if !d.opt.Judge {
				return fmt.Errorf("no time column found: specify one with --time, or use --time none for the time of receipt; the columns are %s", listed(d.names))
			}
			d.f.Time = NoTime
			return nil
		}
	}
	d.zoneColumn()
	parts, err := d.f.template("time", d.f.Time)
	if err != nil {
		return err
	}
	for _, p := range parts {
		if p.column < 0 {
			continue
		}
		d.f.Columns[p.column].Is = IsTime
		if err := d.zoneInName(p.column); err != nil {
			return err
		}
	}
	if d.f.TimeLayout != "" || d.f.TimeStep > 0 {
		return nil
	}
	d.hours(parts)
	d.unit(parts)
	return d.order(parts)
}

// zoneColumn heeds a column with the offset from UTC, or with the name of the only zone, beside times that have none.
func (d *decider) zoneColumn() {
	i, at := d.free(zoneNames), d.f.index(d.f.Time)
	if d.f.TimeZone != "" || d.f.TimeLayout != "" || d.f.TimeStep > 0 || i < 0 || at >= 0 && d.p.columns[at].zoned > 0 {
		return
	}
	c := &d.p.columns[i]
	if len(c.words) == 1 && c.numbers+c.empty == 0 {
		for w := range c.words {
			if _, err := newZone(w); err == nil {
				d.f.TimeZone = w
				d.f.Columns[i].Is, d.f.Columns[i].Why = IsSkip, "time zone"
				return
			}
		}
	}
	seen := false
	for cell := range d.cells(i) {
		if cell == "" {
			continue
		}
		m, ok := parseMoment([]byte("2026-01-01 00:00 "+cell), "")
		if !ok || !m.zoned && m.zone == "" {
			return
		}
		seen = true
	}
	if !seen || at >= 0 && d.p.columns[at].numbers > 0 {
		return
	}
	if at >= 0 {
		d.f.Time = braced(d.f.Time)
	}
	d.f.Time += " " + braced(d.names[i])
}

// hours finds out whether hours are numbered: 24 is the last one of a day, and begins at 23:00.
func (d *decider) hours(parts []part) {
	last := len(parts) - 1
	if last < 1 || parts[last].column < 0 || parts[last-1].text != " " {
		return
	}
	if c := &d.p.columns[parts[last].column]; c.whole && c.texts == 0 && c.least == 1 && c.most == 24 {
		d.f.HourEnds, parts[last].hour = true, true
		d.note("column %s numbers the hours from 1 to 24: hour 1 is stored at its start, 00:00 (--time '%s:00' stores it at its end, 01:00)", shown(d.names[parts[last].column]), d.f.Time)
	}
}

var (
	zoneWords = regexp.MustCompile(`(?:GMT|UTC) ?[+-]\d{1,2}(?::?\d\d)?|[A-Z][A-Za-z]+/[A-Z][A-Za-z_]+`)
	zoneShort = regexp.MustCompile(`[(\[ ]([A-Z]{3,4})[)\]]$`)
)

// zoneInName heeds a column that is called Date Time, GMT+01:00 or Time (Europe/Berlin).
func (d *decider) zoneInName(column int) error {
	name := d.names[column]
	if d.f.TimeZone != "" || d.f.TimeStep > 0 {
		return nil
	}
	if z := strings.ReplaceAll(zoneWords.FindString(name), " ", ""); z != "" {
		if _, err := newZone(z); err == nil {
			d.f.TimeZone = z
			return nil
		}
	}
	if m := zoneShort.FindStringSubmatch(name); m != nil {
		if minutes, known := abbreviations[m[1]]; known && minutes != 0 && d.p.columns[column].zoned == 0 {
			return d.unclear("column %s may or may not use daylight saving time: specify its zone, such as --time-zone Europe/Berlin or --time-zone +01:00", shown(name))
		}
	}
	return nil
}

// zoneless reports that times on a wall are taken for UTC because nothing says where the wall is.
func (d *decider) zoneless() bool {
	if d.f.TimeZone != "" || d.f.TimeStep > 0 {
		return false
	}
	wall := slices.Contains([]string{unitExcel, unitExcelUS, unitDigits}, d.f.TimeUnit)
	for i, c := range d.f.Columns {
		if p := &d.p.columns[i]; c.Is == IsTime && (p.zoned > 0 || nameIs(c.Name, zoneNames)) {
			return false
		} else if c.Is == IsTime && p.both+p.dated > p.numbers {
			wall = true
		}
	}
	return wall
}

// cells are those of a column in the first rows.
func (d *decider) cells(column int) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, row := range d.p.rows {
			cell := ""
			if column < len(row) {
				cell = row[column]
			}
			if !yield(strings.TrimSpace(cell)) {
				return
			}
		}
	}
}

// generous reads times in any order of day and month.
type generous struct{ clocks [3]clock }

func (d *decider) generous() *generous {
	g := &generous{}
	for i, o := range orders {
		g.clocks[i] = clock{unit: d.f.TimeUnit, layout: d.f.TimeLayout, base: d.f.TimeBase, step: d.f.TimeStep, order: o, minutes: -1}
	}
	return g
}

func (g *generous) micros(cell string) (us int64, err error) {
	if c := g.clocks[0]; (c.unit == "" || c.unit == "auto") && c.layout == "" && c.step == 0 && compact(cell) {
		c.unit = unitDigits
		return c.micros([]byte(cell), nil)
	}
	for i := range g.clocks {
		if us, err = g.clocks[i].micros([]byte(cell), nil); err == nil {
			return us, nil
		}
	}
	return 0, err
}

// compact reports a number that is a date of 1970 to 2099: 20260123, 202601231500.
func compact(cell string) bool {
	if len(cell) < 8 || !isDigits([]byte(cell)) {
		return false
	}
	m, ok := parseMoment([]byte(cell), "")
	return ok && m.dated && m.year >= 1970 && m.year < 2100
}

// guessTime names the column of the time: date and time in a column each; by name; else the first column
// whose cells all read as dates, else the first whose numbers look like an epoch of this century and never
// fall. "" where there is none.
func (d *decider) guessTime() string {
	if t := d.apart(); t != "" {
		return t
	}
	named := -1
	for _, n := range timeNames {
		i := d.free([]string{n})
		if i < 0 {
			continue
		}
		if d.readable(i) {
			return d.names[i]
		}
		if named < 0 {
			named = i
		}
	}
	for _, numeric := range []bool{false, true} {
		for i, name := range d.names {
			if !d.used(i) && d.timesOnly(i, numeric) {
				if name == "" { // tools that keep rows by time give it no name
					d.names[i], d.f.Columns[i].Name = indexName, indexName
				}
				return d.names[i]
			}
		}
	}
	if named >= 0 && !d.opt.Judge {
		return d.names[named] // every line says what is wrong with it
	}
	return ""
}

// indexName is given to a first column that has none.
const indexName = "index"

// startMax is the end of numbers that can only count from a start: as an epoch, 1973.
const startMax = 1e8

// epochMin is the year 2000 in seconds.
const epochMin = 946_684_800

// readable reports that a column with the name of a time holds one somewhere. Numbers that are
// no epoch may be seconds since a start. Those never fall, unless another run
// begins at the same number.
func (d *decider) readable(column int) bool {
	g := d.generous()
	bad, good, rises := 0, 0, 0
	first, last := math.NaN(), math.Inf(-1)
	for cell := range d.cells(column) {
		if _, err := g.micros(cell); err != nil {
			bad++
			continue
		}
		good++
		if x, err := strconv.ParseFloat(cell, 64); err == nil && x < startMax && d.opt.Judge {
			switch {
			case first != first:
				first = x
			case x > last:
				rises++
			case x < last && (x != first || rises < 2):
				return false
			case x < last:
				rises = 0
			}
			last = x
		}
	}
	return good > 0 || bad < 2 // one bad line tells nothing of the column
}

// apart is the template of a time whose parts have a column each, "" where the time of a row reads without
// the others or all together do not.
func (d *decider) apart() string {
	if t := d.calendar(); t != "" {
		return t
	}
	day, hour := d.free(dayNames), -1
	for _, n := range clockNames {
		if i := d.free([]string{n}); i >= 0 && i != day {
			hour = i
			break
		}
	}
	if day < 0 || hour < 0 {
		if day, hour = d.halves(); day < 0 || hour < 0 {
			return ""
		}
	}
	g, together := d.generous(), false
	for _, row := range d.p.rows {
		if day >= len(row) || hour >= len(row) {
			continue
		}
		if us, err := g.micros(row[hour]); err == nil && us >= epochMin*second {
			return ""
		}
		if m, ok := parseMoment([]byte(row[day]), orderDMY); ok && m.timed && m.hour+m.minute+m.sec > 0 {
			return ""
		}
		if _, err := g.micros(row[day] + " " + row[hour]); err == nil {
			together = true
		}
	}
	if !together {
		return ""
	}
	return braced(d.names[day]) + " " + braced(d.names[hour])
}

// halves are a column of dates alone and one of times of day alone, whatever their names.
func (d *decider) halves() (day, hour int) {
	day, hour = -1, -1
	for i := range d.p.columns {
		c := &d.p.columns[i]
		switch n := min(c.filled(), datesRows); {
		case n == 0 || d.used(i) || c.both > 0 || d.names[i] == "":
		case c.dated == n && c.numbers == 0 && day < 0:
			day = i
		case c.clocked == n && hour < 0:
			hour = i
		}
	}
	return day, hour
}

// calendar is the template of a date whose year, month and day have a column each.
func (d *decider) calendar() string {
	var at []string
	for _, names := range partNames {
		i := d.free(names)
		if i < 0 || d.p.columns[i].texts > 0 {
			break
		}
		at = append(at, braced(d.names[i]))
	}
	switch {
	case len(at) < 3:
		return ""
	case len(at) == 3:
		if i := d.free([]string{"time", "uhrzeit", "heure", "hora", "clock"}); i >= 0 && d.p.columns[i].clocked > 0 {
			return strings.Join(at, "-") + " " + braced(d.names[i])
		}
		return strings.Join(at, "-")
	}
	return strings.Join(at[:3], "-") + " " + strings.Join(at[3:], ":")
}

func (d *decider) timesOnly(column int, numeric bool) bool {
	g := d.generous()
	last, first, seen := int64(0), int64(0), 0
	for cell := range d.cells(column) {
		if (lookOf(cell) == lookNumber) != numeric {
			return false
		}
		us, err := g.micros(cell)
		if err != nil || numeric && (us < epochMin*second || us < last && (us > first || d.opt.Judge)) {
			return false // the next series may begin where the one before did
		}
		if last = us; seen == 0 {
			first = us
		}
		seen++
	}
	return seen > 1 || seen == 1 && !numeric && !d.opt.Judge
}

// join is the time of a row as its template has it.
func (d *decider) join(parts []part, row []string) string {
	var b strings.Builder
	for _, p := range parts {
		if p.column < 0 {
			b.WriteString(p.text)
		} else if p.column < len(row) {
			b.Write(p.write(nil, []byte(row[p.column])))
		}
	}
	return strings.TrimSpace(b.String())
}

// unit decides for the whole column what its numbers count, which a single one leaves open.
func (d *decider) unit(parts []part) {
	if d.f.TimeUnit != "" && d.f.TimeUnit != "auto" {
		return
	}
	var numbers []float64
	days, serials, millionths := 0, 0, 0
	for _, row := range d.p.rows {
		cell := d.join(parts, row)
		x, err := strconv.ParseFloat(cell, 64)
		if err != nil {
			continue
		}
		numbers = append(numbers, x)
		if compact(cell) {
			days++
		}
		if x >= serialMin && x < serialMax {
			serials++
		}
		if x >= serialMin*1e6 && x < serialMax*1e6 {
			millionths++
		}
	}
	n := len(numbers)
	switch {
	case n == 0:
	case days == n:
		d.f.TimeUnit = unitDigits
	case serials == n && !nearStart(numbers):
		d.f.TimeUnit = unitExcel
	case millionths == n && !nearStart(numbers):
		d.f.TimeUnit = unitExcelUS
	case d.opt.Judge && days == 0:
		d.f.TimeUnit = unitOfAll(numbers, d.names[max(0, parts[0].column)])
	}
}

// Days of a spreadsheet in 1990 to 2099. As seconds since 1970 they are all on its first day.
const serialMin, serialMax = 32874, 73051

// nearStart reports that numbers begin few steps from 0, so that they count from the start of something.
func nearStart(numbers []float64) bool {
	step := smallestStep(numbers)
	return !math.IsInf(step, 1) && step*float64(len(numbers)+1) >= slices.Max(numbers)
}

func smallestStep(numbers []float64) float64 {
	step := math.Inf(1)
	for i, x := range numbers[1:] {
		if d := x - numbers[i]; d > 0 {
			step = min(step, d)
		}
	}
	return step
}

// unitOfAll is the unit of a column of numbers. Those that begin near 0 and are few steps from it
// count since the start of something. Then their steps say more than their size.
func unitOfAll(numbers []float64, name string) string {
	most, step := slices.Max(numbers), smallestStep(numbers)
	unit := unitOf(int64(min(most, math.MaxInt64/2)), "")
	switch {
	case strings.HasSuffix(strings.ToLower(name), "_ms"):
		return unitMillis
	case numbers[0] >= epochMin || step*float64(len(numbers)+1) < most || math.IsInf(step, 1):
		return unit
	case step >= 1e8: // three years
		return unitMicros
	case step >= 1e5:
		return unitMillis
	}
	return unitSeconds
}

// order decides whether 1/2/2026 is in January or in February, from all dates of the file: what reads
// them all, and with the smaller steps.
func (d *decider) order(parts []part) error {
	if d.f.DateOrder != "" {
		return nil
	}
	for _, p := range parts {
		if p.column < 0 {
			continue
		}
		ways := &d.p.columns[p.column].dates.ways
		best, same := 0, false
		for i := 1; i < len(ways); i++ {
			w, b := &ways[i], &ways[best]
			switch {
			case w.read > b.read || w.read == b.read && w.far < b.far:
				best, same = i, false
			case w.read == b.read && w.far == b.far:
				same = true
			}
		}
		b := &ways[best]
		if b.read == 0 {
			continue
		}
		// Twelve days from the first of January are also the firsts of twelve months.
		months := orders[best] == orderDMY && b.first && ways[0].first && ways[0].read == b.read && b.read > 1
		if d.f.DateOrder = orders[best]; !same && !months {
			continue
		}
		cell := ""
		for c := range d.cells(p.column) {
			if cell == "" {
				cell = c
			}
		}
		if strings.Contains(cell, "-") && same {
			d.f.DateOrder = orderDMY
		}
		if d.opt.Judge {
			return nil
		}
		return fmt.Errorf("column %s: date %q is ambiguous (day or month first): use --date-order dmy or --date-order mdy", shown(d.names[p.column]), cell)
	}
	return nil
}

// labelValues is how many different values a label has at most: 0 and 1, and one for not known.
const labelValues = 3

// label reports whether a person marked in a column what is anomalous.
func (d *decider) label(column int) bool {
	name := d.names[column]
	if nameIs(name, labelNames) {
		return true
	}
	words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return !unicode.IsLetter(r) })
	if !slices.ContainsFunc(words, func(w string) bool {
		return slices.ContainsFunc(labelStems, func(stem string) bool { return strings.HasPrefix(w, stem) })
	}) {
		return false
	}
	values := map[string]bool{}
	for cell := range d.cells(column) {
		values[cell] = true
	}
	return len(values) <= labelValues
}

// countingLeast is how many lines a column must have numbered to be no sensor.
const countingLeast = 10

// counterWords are in the names of columns that number the lines by other steps than 1.
var counterWords = []string{"time", "index", "epoch", "second", "sample", "row"}

// counting reports that a column numbers the lines, or is another clock.
func (d *decider) counting(column int) bool {
	step, last, seen := 1.0, 0.0, 0
	free := slices.ContainsFunc(counterWords, func(w string) bool { return strings.Contains(strings.ToLower(d.names[column]), w) })
	for cell := range d.cells(column) {
		x, err := strconv.ParseFloat(cell, 64)
		if err != nil {
			return false
		}
		if seen == 1 && free {
			step = x - last
		}
		if seen > 0 && (step <= 0 || math.Abs(x-last-step) > 1e-3*step) {
			return false
		}
		last = x
		seen++
	}
	return seen >= countingLeast
}
