package datafile

import (
	"fmt"
	"slices"
	"strings"
)

// wide settles a file with a column for each sensor.
func (d *decider) wide() error {
	var text, labels, counters []string
	numbered := []int{}
	for i := range d.names {
		c, name := &d.f.Columns[i], d.names[i]
		said := len(d.opt.Sensors) == 0
		switch {
		case d.used(i) && !slices.Contains(d.opt.Sensors, name):
			if c.Is == "" {
				c.Is = IsTime
				if d.f.Device == name || strings.Contains(d.f.Device, braced(name)) {
					c.Is = IsDevice
				}
			}
			if isSensor(c.Is) {
				d.value(i)
			}
			continue
		case !said && slices.Contains(d.opt.Sensors, name):
			c.Is = name
		case !said:
			c.Is = IsSkip
			continue
		default:
			if c.Why = d.why(i); c.Why != "" {
				c.Is = IsSkip
				if c.Why == "additional timestamp" || c.Why == durations || c.Why == binaryData {
					text = append(text, name)
				}
				continue
			}
			if !d.numeric(i) {
				if !d.textColumn(i) {
					text = append(text, name)
				}
				continue
			}
			if d.opt.Judge {
				switch {
				case name == "" || strings.HasPrefix(name, "Unnamed:"):
					c.Is = IsSkip
					continue
				case d.label(i):
					c.Is, c.Why = IsSkip, "a label"
					labels = append(labels, name)
					continue
				case d.counting(i):
					c.Is, c.Why = IsSkip, "row number or clock"
					counters, numbered = append(counters, name), append(numbered, i)
					continue
				}
			}
			if c.Is = name; name == "" {
				c.Is = fmt.Sprintf("c%d", i+1)
				d.note("column %d has no name and is stored as %s: rename it with --map", i+1, c.Is)
			}
		}
		d.value(i)
	}
	if len(counters) > 0 && !slices.ContainsFunc(d.f.Columns, func(c Column) bool { return isSensor(c.Is) }) { // nothing else is there
		for _, i := range numbered {
			d.f.Columns[i].Is, d.f.Columns[i].Why = d.names[i], ""
		}
		counters = nil
	}
	if len(labels) > 0 {
		d.note("treated as labels and not scored: %s", listed(labels))
	}
	if len(counters) > 0 {
		d.note("treated as a row number or clock and not scored: %s", listed(counters))
	}
	d.left = append(d.left, text...)
	return nil
}

// value looks at the words and units of a column of numbers.
func (d *decider) value(i int) {
	c := &d.p.columns[i]
	if d.hasHemispheres(i) {
		d.f.Columns[i].Unit = signedDegrees
		return
	}
	d.f.Columns[i].Unit, d.f.Columns[i].States = c.unit(), d.hasStates(i)
	if c.prefixesDiffer() {
		also := ""
		if c.united < c.numbers {
			also = ", including those without a unit"
		}
		d.note("column %s has numbers in %s: all are stored in %s%s", shown(d.names[i]), listed(c.units), c.unit(), also)
	}
	if c.switches > 0 && c.switches == c.texts && !d.opt.Judge {
		d.f.Words, d.f.Columns[i].States = true, c.faults > 0
		return
	}
	if d.f.Columns[i].States || d.opt.Judge && c.numbers+c.bools >= c.texts {
		return // every word is stored or reported
	}
	for w, n := range c.words {
		if n >= 10 && !slices.Contains(d.f.NoValue, w) {
			d.f.NoValue = append(d.f.NoValue, w)
			d.note("column %s: %q treated as a missing value, %d times", shown(d.names[i]), w, n)
		}
	}
	slices.Sort(d.f.NoValue)
}
