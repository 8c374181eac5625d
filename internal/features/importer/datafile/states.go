package datafile

import (
	"fmt"
	"slices"
	"strings"
)

// stateLike reports whether the name or the words of a column are those of a state.
func (d *decider) stateLike(i int) bool {
	return hasWord(d.names[i], stateWords) || d.hasStateValues(i)
}

func (d *decider) hasStateValues(i int) bool {
	c, known := &d.p.columns[i], 0
	for v := range c.values {
		if slices.Contains(stateValues, strings.ToLower(v)) {
			known++
		}
	}
	return known > 0 && known*2 >= len(c.values)
}

// hasStates reports whether the words in a column are values, and not failures to give a number.
func (d *decider) hasStates(i int) bool {
	c := &d.p.columns[i]
	if d.opt.Judge || c.mixed() && c.texts < c.numbers {
		return false
	}
	return !d.numeric(i) || c.numbers == 0 && (c.faults > 0 || c.texts > c.switches) && d.stateLike(i)
}

// distinctMin rows without a repeated text show that a column has identifiers or messages.
const distinctMin = 20

// textColumn gives a column of the wide form that is not numeric its role. It reports whether the column is stored.
func (d *decider) textColumn(i int) bool {
	c, column := &d.p.columns[i], &d.f.Columns[i]
	free := c.many && len(c.words) >= wordsMax || c.texts >= distinctMin && len(c.values) >= int(c.filled())
	amounts := d.mostly(i, func(cell string) bool { return strings.Trim(cell, "$€£-0123456789., ") == "" })
	constant := (!c.varies() || c.perDevice) && c.filled() == d.p.n && !d.file.partial()
	switch {
	case c.mixed() && c.texts < c.numbers:
		d.skip(i, fmt.Sprintf("numbers in %s, which cannot be converted", strings.Join(c.units, " and ")))
	case d.opt.Judge || !validSensor(column.Name) || c.long || hasWord(column.Name, remarkWords):
		d.skip(i, "text")
	case constant && !d.stateLike(i):
		column.Is = IsAttribute
	case free || amounts:
		d.skip(i, "text")
	default:
		column.Is, column.States = column.Name, true
	}
	return column.Is != IsSkip
}
