package datafile

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// time finds the columns of the time and how it is written. DESIGN.md describes the method.
func (d *decider) time() error {
	if d.f.Time == NoTime {
		if d.f.TimeStep > 0 || d.f.TimeLayout != "" {
			return errors.New("--time none cannot be combined with --time-step or --time-layout")
		}
		return nil
	}
	var all []*candidate
	if d.f.Time == "" {
		all = d.candidates()
	} else {
		c, err := d.candidate(d.f.Time)
		if err != nil {
			return err
		}
		all = append(all, c)
	}
	if err := d.trial(all); err != nil {
		return err
	}
	for _, c := range all {
		c.layouts = rankLayouts(c.layouts)
	}
	if d.f.Time != "" {
		return d.adopt(all)
	}
	return d.choose(all)
}

// choose adopts the best of the candidates.
func (d *decider) choose(all []*candidate) error {
	credible := slices.DeleteFunc(slices.Clone(all), func(c *candidate) bool { return !c.credible() })
	if len(credible) == 0 {
		return d.fallBack(all)
	}
	credible = eliminate(credible, supersedes)
	for _, c := range credible {
		c.corroborate(credible)
	}
	if own := d.ownTimes(credible); len(own) > 1 {
		return d.adopt(own)
	}
	best := rank(credible)
	if len(best) > 1 {
		if err := d.unclear("%s and %s are equally likely to be the time: choose with --time '%[1]s' or --time '%[2]s'", shown(best[0].template), shown(best[1].template)); err != nil {
			return err
		}
	}
	for _, c := range credible {
		if len(c.columns) == 1 && !c.anonymous() && d.p.columns[c.columns[0]].texts == 0 && samePeriod(c.best(), best[0].best()) {
			d.p.columns[c.columns[0]].otherTime = true
		}
	}
	return d.adopt(best[:1])
}

// fallBack handles an input without a plausible time. The detector accepts a count from any start. An import adopts a
// column with the name of a time, so that checkTime explains what is wrong with it.
func (d *decider) fallBack(all []*candidate) error {
	slices.SortStableFunc(all, func(a, b *candidate) int { return a.name.rank - b.name.rank })
	for _, c := range all {
		e := c.best()
		counts := e.read > 0 && e.ordered() && e.rises >= 2*e.falls
		exact := c.name.rank < len(timeNames)
		if exact && (counts || d.p.n < 2) || !d.opt.Judge && (exact && len(c.template) > 2 || counts && c.name.rank < rankUnnamed) {
			return d.adopt([]*candidate{c})
		}
	}
	if !d.opt.Judge {
		return fmt.Errorf("no time column found: specify one with --time, or use --time none for the time of receipt; the columns are %s", listed(d.names))
	}
	d.f.Time = NoTime
	return nil
}

// adopt writes the chosen times into the format. There are several if series have their own.
func (d *decider) adopt(times []*candidate) error {
	main := times[0]
	if err := d.breakTie(main); err != nil {
		return err
	}
	e := main.best()
	d.times = times
	d.f.Time, d.f.TimeUnit, d.f.DateOrder, d.f.HourEnds = main.template, e.clock.unit, e.clock.order, main.hourEnds
	d.f.Newest = d.f.Newest || e.falls > e.rises
	for _, c := range times {
		for _, i := range c.columns {
			d.f.Columns[i].Is = IsTime
		}
	}
	if main.hourEnds {
		d.note("column %s numbers the hours from 1 to 24: hour 1 is stored at its start, 00:00 (--time '%s:00' stores it at its end, 01:00)", shown(d.names[main.columns[len(main.columns)-1]]), d.f.Time)
	}
	if d.opt.Judge && isAuto(d.f.TimeUnit) && e.numbers > 0 && e.plausible < e.read {
		d.f.TimeUnit = d.elapsedUnit(main)
	}
	if err := d.zone(main); err != nil {
		return err
	}
	if len(times) == 1 && d.f.Time == main.template && d.f.TimeZone == d.opt.TimeZone && d.f.TimeFrom.IsZero() && d.f.TimeTo.IsZero() {
		return nil
	}
	return d.retrial()
}

// breakTie refuses a date whose order is ambiguous. The detector assumes the more common order.
func (d *decider) breakTie(c *candidate) error {
	stated := func(l *layout) bool { // Date (MM/DD/YYYY)
		return l.clock.order != "" && strings.Contains(string(slices.Compact([]byte(strings.Join(wordsOf(c.template), "")))), l.clock.order)
	}
	c.layouts = eliminate(c.layouts, func(a, b *layout) bool { return stated(a) && !stated(b) })
	if len(c.layouts) == 1 || c.best().read == 0 || c.best().clock.order == "" {
		return nil
	}
	a, b, cell := c.layouts[0].clock.order, c.layouts[1].clock.order, d.firstCell(c.parts)
	if b == orderDMY && strings.Contains(cell, "-") {
		c.layouts = c.layouts[1:]
	}
	a, b = min(a, b), max(a, b)
	first := map[string]string{orderDMY: "day", orderMDY: "month", orderYMD: "year"}
	return d.unclear("column %s: date %q is ambiguous (%s or %s first): use --date-order %s or --date-order %s", shown(d.names[c.columns[0]]), cell, first[a], first[b], a, b)
}

// retrial collects the evidence again, exactly as the format now reads the times.
func (d *decider) retrial() (err error) {
	if d.times[0].parts, err = d.f.timeParts(d.f.Time, d.f.HourEnds); err != nil {
		return err
	}
	for _, c := range d.times {
		clock, err := d.f.boundedClock()
		if err != nil {
			return err
		}
		c.layouts = []*layout{{clock: clock}}
	}
	return d.trial(d.times)
}

// elapsedUnit guesses the unit of numbers that count from a start, where steps say more than sizes.
func (d *decider) elapsedUnit(c *candidate) string {
	if hasWord(c.template, milliNames) {
		return unitMillis
	}
	step, most, last := math.Inf(1), 0.0, math.Inf(1)
	for _, row := range d.p.rows {
		if x, err := strconv.ParseFloat(d.join(c.parts, row), 64); err == nil {
			if x > last {
				step = min(step, x-last)
			}
			most, last = max(most, x), x
		}
	}
	switch {
	case step*float64(len(d.p.rows)+1) < most || math.IsInf(step, 1):
		return unitOf(int64(min(most, math.MaxInt64/2)), "")
	case step >= 1e8: // three years in seconds
		return unitMicros
	case step >= 1e5:
		return unitMillis
	}
	return unitSeconds
}
