package rules

import (
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/duration"
)

// phase is how far a rule has come for one device. The numbers are in snapshots.
//
//	idle <-> pending -> firing <-> clearing -> idle
type phase byte

const (
	idle     phase = iota
	pending        // the condition holds, and Spec.For has not passed
	firing         // the anomaly is open
	clearing       // the condition has ended, and Spec.ClearAfter has not passed
)

// Cause is the reading that satisfies a condition.
type Cause struct {
	Sensor    string
	Value     float64 // NaN for a text
	Threshold float64 // NaN unless the reading is compared with a number

	text    string // the reading if Value is NaN; otherwise empty, or the time until a trend reaches Threshold
	op      string // that compares it with Threshold
	boolean bool   // Threshold was written as true or false
}

// progress is the state of one rule for one device.
type progress struct {
	phase phase
	since int64 // device time at which pending or clearing began
	cause Cause // when pending began, then when the anomaly opened
}

// transitions receives what a step decides. Times are those of the device.
type transitions interface {
	// open returns false if the anomaly cannot open now. The rule then stays pending.
	open(time int64, cause Cause) bool
	close(time int64)
}

// delay is how long a pending or clearing phase lasts.
func (r *Rule) delay(p *progress) time.Duration {
	if p.phase == pending {
		return r.For
	}
	return r.ClearAfter
}

// due is the device time at which a pending or clearing phase ends.
func (r *Rule) due(p *progress) int64 { return p.since + r.delay(p).Microseconds() }

// elapsed reports whether a pending or clearing phase has lasted long enough at a device time.
func (r *Rule) elapsed(p *progress, now int64) bool {
	return (p.phase == pending || p.phase == clearing) && (now >= r.due(p) || r.delay(p) == 0)
}

// step evaluates the rule after a message with the device time now.
// A value holds until the next one replaces it, so a phase that was due before now ends whatever the new values are.
func (r *Rule) step(p *progress, in inputs, now int64, out transitions) {
	holds := r.holds(in)
	ended := !holds && r.ended(in)
	start := now // the sensors of a device may report out of order with each other
	for i := range in.values {
		if v := &in.values[i]; v.HasNumber || v.IsText {
			start = max(start, v.Time)
		}
	}
	if p.phase == clearing && !ended {
		if now > r.due(p) {
			r.advance(p, in, out)
		} else {
			p.phase = firing
		}
	}
	if p.phase == idle && holds {
		*p = progress{pending, start, r.cause(in)}
	}
	if p.phase == pending && (holds && r.elapsed(p, now) || now > r.due(p)) {
		r.advance(p, in, out)
	}
	if p.phase == pending && !holds {
		p.phase = idle
	}
	if p.phase == firing && ended {
		p.phase, p.since = clearing, start
	}
	if p.phase == clearing && r.elapsed(p, now) {
		r.advance(p, in, out)
	}
}

// advance ends a pending or clearing phase whose time has passed.
func (r *Rule) advance(p *progress, in inputs, out transitions) {
	if p.phase == clearing {
		out.close(r.due(p))
		p.phase = idle
		return
	}
	cause := p.cause
	if r.holds(in) {
		cause = r.cause(in)
	}
	if out.open(r.due(p), cause) {
		p.phase, p.cause = firing, cause
	}
}

// cause describes inputs for which the condition holds.
func (r *Rule) cause(in inputs) Cause {
	t := r.condition.Holds(in.values)
	if t == nil { // the trend satisfies it
		t = r.condition.Tests[0]
		left := duration.Approximate(time.Duration(r.remaining(in)) * time.Microsecond)
		return Cause{Sensor: r.TrendSensor(), Value: in.values[0].Number, Threshold: t.Number, op: t.Op, text: left}
	}
	v := &in.values[t.Sensor]
	c := Cause{Sensor: r.sensors[t.Sensor], Value: v.Number, Threshold: math.NaN(), boolean: t.Boolean}
	if t.Numeric {
		c.Threshold, c.op = t.Number, t.Op
	}
	if v.IsText && !t.Orders() {
		c.Value, c.text = math.NaN(), v.Text
	}
	return c
}

// Detail describes the reading in words.
func (c *Cause) Detail() string {
	switch {
	case math.IsNaN(c.Value):
		return c.Sensor + ` is "` + c.text + `"` // not %q: what it escapes depends on the Go version, and replicas must agree
	case c.text != "":
		return fmt.Sprintf("%s is %s, expected %s %s in %s", c.Sensor, formatNumber(c.Value), c.op, formatNumber(c.Threshold), c.text)
	case c.boolean && (c.Value == 0 || c.Value == 1):
		return fmt.Sprintf("%s is %t", c.Sensor, c.Value == 1)
	case c.op != "" && c.op != "=":
		return fmt.Sprintf("%s is %s (%s %s)", c.Sensor, formatNumber(c.Value), c.op, formatNumber(c.Threshold))
	default:
		return c.Sensor + " is " + formatNumber(c.Value)
	}
}

// formatNumber uses an exponent only where JSON does.
func formatNumber(x float64) string {
	if size := math.Abs(x); size != 0 && (size < 1e-6 || size >= 1e21) {
		return strconv.FormatFloat(x, 'g', -1, 64)
	}
	return strconv.FormatFloat(x, 'f', -1, 64)
}
