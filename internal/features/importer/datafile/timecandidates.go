package datafile

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/moment"
)

// A candidate is a column, or a combination of columns, that may hold the time of a row.
type candidate struct {
	template string
	parts    []part
	columns  []int // the date comes first
	hourEnds bool
	// tentative says that a column may be a measurement instead, such as a latency named "ms".
	tentative bool
	clocked   bool // the last column has unmistakable times of day
	name      timeName
	layouts   []*layout // several remain after ranking only if they are tied
}

// A layout is one way to read a candidate, with the evidence for it.
type layout struct {
	clock clock
	evidence
}

func (c *candidate) best() *layout { return c.layouts[0] }

// candidates enumerates what may be the time. Sampled rows exclude only what cannot be read at all.
func (d *decider) candidates() []*candidate {
	var templates, dates []string
	for i := range d.names {
		c := &d.p.columns[i]
		if d.used(i) || d.f.Influx && slices.Contains(influxNames, d.names[i]) {
			continue
		}
		named := timeNameOf(d.names[i]).rank < rankUnnamed
		if !named && (d.f.TimeStep > 0 || d.f.TimeLayout == "" && c.dated+c.both == 0 && !d.mostly(i, epochLike)) {
			continue
		}
		if d.names[i] == "" { // the index of a data frame
			d.rename(i, indexName)
		}
		templates = append(templates, braced(d.names[i]))
		switch {
		case c.numbers+c.dated+c.both == 0, !d.mostly(i, isMidnightOrLabel):
		case c.both > 0:
			dates = append(dates, braced(d.names[i]+":date"))
		default:
			dates = append(dates, braced(d.names[i]))
		}
	}
	if date := d.calendar(); date != "" {
		templates, dates = append(templates, date), append(dates, date)
	}
	for _, date := range dates {
		for _, clock := range d.clocksFor(date, len(dates) > 1) {
			templates = append(templates, date+" "+clock)
		}
	}
	if i := d.free(monthNames); len(templates) == 0 && i >= 0 && d.mostly(i, yearMonth.MatchString) {
		templates = append(templates, braced(d.names[i]))
	}
	return d.withSuffixes(templates)
}

// yearMonth matches 2026-01. Labels and serial numbers can look the same, so moment.Parse does not accept it.
var yearMonth = regexp.MustCompile(`^(19|20)\d\d[-/](0[1-9]|1[0-2])$`)

// withSuffixes makes candidates of the templates, alone and followed by columns of seconds, their fraction and AM or PM.
func (d *decider) withSuffixes(templates []string) (out []*candidate) {
	seconds := d.free(secondNames)
	if seconds >= 0 && !d.mostly(seconds, func(cell string) bool { x, ok := looseFloat(cell); return ok && x >= 0 && x < 61 }) {
		seconds = -1
	}
	fraction, width := d.fraction()
	halves := d.freeWhere(func(i int) bool { return d.mostly(i, halfOfDay.MatchString) })
	for _, template := range templates {
		c, err := d.candidate(template)
		if err != nil { // a name with braces cannot be combined
			continue
		}
		out = append(out, c)
		extend := func(separator string, column int, modifier string) {
			template += separator + braced(d.names[column]+modifier)
			if longer, err := d.candidate(template); err == nil {
				continues := len(c.columns) > 2 && column == slices.Max(longer.columns[:len(longer.columns)-1])+1 // date, h, m, s
				longer.tentative = nameIs(d.names[column], vaguePartNames) && !continues
				out = append(out, longer)
			}
		}
		colons := strings.Count(d.firstCell(c.parts), ":")
		if seconds >= 0 && colons == 1 {
			extend(":", seconds, "")
			colons++
		}
		if len(halves) > 0 {
			extend(" ", nearest(halves, slices.Max(c.columns)), "")
		}
		if fraction >= 0 && !slices.Contains(c.columns, fraction) && (colons == 2 || colons == 0) {
			extend(".", fraction, width)
		}
	}
	return out
}

// fraction finds a column of milli-, micro- or nanoseconds, with the modifier that pads it, or returns -1.
func (d *decider) fraction() (column int, modifier string) {
	if i := d.part(milliNames, 0, 999); i >= 0 {
		return i, ":3"
	}
	if i := d.part(microNames, 0, 999_999); i >= 0 {
		return i, ":6"
	}
	return d.part(nanoNames, 0, 999_999_999), ":9"
}

var halfOfDay = regexp.MustCompile(`^(?i)[ap]\.? ?m\.?$`)

// indexName is given to a column of times or row numbers that has no name.
const indexName = "index"

// isMidnightOrLabel accepts a date without a time of day, or a label such as "Total" below the dates.
func isMidnightOrLabel(cell string) bool {
	if !strings.ContainsAny(cell, "0123456789") {
		return true
	}
	m, ok := moment.ParseAnyOrder([]byte(cell))
	return ok && m.Dated && !m.Zoned && m.Hour+m.Minute+m.Sec == 0
}

// nearest returns the column that is closest to another, preferring the one on its right.
func nearest(columns []int, to int) int {
	distance := func(i int) int { return max(2*(i-to), 2*(to-i)+1) }
	return slices.MinFunc(columns, func(a, b int) int { return distance(a) - distance(b) })
}

// part finds a column with one of the names and integers in a range, or returns -1.
func (d *decider) part(names []string, least, most int, except ...int) int {
	for i, name := range d.names {
		if nameIs(name, names) && !d.used(i) && !slices.Contains(except, i) && d.mostly(i, between(least, most)) {
			return i
		}
	}
	return -1
}

func between(least, most int) func(string) bool {
	return func(cell string) bool {
		n, err := strconv.Atoi(strings.TrimSuffix(cell, ".0"))
		return err == nil && n >= least && n <= most
	}
}

// calendar returns the template of a date whose parts have a column each, or "".
func (d *decider) calendar() string {
	year, month := d.part(yearNames, 0, 9999), d.free(monthNames)
	if year < 0 {
		return ""
	}
	if day := d.part(monthDayNames, 1, 31); month >= 0 && day >= 0 {
		return braced(d.names[year]) + "-" + braced(d.names[month]) + "-" + braced(d.names[day])
	}
	if day := d.part(yearDayNames, 1, 366); day >= 0 {
		return braced(d.names[year]) + "-" + braced(d.names[day]+":3")
	}
	return ""
}

// clocksFor returns templates of the times of day that may belong to a date. One of several dates takes the nearest.
func (d *decider) clocksFor(date string, several bool) (templates []string) {
	parts, err := d.f.template("time", date)
	if err != nil {
		return nil
	}
	taken := columnsIn(parts)
	clocks := d.freeWhere(func(i int) bool { return !slices.Contains(taken, i) && d.clockIn(i, taken) != "" })
	if several && len(clocks) > 1 {
		clocks = []int{nearest(clocks, slices.Max(taken))}
	}
	for _, i := range clocks {
		templates = append(templates, d.clockIn(i, taken))
	}
	return templates
}

// clockIn returns the template of a time of day that begins in a column, or "".
func (d *decider) clockIn(i int, date []int) string {
	c, name := &d.p.columns[i], d.names[i]
	packed := nameIs(name, []string{"hhmm", "hrmn"})
	switch {
	case name == "" || hasWord(name, eventWords):
		return ""
	case c.clocked*2 > min(c.filled(), datesRows):
		return braced(name)
	case c.both > 0:
		return ""
	case !namesClock(name) && !(nameIs(name, vagueHourNames) && d.mostly(i, between(0, 24))):
		if i != slices.Max(date)+1 || !d.followsDate(i) {
			return ""
		}
	case d.mostly(i, between(0, 24)) && !packed && !d.mostly(i, func(cell string) bool { return digits([]byte(cell)) > 2 }):
		minute := d.part(minuteNames, 0, 59, date...)
		if minute < 0 && plainName(name) == "h" {
			minute = d.part([]string{"m"}, 0, 59, date...)
		}
		if minute < 0 || plainName(d.names[minute]) == "min" && d.free([]string{"max"}) >= 0 || plainName(d.names[minute]) == "mm" && plainName(name) != "hh" {
			return braced(name)
		}
		return braced(name) + ":" + braced(d.names[minute])
	case plainName(name) == "hr": // a heart rate
		return ""
	case c.whole && (c.most > 2400 || len(c.prev) == len("150405")):
		return braced(name + ":6")
	case c.whole && (c.most >= 100 || len(c.prev) > 2 || packed):
		return braced(name + ":4")
	}
	return braced(name)
}

func namesClock(name string) bool { return nameIs(name, clockNames) || abbreviations[name] != 0 }

// followsDate reports whether a column has times such as 0915 that ascend while the column before it stays the same.
func (d *decider) followsDate(i int) bool {
	steps := 0
	for n := 1; n < len(d.p.rows); n++ {
		before, row := d.p.rows[n-1], d.p.rows[n]
		if cellAt(row, i-1) != cellAt(before, i-1) {
			continue
		}
		if steps++; cellAt(row, i) <= cellAt(before, i) {
			steps -= 3
		} // tolerates files that were joined
	}
	return steps > 1 && d.mostly(i, packedClock.MatchString)
}

var packedClock = regexp.MustCompile(`^([01]\d|2[0-4])([0-5]\d){1,2}$`)

// candidate prepares a template for the trial.
func (d *decider) candidate(template string) (*candidate, error) {
	if n := len(template); n > 2 && template[0] == '{' && d.f.index(template[1:n-1]) >= 0 {
		template = template[1 : n-1]
	}
	parts, err := d.f.timeParts(template, false)
	if err != nil {
		return nil, err
	}
	c := &candidate{template: template, parts: parts, columns: columnsIn(parts)}
	c.name = timeName{rank: rankUnnamed}
	for _, i := range c.columns {
		c.tentative = c.tentative || nameIs(d.names[i], vagueHourNames) && d.p.columns[i].clocked == 0
		n := timeNameOf(d.names[i])
		c.name = timeName{min(c.name.rank, n.rank), c.name.secondary || n.secondary, c.name.utc || n.utc}
	}
	if last := len(parts) - 1; last > 0 && parts[last].column >= 0 && parts[last-1].text == " " && d.f.TimeLayout == "" {
		hours := &d.p.columns[parts[last].column]
		c.clocked = hours.clocked > 0
		c.hourEnds = hours.whole && hours.least == 1 && hours.most == 24
		parts[last].hour = c.hourEnds
	}
	base, err := d.f.clock()
	if err != nil {
		return nil, err
	}
	for _, clock := range d.layouts(c, base) {
		clock.zone = clock.zone.fresh()
		c.layouts = append(c.layouts, &layout{clock: clock})
	}
	return c, nil
}

// layouts lists the ways to read a candidate that the options leave open, the conventional one first.
func (d *decider) layouts(c *candidate, base clock) (out []clock) {
	if base.layout != "" || base.step > 0 {
		return []clock{base}
	}
	units, ordered := map[string]bool{}, false
	for _, row := range d.p.sample() {
		cell := d.join(c.parts, row)
		x, err := strconv.ParseFloat(strings.Replace(cell, ",", ".", 1), 64)
		if err == nil {
			units[unitSuggestedBy(cell, x)] = true
		} else if n := digits(moment.SkipWeekday([]byte(cell))); n == 1 || n == 2 {
			ordered = true
		}
	}
	for _, unit := range []string{unitDigits, unitExcel, unitExcelUS} {
		if units[unit] && isAuto(base.unit) && (unit == unitDigits || !d.counts(c.columns[0], unit)) {
			out = append(out, base)
			out[len(out)-1].unit = unit
		}
	}
	out = append(out, base)
	for _, order := range orders {
		if ordered && base.order == "" && (order == orderYMD || !nameIs(d.names[c.columns[0]], yearNames)) {
			out = append(out, base)
			out[len(out)-1].order = order
		}
	}
	return out
}

func isAuto(unit string) bool { return unit == "" || unit == "auto" }

// Days of a spreadsheet in 1990 to 2099.
const serialMin, serialMax = 32874, 73051

// unitSuggestedBy returns the unit other than Unix time in which a number is a recent date, or "".
func unitSuggestedBy(cell string, x float64) string {
	switch {
	case digits([]byte(cell)) >= 8 && cell >= "18" && cell < "21":
		return unitDigits
	case x >= serialMin && x < serialMax:
		return unitExcel
	case x >= serialMin*1e6 && x < serialMax*1e6:
		return unitExcelUS
	}
	return ""
}

// counts reports whether a column in the range of spreadsheet dates is more likely a counter, such as seconds of the day.
func (d *decider) counts(column int, unit string) bool {
	name, c := d.names[column], &d.p.columns[column]
	if unit == unitExcelUS {
		return c.whole && c.least < serialMin*1e6
	}
	return hasWord(name, elapsedWords) || c.whole && !hasWord(name, dayNames) && !nameIs(name, []string{"datetime"})
}
