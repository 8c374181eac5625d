package datafile

import (
	"bytes"
	"errors"
	"math"
	"strconv"
	"unicode"
	"unicode/utf8"
)

// What a cell is.
type kind uint8

const (
	kindText kind = iota
	kindEmpty
	kindNumber
	kindBool
)

// marks are how a file writes its numbers: 21,5 and 1.234,5 have the marks ',' and '.'.
// Blanks and apostrophes between groups of three digits need no mark.
type marks struct {
	decimal   byte
	thousands byte // 0 for none
}

var errTooBig = errors.New("is beyond the range of a 64-bit float")

// emptyWords are what tools write where there is no value, in lower case.
var emptyWords = map[string]bool{
	"nan": true, "na": true, "n/a": true, "#n/a": true, "#na": true, "null": true, "none": true, "nil": true, `\n`: true, "<null>": true, "(null)": true,
	"inf": true, "+inf": true, "-inf": true, "infinity": true, "-infinity": true,
	"-": true, "--": true, "---": true, "----": true, "–": true, "—": true, "?": true,
	"unavailable": true, "unknown": true, "undefined": true, "no data": true, "nodata": true, "missing": true,
}

// errorWords are written in place of a number that could not be had.
var errorWords = map[string]bool{
	"#ref!": true, "#div/0!": true, "#value!": true, "#num!": true, "#name?": true, "#null!": true, "err": true, "error": true, "ol": true, "overflow": true, "invalid": true, "fault": true, "bad": true,
}

const emptyWordMax = 12 // bytes; longer cells are not looked up

// isEmpty reports whether a cell says that there is no value.
func isEmpty(cell []byte) bool {
	if len(cell) == 0 {
		return true
	}
	if len(cell) > emptyWordMax || cell[0] >= '0' && cell[0] <= '9' {
		return false
	}
	var lower [emptyWordMax]byte
	for i, c := range cell {
		if c >= 'A' && c <= 'Z' {
			c += 'a' - 'A'
		}
		lower[i] = c
	}
	return emptyWords[string(lower[:len(cell)])]
}

// boolean reads true and false, and with words on, off and their like.
func boolean(cell []byte, words bool) (value, ok bool) {
	if len(cell) > 6 {
		return false, false
	}
	switch string(bytes.ToLower(cell)) {
	case "true":
		return true, true
	case "false":
		return false, true
	case "on", "yes", "open", "t":
		return true, words
	case "off", "no", "closed", "f":
		return false, words
	}
	return false, false
}

// plain reports that a cell is a number of JSON already: -? (0 | [1-9][0-9]*) frac? exp?
func plain(s []byte) bool {
	if len(s) > 0 && s[0] == '-' {
		s = s[1:]
	}
	whole := digits(s)
	if whole == 0 || whole > 1 && s[0] == '0' {
		return false
	}
	if s = s[whole:]; len(s) == 0 {
		return true
	}
	if s[0] == '.' {
		n := digits(s[1:])
		if n == 0 {
			return false
		}
		if s = s[1+n:]; len(s) == 0 {
			return true
		}
	}
	if s[0] != 'e' && s[0] != 'E' {
		return false
	}
	s = s[1:]
	if len(s) > 0 && (s[0] == '+' || s[0] == '-') {
		s = s[1:]
	}
	return len(s) > 0 && digits(s) == len(s)
}

// digits counts the digits at the beginning.
func digits(s []byte) int {
	n := 0
	for n < len(s) && s[n]-'0' <= 9 {
		n++
	}
	return n
}

func isDigits(s []byte) bool { return len(s) > 0 && digits(s) == len(s) }

// numeral is a number as it is written: a sign, digits with separators between them, an exponent,
// and perhaps a unit.
type numeral struct {
	negative bool
	body     []byte // digits and separators
	exponent []byte // with its e
	unit     string // behind the number, "" for none
}

// unitBytesMax is how long the text behind a number may be to be its unit.
const unitBytesMax = 12

// parseNumeral takes a cell apart; it does not say what the separators mean.
func parseNumeral(cell []byte) (n numeral, ok bool) {
	s := cell
	switch end := len(s) - 1; {
	case end > 1 && (s[0] == '(' && s[end] == ')' || s[0]-'0' <= 9 && s[end] == '-' && s[end-1]-'0' <= 9): // accounts have (5) or 5- for -5
		n.negative, s = true, bytes.TrimLeft(s[:end], "(")
	case len(s) > 0 && (s[0] == '-' || s[0] == '+'):
		n.negative, s = s[0] == '-', s[1:]
	case bytes.HasPrefix(s, []byte("−")): // U+2212, as typographers write it
		n.negative, s = true, s[len("−"):]
	}
	end, last := 0, 0 // of the body; last is behind its last digit
	for end < len(s) {
		c := s[end]
		size := 1
		switch {
		case c-'0' <= 9:
			last = end + 1
		case c == '.' || c == ',' || c == '\'' || c == ' ':
		case c >= utf8.RuneSelf:
			r, n := utf8.DecodeRune(s[end:])
			if size = n; r != '\u00a0' && r != '\u202f' && r != '\u2009' && r != '’' {
				size = 0
			}
		default:
			size = 0
		}
		if size == 0 {
			break
		}
		end += size
	}
	if last == 0 {
		return n, false
	}
	if last < len(s) && (s[last] == '.' || s[last] == ',') && (last+1 == len(s) || s[last+1] == 'e' || s[last+1] == 'E') { // 5.
		last++
	}
	n.body, s = s[:last], s[last:]
	if len(s) > 1 && (s[0] == 'e' || s[0] == 'E') {
		i := 1
		if s[i] == '+' || s[i] == '-' {
			i++
		}
		if d := digits(s[i:]); d > 0 {
			n.exponent, s = s[:i+d], s[i+d:]
		}
	}
	unit := bytes.TrimFunc(s, unicode.IsSpace)
	if len(unit) == 0 {
		return n, true
	}
	if len(unit) > unitBytesMax || !isUnit(unit) {
		return n, false
	}
	n.unit = string(unit)
	return n, true
}

// isUnit reports whether text may be a unit: letters, with signs like °, %, / and a power.
func isUnit(text []byte) bool {
	first, _ := utf8.DecodeRune(text)
	if !unicode.IsLetter(first) && first != '°' && first != '%' && first != '‰' && first != '€' && first != '$' && first != '"' {
		return false
	}
	for i := 0; i < len(text); {
		r, n := utf8.DecodeRune(text[i:])
		if r == utf8.RuneError || !unicode.IsLetter(r) && !bytes.ContainsRune([]byte("°%‰€$/²³·* 23-\""), r) {
			return false
		}
		i += n
	}
	return true
}

// separators says what the body of a numeral tells of the marks.
type separators struct {
	decimal   byte // certainly the decimal mark
	thousands byte // certainly between thousands
	either    byte // one of the two: 1.234
	bad       bool // no number in any way of writing
}

// read finds out what the separators can mean.
func (n *numeral) read() separators {
	var at [2]int    // last place of , and .
	var count [2]int // how many
	wide := false    // blanks or apostrophes
	for i, c := range n.body {
		switch {
		case c == ',':
			at[0], count[0] = i, count[0]+1
		case c == '.':
			at[1], count[1] = i, count[1]+1
		case c-'0' > 9:
			wide = true
		}
	}
	const names = ",."
	switch {
	case count[0] == 0 && count[1] == 0:
		return separators{bad: wide && !grouped(n.body, 0)}
	case count[0] > 0 && count[1] > 0: // 1.234,5
		d := 0
		if at[1] > at[0] {
			d = 1
		}
		if count[d] > 1 || !grouped(n.body[:at[d]], names[1-d]) {
			return separators{bad: true}
		}
		return separators{decimal: names[d], thousands: names[1-d]}
	}
	k := 0
	if count[1] > 0 {
		k = 1
	}
	if count[k] > 1 { // 1.234.567
		return separators{thousands: names[k], bad: !grouped(n.body, names[k])}
	}
	if wide {
		return separators{decimal: names[k], bad: !grouped(n.body[:at[k]], 0)}
	}
	if len(n.exponent) == 0 && grouped(n.body, names[k]) {
		return separators{either: names[k]}
	}
	return separators{decimal: names[k]}
}

// grouped reports that mark, or blanks and apostrophes for 0, stand between groups of three digits
// behind a first one of one to three that is not 0.
func grouped(body []byte, mark byte) bool {
	first := digits(body)
	if first < 1 || first > 3 || body[0] == '0' {
		return false
	}
	body = body[first:]
	for len(body) > 0 {
		size := 1
		if body[0] >= utf8.RuneSelf {
			_, size = utf8.DecodeRune(body)
		}
		if mark != 0 && body[0] != mark || mark == 0 && (body[0] == ',' || body[0] == '.') || digits(body[size:]) != 3 {
			return false
		}
		body = body[size+3:]
	}
	return true
}

// number reads a cell as a number of JSON: as it is written where JSON writes it so too, so that no
// digit changes. unit is what stands behind the number.
func (m marks) number(cell []byte) (text []byte, unit string, k kind, err error) {
	if plain(cell) && (m.decimal == '.' || bytes.IndexByte(cell, '.') < 0) {
		return checkRange(cell)
	}
	n, ok := parseNumeral(cell)
	if !ok {
		return nil, "", kindText, nil
	}
	s := n.read()
	if s.bad || s.decimal != 0 && s.decimal != m.decimal || s.thousands != 0 && s.thousands != m.thousands || s.either != 0 && s.either != m.decimal && s.either != m.thousands {
		return nil, "", kindText, nil
	}
	out := make([]byte, 0, len(cell)+8)
	if n.negative {
		out = append(out, '-')
	}
	for _, c := range n.body {
		if c == m.decimal {
			out = append(out, '.')
		} else if c-'0' <= 9 {
			out = append(out, c)
		}
	}
	out = append(out, n.exponent...)
	if !plain(out) { // +5, .5, 5. and 007
		f, err := strconv.ParseFloat(string(out), 64)
		if err != nil && !math.IsInf(f, 0) {
			return nil, "", kindText, nil
		}
		if math.IsInf(f, 0) {
			return nil, "", kindNumber, errTooBig
		}
		out = strconv.AppendFloat(out[:0], f, 'g', -1, 64)
	}
	text, _, k, err = checkRange(out)
	return text, n.unit, k, err
}

// checkRange refuses what no float64 holds: only a long number or one with an exponent can be.
func checkRange(text []byte) ([]byte, string, kind, error) {
	if len(text) > 300 || bytes.IndexByte(text, 'e') >= 0 || bytes.IndexByte(text, 'E') >= 0 {
		if f, _ := strconv.ParseFloat(string(text), 64); math.IsInf(f, 0) {
			return nil, "", kindNumber, errTooBig
		}
	}
	return text, "", kindNumber, nil
}
