package aggregate

import (
	"strings"
)

// kind is the index of an aggregate function in the table.
type kind int

const (
	kindAvg kind = iota
	kindMin
	kindMax
	kindLast
	kindCount
	kindSum
	kindFirst
	kindIncrease
	kindTWA
	kindIntegral
	kindPercentile
	kindDuration
	kindShare
	kinds // their number
)

// definition describes an aggregate function.
type definition struct {
	// name is written in queries. That of a parameterized function only describes it.
	name  string
	title string
	// result returns NaN if the cell has no value. index is the position of f in the query.
	result func(c *cell, f *Func, index int) float64

	parameterized bool
	inStores      bool // the buckets of every store have it
	holds         bool // it depends on how long readings are in force
	timesState    bool // it measures the time in a state
	emptyIsZero   bool // a filled bucket has 0
}

// functions is the table of aggregates. The parser, the API's description, dashboards and the console read it.
var functions = [kinds]definition{
	kindAvg:   {name: "avg", title: "Average", inStores: true, result: ofReadings(func(c *cell) float64 { return c.sum / float64(c.count) })},
	kindMin:   {name: "min", title: "Minimum", inStores: true, result: ofReadings(func(c *cell) float64 { return c.min })},
	kindMax:   {name: "max", title: "Maximum", inStores: true, result: ofReadings(func(c *cell) float64 { return c.max })},
	kindLast:  {name: "last", title: "Last value", inStores: true, result: ofReadings(func(c *cell) float64 { return c.last })},
	kindCount: {name: "count", title: "Readings", inStores: true, result: func(c *cell, _ *Func, _ int) float64 { return float64(c.count) }},
	kindSum:   {name: "sum", title: "Sum", inStores: true, emptyIsZero: true, result: ofReadings(func(c *cell) float64 { return c.sum })},
	kindFirst: {name: "first", title: "First value", result: ofReadings(func(c *cell) float64 { return c.first })},
	kindIncrease: {name: "increase", title: "Increase", emptyIsZero: true, result: func(c *cell, _ *Func, _ int) float64 {
		return knownIf(c.count > 0 || c.interpolated, c.increase)
	}},
	kindTWA: {name: "twa", title: "Time-weighted average", holds: true, result: func(c *cell, _ *Func, _ int) float64 {
		return c.area / c.numberTime
	}},
	kindIntegral: {name: "integral", title: "Integral", holds: true, result: func(c *cell, _ *Func, _ int) float64 {
		return knownIf(c.count > 0 || c.numberTime > 0, c.area/hour)
	}},
	kindPercentile: {name: "a percentile such as p50 or p99.9", parameterized: true, result: func(c *cell, f *Func, _ int) float64 {
		return knownIf(c.count > 0, c.percentile(f.percent))
	}},
	kindDuration: {name: "duration:STATE", parameterized: true, holds: true, timesState: true, result: func(c *cell, _ *Func, index int) float64 {
		return knownIf(c.count > 0 || c.stateTime > 0 || !c.interpolated, c.matched(index)/second)
	}},
	kindShare: {name: "share:STATE", parameterized: true, holds: true, timesState: true, result: func(c *cell, _ *Func, index int) float64 {
		return c.matched(index) / c.stateTime
	}},
}

// ofReadings adapts a result that a cell without readings lacks.
func ofReadings(value func(*cell) float64) func(*cell, *Func, int) float64 {
	return func(c *cell, _ *Func, _ int) float64 { return knownIf(c.count > 0, value(c)) }
}

// Names lists the aggregates without a parameter.
func Names() (names []string) {
	for _, d := range functions {
		if !d.parameterized {
			names = append(names, d.name)
		}
	}
	return names
}

// Title returns the caption of an aggregate without a parameter, or "".
func Title(name string) string {
	for _, d := range functions {
		if d.name == name {
			return d.title
		}
	}
	return ""
}

// Usage lists the aggregates for help and error messages.
func Usage() string {
	var names []string
	for _, d := range functions {
		names = append(names, d.name)
	}
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + " or " + names[last]
}
