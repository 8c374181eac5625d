package datafile

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// missing is the set of markers that stand for a missing value.
type missing struct {
	words   map[string]bool
	numbers []float64
}

func newMissing(markers []string) missing {
	m := missing{words: map[string]bool{}}
	for _, w := range markers {
		m.words[w] = true
		if x, ok := looseFloat(w); ok {
			m.numbers = append(m.numbers, x)
		}
	}
	return m
}

// hasNumber compares a JSON number by value, so that -999 matches -999.0.
func (m *missing) hasNumber(text []byte) bool {
	if len(m.numbers) == 0 {
		return false
	}
	x, err := strconv.ParseFloat(string(text), 64)
	return err == nil && slices.Contains(m.numbers, x)
}

// looseFloat reads a number with a decimal point or comma.
func looseFloat(cell string) (float64, bool) {
	x, err := strconv.ParseFloat(strings.Replace(cell, ",", ".", 1), 64)
	return x, err == nil
}

// usualMarker recognises the numbers that loggers and weather services write for a missing value.
func usualMarker(cell []byte) (float64, bool) {
	if len(cell) < 3 || cell[0] != '-' && cell[2]-'0' > 9 {
		return 0, false
	}
	body := bytes.TrimPrefix(cell, []byte{'-'})
	n := digits(body)
	fraction := body[min(n+1, len(body)):]
	switch string(cell[:len(cell)-len(body)+n]) {
	case "-99", "-999", "-9999", "-99999", "-999999", "999", "9999", "99999", "999999":
		fraction = bytes.TrimPrefix(bytes.TrimLeft(fraction, "9"), []byte("25")) // well logs have -999.25
	case "-127", "-200", "-888", "-8888", "-6999", "-7999", "-32767", "-32768", "32767", "65535", "-2147483648", "2147483647", "4294967295":
	default:
		return 0, false
	}
	if len(bytes.TrimLeft(fraction, "0")) > 0 {
		return 0, false
	}
	return looseFloat(string(cell))
}

// noMarkers in Options.NoValue says that all other numbers are measurements.
const noMarkers = "none"

// markers refuses usual markers that lie far from the other values of their column.
func (d *decider) markers() error {
	columns, counts := map[float64][]string{}, map[float64]int64{}
	for i, c := range d.f.Columns {
		for x, n := range d.p.columns[i].markers {
			if (isSensor(c.Is) || c.Is == IsValue) && !slices.Contains(d.p.missing.numbers, x) && d.isolated(i, x) {
				columns[x], counts[x] = append(columns[x], c.Name), counts[x]+n
			}
		}
	}
	for _, x := range slices.Sorted(maps.Keys(columns)) {
		const format = "%s is likely a marker for a missing value (count %d, in %s)"
		marker := strconv.FormatFloat(x, 'f', -1, 64)
		if !d.opt.Judge && !slices.Contains(d.opt.NoValue, noMarkers) {
			return fmt.Errorf(format+": leave it out with --no-value=%[1]s, or store it with --no-value="+noMarkers, marker, counts[x], listed(columns[x]))
		}
		d.note(format+", but is read as a number: leave it out with --no-value=%[1]s", marker, counts[x], listed(columns[x]))
	}
	return nil
}

// isolated reports whether no other sampled value of a column reaches half of a marker.
func (d *decider) isolated(column int, marker float64) bool {
	return !slices.ContainsFunc(d.p.sample(), func(row []string) bool {
		cell := cellAt(row, column)
		_, usual := usualMarker([]byte(cell))
		x, ok := looseFloat(cell)
		return ok && !usual && x/marker > 0.5
	})
}
