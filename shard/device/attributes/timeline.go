package attributes

import (
	"slices"
	"sort"
)

// Unknown is the value of an attribute at a time that its history does not cover.
const Unknown = "(unknown)"

// origin describes an attribute before its first known value. The numbers are part of snapshots.
type origin uint8

const (
	originAbsent  origin = iota // the device did not have it
	originUnknown               // the history was dropped, or not yet recorded
	originSame                  // an operator set it before the device had sent anything
)

// timeline is the values of one attribute over time.
type timeline struct {
	name   string
	origin origin
	runs   []run // ascending
}

// run is a value that lasts until the next run. The empty value is a removed attribute.
type run struct {
	from, last int64 // the times of its first and last report
	value      string
	// bounded makes the time after last unknown. Late messages have divided another run, which resumed at some time in between.
	bounded bool
}

// Estimated memory, excluding strings. Replicas must agree on these.
const (
	runBytes      = 48
	timelineBytes = 80
)

func (t *timeline) bytes() int {
	bytes := timelineBytes + len(t.name)
	for _, r := range t.runs {
		bytes += runBytes + len(r.value)
	}
	return bytes
}

func (t *timeline) final() *run { return &t.runs[len(t.runs)-1] }

// index returns the run in force at a time, or -1.
func (t *timeline) index(time int64) int {
	return sort.Search(len(t.runs), func(i int) bool { return t.runs[i].from > time }) - 1
}

func (t *timeline) at(time int64) string {
	switch i := t.index(time); {
	case i < 0 && t.origin == originUnknown, i >= 0 && t.runs[i].bounded && time > t.runs[i].last:
		return Unknown
	case i >= 0 || t.origin == originSame:
		return t.runs[max(0, i)].value
	}
	return ""
}

// insert adds a report. Reports may come in any order.
func (t *timeline) insert(time int64, value string) {
	i := t.index(time)
	if i < 0 && t.origin == originUnknown {
		return
	}
	added := []run{{from: time, last: time, value: value}}
	if i >= 0 {
		r := &t.runs[i]
		if r.value == value {
			r.last = max(r.last, time)
			return
		}
		added[0].bounded = r.bounded
		if time < r.last && !t.wasDividedBy(i, value) {
			added[0].bounded = true
			added = append(added, run{from: r.last, last: r.last, value: r.value, bounded: r.bounded})
		}
		r.last = min(r.last, time)
	}
	if len(added) == 1 && i+1 < len(t.runs) && t.runs[i+1].value == value {
		t.runs[i+1].from = time
		return
	}
	t.runs = slices.Insert(t.runs, i+1, added...)
}

// wasDividedBy reports whether a run ends where a late value begins, so that its own last report is not known.
func (t *timeline) wasDividedBy(i int, value string) bool {
	return i+1 < len(t.runs) && t.runs[i+1].value == value && t.runs[i+1].from == t.runs[i].last
}

// end makes a value the final one, from a time on or as soon as possible after it.
func (t *timeline) end(time int64, value string) {
	if len(t.runs) > 0 {
		if t.final().value == value {
			return
		}
		time = max(time, t.final().last)
	}
	t.runs = append(t.runs, run{from: time, last: time, value: value})
}
