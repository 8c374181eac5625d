package rules

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

// Cause is the reading that satisfies a condition.
type Cause struct {
	Sensor    string
	Value     float64 // NaN for a text
	Threshold float64 // NaN unless the reading is compared with a number

	text    string // the reading if Value is NaN; otherwise empty, or the time until a trend reaches Threshold
	op      string // that compares it with Threshold
	boolean bool   // Threshold was written as true or false
	term    string // the expression that has Value, if that is not the sensor's
	silence bool   // Value and Threshold are seconds since the device was last seen
	test    int64  // the position of the comparison in the condition, for a rule of CurrentVersion
}

// termBytesMax keeps the detail of an alert short.
const termBytesMax = 120

// cause describes inputs for which the condition holds.
func (r *Rule) cause(in *inputs) Cause {
	t := r.condition.Holds(in.values)
	if t == nil { // the trend satisfies it
		t = r.condition.Tests[0]
		left := duration.Approximate(time.Duration(r.remaining(in)) * time.Microsecond)
		return Cause{Sensor: in.sources[0].name, Value: in.values[0].Number, Threshold: t.Number, op: t.Op, text: left}
	}
	v, kind := &in.values[t.Sensor], r.inputs[t.Sensor].Kind
	c := Cause{Sensor: r.sensors[t.Sensor], Value: v.Number, Threshold: math.NaN(), boolean: t.Boolean, silence: kind == filter.InputSilence}
	if kind == filter.InputChange || kind == filter.InputAge || kind == filter.InputFilter {
		c.Sensor, c.term = cmp.Or(r.inputs[t.Sensor].Key, filterSensor), c.Sensor
	}
	if r.Version != 0 {
		c.test = int64(slices.Index(r.condition.Tests, t))
	}
	if source := in.sources[t.Sensor]; source != nil {
		c.Sensor = source.name
	}
	if t.Left != nil && !t.ComparesTexts(in.values) {
		c.Value, c.Threshold, c.op = t.Left.Value(in.values), t.Right.Value(in.values), t.Op
		if !t.Left.IsInput() {
			c.term = t.Left.Text
		}
	} else {
		if t.Numeric && t.Left == nil {
			c.Threshold, c.op = t.Number, t.Op
		}
		if v.IsText && !t.Orders() {
			c.Value, c.text = math.NaN(), v.Text
		}
	}
	r.nameSeries(&c, in)
	if len(c.term) > termBytesMax {
		c.term = "the expression"
	}
	return c
}

// undecided reports whether the comparison behind a cause has lost its result, for example with its threshold.
func (r *Rule) undecided(c *Cause, in *inputs) bool {
	if r.polled || c.test < 0 || c.test >= int64(len(r.condition.Tests)) {
		return false
	}
	t := r.condition.Tests[c.test]
	return t.Left != nil && !t.ComparesTexts(in.values) && (math.IsNaN(t.Left.Value(in.values)) || math.IsNaN(t.Right.Value(in.values)))
}

// filterSensor is the sensor of an alert whose cause is a comparison of the device's ID, groups or attributes.
const filterSensor = "device"

// Detail describes the reading in words.
func (c *Cause) Detail() string {
	subject := cmp.Or(c.term, c.Sensor)
	switch {
	case c.silence:
		return "last seen " + duration.Approximate(time.Duration(min(c.Value, 1e9))*time.Second) + " ago"
	case math.IsNaN(c.Value):
		return subject + ` is "` + c.text + `"` // not %q: its escapes depend on the Go version, and replicas must agree
	case c.text != "":
		return fmt.Sprintf("%s is %s, expected %s %s in %s", subject, formatNumber(c.Value), c.op, formatNumber(c.Threshold), c.text)
	case c.boolean && (c.Value == 0 || c.Value == 1):
		return fmt.Sprintf("%s is %t", subject, c.Value == 1)
	case c.op != "" && c.op != "=":
		return fmt.Sprintf("%s is %s (%s %s)", subject, formatNumber(c.Value), c.op, formatNumber(c.Threshold))
	default:
		return subject + " is " + formatNumber(c.Value)
	}
}

// formatNumber uses an exponent only where JSON does.
func formatNumber(x float64) string {
	if size := math.Abs(x); size != 0 && (size < 1e-6 || size >= 1e21) {
		return strconv.FormatFloat(x, 'g', -1, 64)
	}
	return strconv.FormatFloat(x, 'f', -1, 64)
}
