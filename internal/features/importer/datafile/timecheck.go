package datafile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

const (
	rangeAdvice = "state the valid range with --time-from and --time-to (other rows are skipped)"
	// gapYears without a row separate outliers from the rest.
	gapYears = 5
	// dayRowsMin rows of one series per date are more than occasional samples.
	dayRowsMin = 8
)

// checkTime refuses implausible times before anything is sent. In a column that the user chose, an unusual range is only noted.
func (d *decider) checkTime() error {
	for _, c := range d.times {
		e := c.best()
		if e.read == 0 && d.p.n > 0 && !d.opt.Judge {
			return fmt.Errorf("no time can be read from %s (choose another column with --time): %w", shown(c.template), cmp.Or(e.err, errTimeEmpty))
		}
		doubt := d.implausible(&e.evidence, c.template)
		if doubt != "" && d.timeStated() && !e.halfConverted() {
			d.note("check column %s: %s", shown(c.template), doubt)
			doubt = ""
		}
		if problem := cmp.Or(d.lostClock(c), d.lostPart(c), d.packedDate(c), d.repeatedHours(c), d.yearFirst(c), doubt); problem != "" {
			if err := d.unclear("column %s: %s", shown(c.template), problem); err != nil {
				return err
			}
		}
	}
	return nil
}

// lostClock describes a time of day that could not be combined with the chosen date, or returns "".
func (d *decider) lostClock(c *candidate) string {
	e := c.best()
	if d.timeStated() || e.grain != day || e.changes()+1 == e.read {
		return ""
	}
	for i, name := range d.names {
		if (nameIs(name, clockNames) || nameIs(name, minuteNames) && plainName(name) != "min" && plainName(name) != "mm") && d.f.Columns[i].Is != IsTime && d.p.columns[i].varies() {
			return fmt.Sprintf("rows share a date, and column %s cannot be read as their time of day: use --time with a template and --time-layout, or --time '%s' for the date alone", shown(name), shown(c.template))
		}
	}
	oneSeries := d.f.Device == "" && d.role(IsSensor) < 0 && d.several < 0
	if oneSeries && e.read >= dayRowsMin*(e.changes()+1) {
		return fmt.Sprintf("many rows share each date, so a time of day seems to be missing: add its column with --time '{DATE} {TIME}', or use --time '%s' for the date alone", shown(c.template))
	}
	return ""
}

func (d *decider) timeStated() bool {
	return d.opt.Time != "" || slices.ContainsFunc(d.opt.Map, func(m string) bool { return strings.HasSuffix(m, "="+IsTime) })
}

// lostPart describes a column of any name that seems to be a part of the time, or returns "".
func (d *decider) lostPart(c *candidate) string {
	e := c.best()
	if d.timeStated() || e.grain < second || e.changes()+1 == e.read {
		return ""
	}
	for i, column := range d.f.Columns {
		p := &d.p.columns[i]
		unasked := column.Why != "" || isSensor(column.Is) && !slices.Contains(d.opt.Sensors, column.Name) && !slices.Contains(d.opt.Map, column.Name+"="+column.Is)
		if unasked && p.whole && d.why(i) == "" && (e.grain == second || p.most <= e.grain/second) && len(d.measurements(i)) > 0 && d.subdivides(c, i) {
			return fmt.Sprintf("rows share a time, and column %s seems to be its missing part: add it with a template such as --time '{DATE} {HOUR}:{MINUTE}', or confirm with --time '%s'", shown(column.Name), shown(c.template))
		}
	}
	return ""
}

// subdivides reports whether a column ascends among the first rows of one time and series, and starts again with the next time.
func (d *decider) subdivides(c *candidate, column int) bool {
	type place struct {
		time string
		part float64
	}
	last, rises, key := map[string]place{}, 0, d.seriesKey()
	for _, row := range d.p.rows {
		x, _ := looseFloat(cellAt(row, column))
		if d.f.Newest {
			x = -x
		}
		series, now := d.join(key, row), place{d.join(c.parts, row), x}
		prev, ok := last[series]
		if last[series] = now; ok && (now.time == prev.time) != (now.part > prev.part) {
			return false
		}
		if now.time == prev.time {
			rises++
		}
	}
	return rises >= 2
}

// packedDate describes numbers that fit a date with a two-digit year better than Unix time, or returns "".
func (d *decider) packedDate(c *candidate) string {
	e := c.best()
	width := len(e.latest.cell)
	if e.numbers == 0 || !isAuto(d.f.TimeUnit) || width != 10 && width != 12 {
		return ""
	}
	layout := "060102150405"[:width]
	steps, unixSteps := map[time.Duration]bool{}, map[int]bool{}
	prev, prevUnix := time.Time{}, 0
	for n, row := range d.p.sample() {
		cell := d.join(c.parts, row)
		t, err := time.Parse(layout, cell)
		if err != nil {
			return ""
		}
		if unix := atoi([]byte(cell)); n < len(d.p.rows) {
			steps[t.Sub(prev)], unixSteps[unix-prevUnix] = true, true
			prev, prevUnix = t, unix
		}
	}
	if len(steps) >= len(unixSteps) && e.earliest.time >= epochMin*second && e.latest.time <= horizon() {
		return ""
	}
	return fmt.Sprintf("%q looks like a date with a two-digit year: use --time-layout %s, or --time-unit for Unix time", e.latest.cell, layout)
}

// halfConverted reports whether the times leap where their notation changes.
func (e *evidence) halfConverted() bool {
	return e.leap.cell != nil && e.numbers < e.read && (e.disorder() > 0 || e.outliers() > 0)
}

// implausible describes what is wrong with the range of the times and how to settle it, or returns "".
func (d *decider) implausible(e *evidence, name string) string {
	if e.read == 0 || d.f.TimeStep > 0 || !d.f.TimeFrom.IsZero() || !d.f.TimeTo.IsZero() {
		return ""
	}
	early, late := e.earliest.time < telemetry.UptimeMax, e.latest.time > horizon()
	outliers := e.outliers()
	span := fmt.Sprintf("times run from %s to %s", d.cite(e.earliest), d.cite(e.latest))
	guessed := e.numbers > 0 && isAuto(d.opt.TimeUnit)
	elapsed := early || e.latest.time < epochMin*second && hasWord(name, elapsedWords)
	switch {
	case e.halfConverted():
		return fmt.Sprintf("dates are written in two forms that do not fit together, as after editing in a spreadsheet; the form changes at %s, and %s: correct the file, or %s", d.cite(e.leap), span, rangeAdvice)
	case d.opt.Judge && e.numbers > 0 && elapsed:
	case outliers > 0 && (early || late || outliers*20 <= e.read):
		return fmt.Sprintf("%s, with %d of %d rows years away from the others: %s", span, outliers, e.read, rangeAdvice)
	case guessed && (elapsed || late):
		return fmt.Sprintf("read as Unix time, %s: if the numbers count from a start, set it with --time-base and their unit with --time-step; otherwise set --time-unit or --time", span)
	case e.numbers == 0 && e.latest.time < month && !d.opt.Judge:
		return fmt.Sprintf("%s, so the clock was probably not set: choose another column with --time, or %s", span, rangeAdvice)
	case late && e.notation.year == 0 && e.notation.separator != 0 && d.opt.DateOrder == "" && d.opt.TimeLayout == "":
		return fmt.Sprintf("%s, which is in the future: set --date-order, or %s", span, rangeAdvice)
	case outliers > 0:
		d.note("%s, with a gap of more than %d years", span, gapYears)
	case late:
		d.note("%s, which is in the future", span)
	case guessed && isAuto(d.f.TimeUnit) && e.latest.time < epochMin*second:
		d.note("read as Unix time, %s: if the numbers count from a start, use --time-base and --time-step", span)
	}
	return ""
}

// outliers returns the fewest rows that a gap of gapYears separates from the others, or 0.
func (e *evidence) outliers() (fewest int64) {
	var before int64
	last := 0
	for y, n := range e.years {
		if n == 0 {
			continue
		}
		if before > 0 && y-last > gapYears {
			fewest = min(cmp.Or(fewest, before), before, e.read-before)
		}
		before, last = before+n, y
	}
	return fewest
}

func (d *decider) cite(i instance) string {
	return fmt.Sprintf("%s (%q in %s %d)", timeText(i.time), clip(i.cell), d.file.Unit(), i.line)
}

func timeText(us int64) string { return time.UnixMicro(us).UTC().Format(time.RFC3339) }
