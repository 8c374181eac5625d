package datafile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// An envelope is a JSON object that contains the list of records, or stands where such an object is expected. Every
// envelope yields at least one record, so that none disappears because its list is empty or absent.

// Nesting says how the JSON values around Format.Records are read.
type Nesting struct {
	// ReportOthers reports the timed elements of other lists as errors.
	ReportOthers bool `yaml:"report_others,omitempty" json:"report_others,omitempty"`
	// OuterTime is the time key of envelopes whose measurements form a row of their own. It is read as the column InnerTime.
	OuterTime string `yaml:"outer_time,omitempty" json:"outer_time,omitempty"`
	InnerTime string `yaml:"inner_time,omitempty" json:"inner_time,omitempty"`
	// Shared are numeric keys of such envelopes that also apply to the records inside.
	Shared []string `yaml:"shared,omitempty" json:"shared,omitempty"`
	// Stepped, if set, reads each position in the lists of a record as a row.
	Stepped Stepped `yaml:"stepped,omitempty" json:"stepped,omitzero"`
}

// labelKeys name numbers that describe records.
var labelKeys = slices.Concat(deviceNames, sensorNames, placeNames, numberedSourceNames, besideNames)

func (v inherited) isTime() bool {
	if len(v.value) > 0 && numeric(v.value) {
		return epochLike(string(v.value)) && timeNameOf(v.name).rank != rankUnnamed
	}
	return lookOf(string(v.value)) == lookTime
}

func (v inherited) isMeasurement() bool {
	if lookOf(string(v.value)) != lookNumber || v.isTime() {
		return false
	}
	name := v.name[strings.LastIndexByte(v.name, '.')+1:]
	return !identifies(name) && !namesSeries(name) && !nameIs(name, labelKeys) && zoneRank(name) < 0
}

// timeKey returns the name of the likeliest time among values, or "".
func timeKey(values []inherited) (key string) {
	for _, v := range values {
		if v.isTime() && (key == "" || timeNameOf(v.name).rank < timeNameOf(key).rank) {
			key = v.name
		}
	}
	return key
}

// leadsToRecords reports whether the records are expected inside the value at path.
func (d *document) leadsToRecords(path []string) bool {
	return len(path) < len(d.pattern) && matches(d.pattern[:len(path)], path)
}

// isOwnRow reports whether the measurements of an envelope are kept apart from the records inside it.
func (d *document) isOwnRow(f *frame) bool {
	return d.nesting.OuterTime != "" && len(f.path) == d.envelopeDepth()
}

// envelopeDepth returns the length of the path of the innermost envelopes.
func (d *document) envelopeDepth() int {
	for i := len(d.pattern) - 2; i >= 0; i-- {
		if d.pattern[i] == "[]" {
			return i + 1
		}
	}
	return 0
}

// setInherited copies the values of an enclosing object to a record.
func (d *document) setInherited(r *record, f *frame, withMeasurements bool) {
	for _, v := range f.above {
		switch {
		case d.isOwnRow(f) && v.name == d.nesting.OuterTime:
			r.cells = d.keys.set(r.cells, d.nesting.InnerTime, v.value)
		case withMeasurements || !v.isMeasurement() || slices.Contains(d.nesting.Shared, v.name):
			r.cells = d.keys.set(r.cells, v.name, v.value)
		}
	}
	f.used = len(f.above)
}

// account fills r for a list element or top-level value that has just ended outside the records. It reports whether
// there is such a record.
func (d *document) account(r *record, f *frame) bool {
	childless := f.records == d.n
	switch {
	case !d.leadsToRecords(f.path):
		if !d.nesting.ReportOthers || !childless || !f.timed && timeKey(f.above) == "" {
			return false
		}
		r.err = fmt.Errorf("an element of %s is outside the records %s: import its list with --records, where * matches any key",
			shown(pathText(f.path)), shown(pathText(d.pattern)))
	case !childless && !d.isOwnRow(f):
		d.noteUnused(f)
		return false
	case !d.raw && (!childless || timeKey(f.above) != ""):
		for i := range d.stack {
			d.setInherited(r, &d.stack[i], true)
		}
		d.setInherited(r, f, true)
		r.envelope = !childless
	case f.emptyList && !slices.ContainsFunc(f.above, inherited.isMeasurement):
		r.valueless = true
	default:
		r.err = fmt.Errorf("no records at %s", shown(pathText(d.pattern)))
	}
	return true
}

// noteUnused remembers the measurements that follow the last record of an envelope. Those at the top of a single document
// are totals and paging fields.
func (d *document) noteUnused(f *frame) {
	if d.raw || !d.keys.grow || len(f.path) == 0 && !d.oneOfMany {
		return
	}
	for _, v := range f.above[f.used:] {
		if k := d.keys; len(k.unused) < wordsMax && !slices.Contains(k.unused, v.name) && v.isMeasurement() {
			k.unused = append(k.unused, v.name)
		}
	}
}

// detectNesting looks for repeated envelopes that have a time and measurements of their own.
func (f *File) detectNesting(head []byte) {
	n := &f.Format.Nesting
	n.ReportOthers = true
	if f.Format.Kind == KindNDJSON {
		head = validLines(head)
	}
	outer, inner := surveyEnvelopes(head, &f.Format)
	outerTime, innerTime := timeKey(outer), timeKey(inner)
	chosen := f.opt.Time != "" && f.opt.Time != innerTime
	if outerTime == "" || innerTime == "" || chosen {
		return
	}
	n.OuterTime, n.InnerTime = outerTime, innerTime
	for _, v := range outer {
		hasRole := slices.ContainsFunc(f.opt.Map, func(m string) bool { return strings.HasPrefix(m, v.name+"=@") })
		if hasRole || f.opt.Device == v.name || strings.Contains(f.opt.Device, braced(v.name)) {
			n.Shared = append(n.Shared, v.name)
		}
	}
}

// surveyEnvelopes returns the values of the first repeated envelope with measurements, and those of the first record.
func surveyEnvelopes(head []byte, f *Format) (outer, inner []inherited) {
	d := newDocument(bytes.NewReader(withoutNaN(head)), newKeys(nil, true), f.Records)
	seen := 0
	d.onClose = func(closed *frame) {
		if len(closed.path) != d.envelopeDepth() || !d.leadsToRecords(closed.path) {
			return
		}
		seen++
		if outer == nil && slices.ContainsFunc(closed.above, inherited.isMeasurement) {
			outer = closed.above
		}
	}
	var r record
	for (outer == nil || inner == nil || seen < 2) && d.next(&r) == nil {
		if inner == nil && bytes.HasPrefix(r.raw, []byte{'{'}) {
			k := newKeys(nil, true)
			for i, cell := range k.flatten(nil, r.raw, "") {
				inner = append(inner, inherited{k.names[i], cell})
			}
		}
	}
	if seen < 2 {
		return nil, nil
	}
	return outer, inner
}

// recordsOfLines finds the records of NDJSON in its first line, or in the following ones if that line has no time.
func recordsOfLines(first, head []byte) (string, error) {
	records, err := recordsOf(first)
	if records != "" || err != nil {
		return records, err
	}
	k := newKeys(nil, true)
	for _, cell := range k.flatten(nil, first, "") {
		if epochLike(string(cell)) || lookOf(string(cell)) == lookTime {
			return "", nil
		}
	}
	return recordsOf(validLines(head))
}

// validLines omits the lines of NDJSON that would end a survey early.
func validLines(head []byte) (valid []byte) {
	for line := range bytes.Lines(head) {
		if line = withoutNaN(line); json.Valid(line) {
			valid = append(valid, line...)
		}
	}
	return valid
}
