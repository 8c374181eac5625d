package console

import (
	"fmt"
	"math"
	"strings"
)

// deviceOrder is a column by which devices can be sorted. The parameter "sort" is its name, with "-" for descending order.
type deviceOrder struct{ Name, Ascending, Descending string }

var deviceOrders = []deviceOrder{
	{"severity", "Lowest severity", "Highest severity"},
	{"last_seen", "Longest silent", "Most recently seen"},
	{"rate", "Fewest messages", "Most messages"},
	{"battery", "Lowest battery", "Highest battery"},
	{"signal", "Weakest signal", "Strongest signal"},
}

// sortKey is greatest for the first row. Devices without a value come last, and ties are in ascending order of id.
func sortKey(value float64, descending bool, id string) string {
	if !descending {
		value = -value
	}
	bits := math.Float64bits(value)
	switch {
	case math.IsNaN(value):
		bits = 0
	case value < 0:
		bits = ^bits
	default:
		bits |= 1 << 63
	}
	return fmt.Sprintf("%016x%s", bits, textKey(id, false))
}

// textKey is greatest for the first text. Its last character orders a text relative to those that it is a prefix of.
func textKey(text string, descending bool) string {
	if descending {
		return fmt.Sprintf("%x-", text)
	}
	inverted := []byte(text)
	for i := range inverted {
		inverted[i] = ^inverted[i]
	}
	return fmt.Sprintf("%xz", inverted)
}

// sortHeading is the heading of a column that sorts the list.
type sortHeading struct{ Text, Class, URL, State string }

// SortBy describes the heading of a column. The first click sorts as first says, the next reverses that.
func (f *frame) SortBy(text, class, first string) sortHeading {
	name, current := strings.TrimPrefix(first, "-"), f.Query("sort")
	h, next := sortHeading{Text: text, Class: class}, first
	switch current {
	case name:
		h.State, next = "ascending", "-"+name
	case "-" + name:
		h.State, next = "descending", name
	}
	if name == "" { // by id, which has one direction
		next = ""
	}
	h.URL = f.with("sort", next, "cursor", "")
	return h
}
