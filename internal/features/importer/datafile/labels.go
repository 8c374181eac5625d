package datafile

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// labelValues is how many different values a label has at most: 0 and 1, and one for not known.
const labelValues = 3

// label reports whether a person marked in a column what is anomalous.
func (d *decider) label(column int) bool {
	name := d.names[column]
	if nameIs(name, labelNames) {
		return true
	}
	words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return !unicode.IsLetter(r) })
	if !slices.ContainsFunc(words, func(w string) bool {
		return slices.ContainsFunc(labelStems, func(stem string) bool { return strings.HasPrefix(w, stem) })
	}) {
		return false
	}
	values := map[string]bool{}
	for cell := range d.cells(column) {
		values[cell] = true
	}
	return len(values) <= labelValues
}

// countingLeast is how many lines a column must have numbered to be no sensor.
const countingLeast = 10

// counterWords are in the names of columns that number the lines by other steps than 1.
var counterWords = []string{"time", "index", "epoch", "second", "sample", "row"}

// counting reports that a column numbers the lines, or is another clock.
func (d *decider) counting(column int) bool {
	step, last, seen := 1.0, 0.0, 0
	free := slices.ContainsFunc(counterWords, func(w string) bool { return strings.Contains(strings.ToLower(d.names[column]), w) })
	for cell := range d.cells(column) {
		x, err := strconv.ParseFloat(cell, 64)
		if err != nil {
			return false
		}
		if seen == 1 && free {
			step = x - last
		}
		if seen > 0 && (step <= 0 || math.Abs(x-last-step) > 1e-3*step) {
			return false
		}
		last = x
		seen++
	}
	return seen >= countingLeast
}
