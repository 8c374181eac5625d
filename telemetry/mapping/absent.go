package mapping

import (
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/telemetry"
)

// noteAbsent records that the payload names a sensor without a value, which ends the previous one.
func (c *context) noteAbsent(name string) {
	if name != "" && !c.numbersOnly && len(c.absent) < absentMax {
		c.absent = append(c.absent, reading{scope: c.scope, name: name})
	}
}

// absentMax bounds the search of writeAbsent.
const absentMax = 64

// writeAbsent adds null to the last message for the sensors that have no value in it.
func (c *context) writeAbsent() {
	for i := range c.absent {
		name := c.absent[i].name
		hasValue := c.last.names[name] || slices.ContainsFunc(c.readings, func(r reading) bool { return r.name == name })
		if !hasValue && c.absent[i].time == c.last.time {
			c.out.Raw(name, []byte("null"))
		}
	}
}

// noteExtent records which values below a name still exist.
func (c *context) noteExtent(name string, hint telemetry.Status, length int) {
	if name != "" && len(name) <= telemetry.NameBytesMax && len(c.pending) < absentMax && !strings.ContainsFunc(name, unicode.IsControl) {
		c.pending = append(c.pending, telemetry.Extent{Name: name, Hint: hint, Length: length})
	}
}

// writeExtents gives the extents to the last message, unless that has only a part of the values or another time.
func (c *context) writeExtents() {
	if c.last.time != c.time || len(c.readings) >= telemetry.SensorsMax {
		return
	}
	for _, x := range c.pending {
		c.extents = append(c.extents, telemetry.MappedExtent{Extent: x, Message: c.out.Count() - 1})
	}
}

// hasEnded reports whether a path leads through null, or past the end of a list.
func (p *path) hasEnded(c *context) bool {
	v := c.object
	if p.whole {
		v = c.payload
	}
	for _, step := range p.steps {
		next := member(v, step)
		if !next.Exists() {
			_, notPosition := strconv.Atoi(step)
			return v.Exists() && v.Type == gjson.Null || v.IsArray() && notPosition == nil
		}
		v = next
	}
	return false
}

// endAll reads an empty payload, which ends the sensors that the rule or the topic names.
func (c *context) endAll(device string) {
	c.scope = scope{time: telemetry.NoTime}
	names := []text{c.rule.sensor}
	for i := range c.rule.values {
		names = append(names, c.rule.values[i].name)
	}
	for _, t := range names {
		if name, missing := t.in(c); missing == "" {
			c.noteExtent(name, telemetry.HintEnd, 0)
		}
	}
	if device != "" && len(c.pending) > 0 {
		c.device = device
		c.begin(telemetry.NoTime)
		c.writeExtents()
	}
}

// endsValues reports whether an empty payload on a topic of the rule names the sensors that it ends.
func (r *rule) endsValues(topic string) bool {
	return !r.ignore && decoders[r.kind] == nil && (r.sensor != nil || len(r.values) > 0) && telemetry.ParseTopic(topic).Custom()
}
