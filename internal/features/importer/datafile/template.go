package datafile

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
)

// part of a template: a column, or fixed text.
type part struct {
	column  int // -1 for text
	text    string
	hour    bool // a number from 1 to 24, written as that of the hour's beginning
	width   int  // pad with zeros to this width
	date    bool // drop the time of day
	integer bool // write 5.0 as 5
}

// template reads the name of a column, or text with columns in braces.
func (f *Format) template(what, text string) (parts []part, err error) {
	i, err := f.column(what, text)
	if err == nil {
		return []part{{column: i}}, nil
	}
	if !strings.ContainsAny(text, "{}") {
		return nil, err
	}
	for rest := text; rest != ""; {
		fixed, after, open := strings.Cut(rest, "{")
		if strings.Contains(fixed, "}") {
			return nil, fmt.Errorf("%s template %q has a } without {: write {COLUMN}", what, text)
		}
		if fixed != "" {
			parts = append(parts, part{column: -1, text: fixed})
		}
		if !open {
			break
		}
		name, tail, closed := strings.Cut(after, "}")
		if !closed {
			return nil, fmt.Errorf("%s template %q has a { without }: write {COLUMN}", what, text)
		}
		p, err := f.placeholder(what, name)
		if err != nil {
			return nil, err
		}
		parts, rest = append(parts, p), tail
	}
	return parts, nil
}

// placeholder reads COLUMN, COLUMN:WIDTH or COLUMN:date.
func (f *Format) placeholder(what, name string) (p part, err error) {
	if at := strings.LastIndexByte(name, ':'); at > 0 && f.index(name) < 0 {
		switch modifier := []byte(name[at+1:]); {
		case string(modifier) == "date":
			name, p.date = name[:at], true
		case len(modifier) == 1 && isDigits(modifier):
			name, p.width = name[:at], atoi(modifier)
		}
	}
	p.column, err = f.column(what, name)
	return p, err
}

// timeParts reads the template of a time.
func (f *Format) timeParts(template string, hourEnds bool) ([]part, error) {
	parts, err := f.template("time", template)
	if err != nil {
		return nil, err
	}
	for i := range parts {
		parts[i].integer = len(parts) > 1 && f.TimeLayout == ""
	}
	parts[len(parts)-1].hour = hourEnds
	return parts, nil
}

// write appends what a part says in a row.
func (p *part) write(b, cell []byte) []byte {
	if n := digits(cell); p.integer && string(cell[n:]) == ".0" {
		cell = cell[:n]
	}
	if p.hour && isDigits(cell) && len(cell) < 3 && atoi(cell) > 0 {
		return strconv.AppendInt(b, int64(atoi(cell))-1, 10)
	}
	if p.date {
		if before, _, ok := bytes.Cut(cell, []byte{':'}); ok {
			cell = before[:max(0, bytes.LastIndexAny(before, " T"))]
		}
	}
	for n := len(cell); n > 0 && n < p.width; n++ {
		b = append(b, '0')
	}
	return append(b, cell...)
}

// appendParts fills in a template.
func appendParts(b []byte, parts []part, cells [][]byte) []byte {
	for i := range parts {
		if p := &parts[i]; p.column < 0 {
			b = append(b, p.text...)
		} else {
			b = p.write(b, cellAt(cells, p.column))
		}
	}
	return b
}

func columnsIn(parts []part) (columns []int) {
	for _, p := range parts {
		if p.column >= 0 {
			columns = append(columns, p.column)
		}
	}
	return columns
}
