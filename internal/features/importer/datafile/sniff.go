package datafile

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/internal/lib/moment"
)

// sampleRows are looked at to tell separator and header.
const sampleRows = 300

// What a cell of a sample looks like.
type look uint8

const (
	lookText look = iota
	lookEmpty
	lookNumber
	lookTime
)

func lookOf(cell string) look {
	b := []byte(strings.TrimSpace(cell))
	if isEmpty(b) {
		return lookEmpty
	}
	if n, ok := parseNumeral(b); ok && !n.read().bad {
		return lookNumber
	}
	if _, ok := moment.Parse(b, orderDMY); ok {
		return lookTime
	}
	if _, ok := moment.Parse(b, orderMDY); ok {
		return lookTime
	}
	if _, ok := boolean(b, false); ok {
		return lookNumber
	}
	return lookText
}

// delimiterOf reads the option; ok is false for auto.
func delimiterOf(option string) (d byte, ok bool, err error) {
	switch option {
	case "", "auto":
		return 0, false, nil
	case "tab", `\t`:
		return '\t', true, nil
	case "space", "whitespace", " ":
		return blanks, true, nil
	}
	if len(option) != 1 || option[0] == '"' || option[0] >= utf8.RuneSelf || option[0] < ' ' && option[0] != '\t' {
		return 0, false, fmt.Errorf("delimiter %q is not one character: use , ; | tab, space (runs of whitespace) or auto", option)
	}
	return option[0], true, nil
}

func delimiterName(d byte) string {
	switch d {
	case blanks:
		return "space"
	case '\t':
		return "tab"
	}
	return string(rune(d))
}

// sepLine reads the first line sep=; that spreadsheets understand.
func sepLine(head []byte) (d byte, ok bool) {
	first, _, _ := bytes.Cut(head, []byte{'\n'})
	first = bytes.Trim(first, "\r\" ")
	if len(first) == 5 && bytes.EqualFold(first[:4], []byte("sep=")) {
		return first[4], true
	}
	if bytes.EqualFold(first, []byte("sep=\t")) || bytes.EqualFold(first, []byte("sep=")) && bytes.Contains(head[:min(len(head), 20)], []byte("=\t")) {
		return '\t', true
	}
	return 0, false
}

// sniffDelimiter takes the separator that gives most lines the same number of fields, and most of the
// fields a number or a time: in 21,5;1200 the comma is none.
func sniffDelimiter(head []byte, eol byte, bordered bool) byte {
	if d, ok := sepLine(head); ok {
		return d
	}
	best, most := byte(','), 0.0
	for _, d := range []byte{';', '\t', '|', ',', blanks} {
		t := &table{l: newLines(bytes.NewReader(head), eol), delimiter: d, bordered: bordered}
		score := consistency(sample(t, sampleRows))
		if d == blanks { // they are in names and times, too
			score *= 0.7
		}
		if score > most+1e-9 {
			best, most = d, score
		}
	}
	return best
}

// consistency is the share of fields that are in lines with the usual number of them, squared so that it weighs more, times the
// share of their fields that are no text. One field a line counts for nothing.
func consistency(rows []sampled) float64 {
	width := usualWidth(rows)
	if width < 2 {
		return 0
	}
	same, typed, cells, fields := 0, 0, 0, 0
	for _, r := range rows {
		fields += len(r.cells)
		if len(r.cells) != width {
			continue
		}
		same += width
		for _, c := range r.cells {
			if c == "" {
				continue
			}
			if cells++; lookOf(c) != lookText {
				typed++
			}
		}
	}
	share := float64(same) / float64(fields)
	return share * share * (0.1 + float64(typed)/float64(max(cells, 1)))
}

// usualWidth is the number of fields of the lines that have most fields together: titles are many and short.
func usualWidth(rows []sampled) int {
	count := map[int]int{}
	for _, r := range rows {
		count[len(r.cells)] += len(r.cells)
	}
	best := 0
	for w, n := range count {
		if n > count[best] || n == count[best] && w > best {
			best = w
		}
	}
	return best
}

// heading is where the data begins, and what its columns are called.
type heading struct {
	names  []string
	header int64 // line of the names, 0 where there are none
	data   int64 // first line of data
	units  []string
}

// sniffHeading finds the line with the names above the data: below titles, above units.
func sniffHeading(rows []sampled) heading {
	width := usualWidth(rows)
	if width == 0 {
		return heading{}
	}
	first := firstData(rows, width)
	if first >= 0 && first+2 < len(rows) && numbersColumns(rows[first].cells) && wordy(rows[first+1].cells) {
		return sniffHeading(rows[first+1:])
	}
	if first < 0 { // nothing but a header, or nothing but text
		first = len(rows)
	}
	used := usedWidth(rows[first:], width)
	var above []int
	for i := first - 1; i >= 0; i-- {
		if names(rows[i].cells, width) || len(rows[i].cells) == width && used > 2 && names(rows[i].cells[:used], used) {
			above = append(above, i)
		}
	}
	if len(above) == 0 {
		if first > 0 && first < len(rows) && namesFirstColumns(rows[first-1].cells, rows[first].cells) {
			padded := make([]string, width)
			copy(padded, rows[first-1].cells)
			return heading{names: padded, header: rows[first-1].line, data: rows[first].line}
		}
		if first == len(rows) || first > 0 && allData(rows[0].cells) {
			first = 0
		}
		return heading{data: rows[first].line}
	}
	at := above[0]
	for _, i := range above {
		if !slices.ContainsFunc(rows[i].cells, func(c string) bool { return strings.TrimSpace(c) != "" && lookOf(c) != lookText }) {
			at = i
			break
		}
	}
	if first == len(rows) {
		at = above[len(above)-1] // the first line names the columns, all others are text
	}
	h := heading{header: rows[at].line, data: rows[at].line + 1}
	if i := slices.Index(above, at); i+1 < len(above) {
		for n, upper := range above[i+1 : min(i+3, len(above))] {
			if n == 0 && unitsLine(rows[at].cells) && !unitsLine(rows[upper].cells) || describes(rows[at], rows[upper]) {
				h.units, h.header, at = rows[above[i+n]].cells, rows[upper].line, upper
				break
			}
		}
	}
	for _, r := range rows[:min(first, len(rows)-1)] { // how a logger takes its values, in a third line
		if r.line >= h.data && (wordy(r.cells) || rdbFormats.MatchString(strings.Join(r.cells, ""))) {
			h.data = r.line + 1
		}
	}
	h.names = align(rows[at].cells, rows[min(first, len(rows)-1)].cells)
	for i, n := range h.names { // SB 3000 [kWh], SB 3000 [kW]
		if slices.Index(h.names, n) != i && i < len(h.units) && n != "" {
			for k := range h.names {
				if k < len(h.units) && h.names[k] == n {
					h.names[k] += " [" + strings.Trim(h.units[k], "[]()") + "]"
				}
			}
		}
	}
	h.addLevels(rows, at, first)
	return h
}

// numbersColumns reports whether a row only counts its cells, as some workbooks do above their header.
func numbersColumns(cells []string) bool {
	const countedMin = 3
	counted, previous := 0, 0
	for _, cell := range cells {
		n, err := strconv.Atoi(strings.TrimSpace(cell))
		switch {
		case strings.TrimSpace(cell) == "":
		case err != nil, counted > 0 && n != previous+1:
			return false
		default:
			counted++
			previous = n
		}
	}
	return counted >= countedMin
}

// namesFirstColumns tells a header that lacks its last names from a title: it names the times, and only them, as times.
func namesFirstColumns(header, data []string) bool {
	if len(header) < 2 || len(header) >= len(data) || !wordy(header) {
		return false
	}
	timed := false
	for i, name := range header {
		isTime := lookOf(data[i]) == lookTime || epochLike(data[i])
		if isTime != (timeNameOf(name).rank < rankUnnamed) {
			return false
		}
		timed = timed || isTime
	}
	return timed
}

// rdbFormats matches the line of column widths and types in a tab-separated file of the USGS.
var rdbFormats = regexp.MustCompile(`^(\d+[sdn])+$`)

// usedWidth returns the number of columns without those at the end that are always empty.
func usedWidth(rows []sampled, width int) int {
	for width > 0 && !slices.ContainsFunc(rows, func(r sampled) bool { return cellAt(r.cells, width-1) != "" }) {
		width--
	}
	return width
}

// describes reports whether a line has units, known or not, for the names in a line above: only those name the time.
func describes(lower, upper sampled) bool {
	isTime := func(cell string) bool { return nameIs(cell, timeNames) && len(cell) > 2 }
	at := slices.IndexFunc(upper.cells, isTime)
	distinct := len(slices.Compact(slices.Sorted(slices.Values(upper.cells)))) == len(upper.cells)
	if at < 0 || !distinct || lower.line-upper.line > 2 || !wordy(upper.cells) || slices.ContainsFunc(lower.cells, isTime) {
		return false
	}
	below := cellAt(lower.cells, at)
	return len(wordsOf(below)) == 0 || isKnownUnit(below) || hasWord(below, []string{"yyyy", "hh", "local", "unit", "units"})
}

// isKnownUnit reports whether a text is a common unit, with or without a prefix, or has the signs of one.
func isKnownUnit(text string) bool {
	text = strings.Trim(text, "[]() ")
	base, _ := baseOf(text)
	base, _, _ = strings.Cut(base, "/")
	return unitWords[strings.ToLower(text)] || slices.Contains(prefixed, base) || strings.HasPrefix(text, "°") || strings.HasPrefix(text, "%")
}

// wordy reports that a row holds nothing but text.
func wordy(cells []string) bool {
	return !slices.ContainsFunc(cells, func(c string) bool { l := lookOf(c); return l == lookNumber || l == lookTime })
}

// align gives names that are one short their columns: R writes none for the numbers of the rows, and where
// blanks separate fields a time is two.
func align(names, data []string) []string {
	names = slices.Clone(names)
	if len(names) != len(data)-1 {
		return names
	}
	for i := range len(data) - 1 {
		day, ok := moment.Parse([]byte(data[i]), orderDMY)
		clock, too := moment.Parse([]byte(data[i+1]), orderDMY)
		if ok && too && day.Dated && !day.Timed && clock.Timed && !clock.Dated {
			return slices.Insert(names, i+1, clockName)
		}
	}
	if isDigits([]byte(data[0])) {
		return slices.Insert(names, 0, "")
	}
	return append(names, "")
}

// clockName is given to the second half of a time that a blank separates.
const clockName = "time of day"

// firstData is the first row that has a time where most have one; without times, the first row with a
// number where most have one, and -1 for none.
func firstData(rows []sampled, width int) int {
	for _, want := range []look{lookTime, lookNumber} {
		best, most := -1, 0
		for c := range width {
			n := 0
			for _, r := range rows {
				if c < len(r.cells) && lookOf(r.cells[c]) == want {
					n++
				}
			}
			if n > most {
				best, most = c, n
			}
		}
		if best < 0 || most*4 < len(rows) {
			continue
		}
		for i, r := range rows {
			if len(r.cells) == width && lookOf(r.cells[best]) == want {
				if want == lookNumber && i == 0 && !allData(r.cells) && !(len(rows) > 1 && alike(r.cells, rows[1].cells)) {
					continue // 0, 1, 2 behind a name are names too
				}
				return i
			}
		}
	}
	return -1
}

// alike reports whether two rows have the same kinds of cells, and the first has a time written as a number.
func alike(a, b []string) bool {
	return slices.ContainsFunc(a, isTimeLabel) && slices.EqualFunc(a, b, func(x, y string) bool { return lookOf(x) == lookOf(y) })
}

// names reports whether a row can name the columns: nearly all have one, and it is none of data alone.
func names(cells []string, width int) bool {
	if len(cells) < width-1 || len(cells) > width+1 {
		return false
	}
	filled := 0
	for _, c := range cells {
		if strings.TrimSpace(c) != "" {
			filled++
		}
	}
	return filled > 0 && filled >= min(len(cells), width)-1 && (width > 2 || filled == min(len(cells), width) || len(cells) < width || cells[0] == "") && !allData(cells)
}

// allData reports that no cell can be a column's name. Columns may be numbered from 0 on, behind one for
// the rows that has no name.
func allData(cells []string) bool {
	if len(cells) > 2 && cells[0] == "" {
		numbered := true
		for i, c := range cells[1:] {
			numbered = numbered && c == strconv.Itoa(i)
		}
		if numbered {
			return false
		}
	}
	numbers := 0
	for _, c := range cells {
		switch lookOf(c) {
		case lookText:
			return false
		case lookNumber:
			numbers++
		}
	}
	return numbers > 0
}

// unitWords are what stands below names in the second line of a header.
var unitWords = map[string]bool{
	"°c": true, "°f": true, "c": true, "f": true, "k": true, "%": true, "w": true, "kw": true, "mw": true, "wh": true, "kwh": true, "mwh": true, "v": true, "a": true, "ma": true,
	"mv": true, "var": true, "va": true, "hz": true, "bar": true, "mbar": true, "hpa": true, "kpa": true, "pa": true, "m": true, "mm": true, "cm": true, "km": true, "m/s": true, "km/h": true,
	"l": true, "l/h": true, "l/min": true, "m3": true, "m³": true, "m3/h": true, "m³/h": true, "w/m2": true, "w/m²": true, "lux": true, "lx": true, "ppm": true, "ppb": true, "µg/m³": true,
	"ug/m3": true, "s": true, "ms": true, "min": true, "h": true, "rpm": true, "deg": true, "deg c": true, "deg. c": true, "db": true, "dbm": true, "ts": true, "rn": true, "utc": true, "avg": true,
	"yr": true, "hr": true, "degc": true, "degf": true, "degt": true, "mph": true, "psi": true, "gpm": true, "sec": true, "ft": true, "volts": true, "amps": true, "watts": true,
	"smp": true, "max": true, "ohm": true, "°": true, "yyyy-mm-dd": true, "yyyy-mm-dd hh:mm:ss": true, "dd.mm.yyyy": true, "dd.mm.yyyy hh:mm": true, "dd/mm/yyyy hh:mm": true, "mm/dd/yyyy hh:mm": true, "hh:mm": true, "hh:mm:ss": true,
}

// unitsLine reports that most cells of a line are units.
func unitsLine(cells []string) bool {
	units, filled := 0, 0
	for _, c := range cells {
		c = strings.Trim(strings.TrimSpace(c), "[]()")
		if c == "" || c == "-" {
			continue
		}
		if filled++; unitWords[strings.ToLower(c)] || len(c) > 2 && isKnownUnit(c) {
			units++
		}
	}
	return units > 0 && units*2 >= filled
}

// openTable reads head or a whole text in the form that f says.
func openTable(r io.Reader, eol byte, delimiter byte, bordered bool) *table {
	return &table{l: newLines(r, eol), delimiter: delimiter, bordered: bordered}
}
