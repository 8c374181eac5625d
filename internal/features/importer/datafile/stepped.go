package datafile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/internal/lib/moment"
	"github.com/sluice-iot/sluice/telemetry"
)

// Stepped names the keys of JSON records that have a start, a step and lists of consecutive values.
type Stepped struct {
	Start string `yaml:"start" json:"start"`
	Step  string `yaml:"step" json:"step"`
}

var (
	startNames = strings.Fields("start starttime startdate starttimestamp startts startms begin begintime begtime from t0")
	// stepUnits gives the unit of a numeric step by the end of its name. 0 is no unit.
	stepUnits = map[string]time.Duration{
		"": 0, "time": 0, "ms": time.Millisecond, "millis": time.Millisecond,
		"s": time.Second, "sec": time.Second, "seconds": time.Second, "min": time.Minute, "minutes": time.Minute,
	}
)

// stepUnit returns false if a name is not that of a step.
func stepUnit(name string) (time.Duration, bool) {
	for _, stem := range []string{"step", "timestep", "interval", "period", "resolution", "dt"} {
		if suffix, ok := strings.CutPrefix(plainName(name), stem); ok {
			unit, known := stepUnits[suffix]
			return unit, known
		}
	}
	return 0, false
}

// steppedOf returns the zero value for a record of another form. Beside a plain timestamp, a list must be named as values,
// because it could also hold the phases of a device that reports its interval.
func steppedOf(raw []byte) (s Stepped) {
	if !bytes.HasPrefix(raw, []byte{'{'}) {
		return s
	}
	var hasList, hasValues bool
	each(raw, func(key, value []byte) {
		name := unquote(key)
		_, isStep := stepUnit(name)
		switch {
		case isValueList(value):
			hasList = true
			hasValues = hasValues || nameIs(name, []string{"values", "samples"})
		case isStep:
			s.Step = name
		case isTimeLabel(string(scalar(value))) && (nameIs(name, startNames) || s.Start == "" && nameIs(name, timeNames)):
			s.Start = name
		}
	})
	if s.Start == "" || s.Step == "" || !hasList || !hasValues && !nameIs(s.Start, startNames) {
		return Stepped{}
	}
	return s
}

// isValueList reports whether a value is a list that begins with a number or null, possibly in a list of its own.
func isValueList(value []byte) bool {
	first := bytes.TrimLeft(value, "[ \t\r\n")
	return value[0] == '[' && strings.IndexByte("-0123456789n", first[0]) >= 0
}

// steppedRecord yields a record for each position of its lists.
type steppedRecord struct {
	names    Stepped
	start    string
	step     time.Duration
	others   []inherited
	lists    []steppedList
	length   int
	position int
}

type steppedList struct {
	key    []byte
	values [][]byte
}

// split returns nil for a record that has no lists.
func (s Stepped) split(raw []byte) (*steppedRecord, error) {
	if s.Start == "" || raw[0] != '{' {
		return nil, nil
	}
	r := &steppedRecord{names: s}
	var step string
	each(raw, func(key, value []byte) {
		switch name := unquote(key); {
		case name == s.Start:
			r.start = string(scalar(value))
		case name == s.Step:
			step = string(scalar(value))
		case isValueList(value):
			list := steppedList{key: key}
			each(value, func(_, element []byte) { list.values = append(list.values, element) })
			r.lists = append(r.lists, list)
			r.length = max(r.length, len(list.values))
		case !nameIs(name, endNames):
			r.others = append(r.others, inherited{name, value})
		}
	})
	switch {
	case r.length == 0:
		return nil, nil
	case slices.ContainsFunc(r.lists, func(l steppedList) bool { return len(l.values) != r.length }):
		return nil, fmt.Errorf("the lists that begin at %s differ in length", shown(r.start))
	case r.length == 1: // needs no step
		return r, nil
	}
	if r.step = r.parseStep(step); r.step <= 0 || r.timeAt(1) == "" {
		return nil, fmt.Errorf("%s %q and %s %q are ambiguous: use a Unix or RFC 3339 time, and a step with a unit, such as \"900s\"",
			shown(s.Start), clip([]byte(r.start)), shown(s.Step), clip([]byte(step)))
	}
	return r, nil
}

// parseStep returns 0 unless the unit is known. Beside Unix seconds, a bare number is seconds.
func (r *steppedRecord) parseStep(text string) time.Duration {
	n, err := strconv.ParseFloat(text, 64)
	if err != nil {
		if clock, iso := strings.CutPrefix(text, "PT"); iso {
			text = strings.ToLower(clock)
		}
		step, _ := duration.Parse(strings.Replace(text, "min", "m", 1)) // 0 after an error
		return step
	}
	unit, _ := stepUnit(r.names.Step)
	if unit == 0 && digits([]byte(r.start)) == len("1769180400") {
		unit = time.Second
	}
	return time.Duration(n * float64(unit))
}

// timeAt returns the time of a position, or "" if the start cannot be read. A start without a zone gives local times.
func (r *steppedRecord) timeAt(position int) string {
	elapsed := time.Duration(position) * r.step
	if epochLike(r.start) {
		us, _, _ := telemetry.TimeOf([]byte(r.start), nil, 0)
		return time.UnixMicro(us).Add(elapsed).UTC().Format(time.RFC3339Nano)
	}
	m, ok := moment.Parse([]byte(r.start), "")
	if !ok || !m.Dated || m.Zone != "" {
		return ""
	}
	at := time.UnixMicro(m.Wall()).Add(elapsed - time.Duration(m.Offset)*time.Second).UTC().Format(time.RFC3339Nano)
	if m.Zoned {
		return at
	}
	return strings.TrimSuffix(at, "Z")
}

// next returns the object for the next position, or nil. Measurements outside the lists belong to the start.
func (r *steppedRecord) next() json.RawMessage {
	if r == nil || r.position == r.length {
		return nil
	}
	out := fmt.Appendf(nil, "{%s:%q", quote(r.names.Start), r.timeAt(r.position))
	for _, v := range r.others {
		if r.position == 0 || !v.isMeasurement() || isDigits(v.value) { // an integer may name the device
			out = fmt.Appendf(out, ",%s:%s", quote(v.name), v.value)
		}
	}
	for _, list := range r.lists {
		out = fmt.Appendf(out, ",%s:%s", list.key, list.values[r.position])
	}
	r.position++
	return append(out, '}')
}
