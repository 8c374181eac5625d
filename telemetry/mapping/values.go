package mapping

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/telemetry"
)

var errMany = fmt.Errorf("more than %d values: list the ones to keep under values", telemetry.SensorsMax)

// flatten adds every number, switch and text below v. keys lead to it.
func (c *context) flatten(name string, keys []string, v gjson.Result, depth int) (err error) {
	switch {
	case c.rule.spoken(keys):
		return nil
	case depth > nestingMax:
		c.leftOut(strings.Join(keys, "."), "nested too deeply")
		return nil
	case v.IsArray():
		return c.list(name, name, keys, v, depth)
	case v.IsObject():
		name = c.rule.qualified(name, v)
		v.ForEach(func(k, value gjson.Result) bool {
			err = c.member(name, k.Str, append(keys, k.Str), value, depth+1)
			return err == nil
		})
		return err
	}
	if why := c.plain(name, keys, v); why != "" {
		c.leftOut(strings.Join(keys, "."), why)
	} else if len(c.readings)-c.texts > telemetry.SensorsMax {
		return errMany
	}
	return nil
}

// describe makes attributes of every value below v.
func (c *context) describe(name string, v gjson.Result, depth int) {
	if v.Type == gjson.Null {
		return
	}
	if !v.IsObject() || depth == nestingMax {
		c.attributes = append(c.attributes, telemetry.Attribute{Key: name, Value: spelling(v)})
		return
	}
	v.ForEach(func(k, value gjson.Result) bool {
		c.describe(join(name, k.Str), value, depth+1)
		return true
	})
}

// plain adds a value as it is, or says why it is no reading.
func (c *context) plain(name string, keys []string, v gjson.Result) string {
	if c.rule.noValue.contain(v) {
		c.noteAbsent(name)
		return missingValue(spelling(v))
	}
	switch v.Type {
	case gjson.Null:
		c.noteAbsent(name)
		return "null"
	case gjson.String:
		if read, _ := telemetry.TextValue(name, v.Str); read.Kind == telemetry.KindText {
			return c.foundText(name, keys, v.Str)
		}
		return c.written(name, v.Str)
	case gjson.Number:
		if len(keys) > 0 && telemetry.IsTimeName(keys[len(keys)-1]) {
			if _, known, _ := telemetry.TimeOf([]byte(v.Raw), nil, 0); known {
				return "looks like a time: list it under time or values"
			}
		}
	}
	c.add(reading{name: name, json: v.Raw})
	return ""
}

// written adds the state or reading in a text, with its unit if it has one.
func (c *context) written(name, text string) string {
	v, unit := telemetry.TextValue(name, text)
	switch v.Kind {
	case telemetry.KindNull:
		c.noteAbsent(name)
		return missingValue(text)
	case telemetry.KindText:
		c.state(name, text)
		return ""
	}
	r := reading{name: name, v: v}
	if c.rule.kind != kindNumber {
		r.text = text
	}
	c.add(r)
	if unit != "" {
		c.attributes = append(c.attributes, unitOf(name, unit))
	}
	return ""
}

func (c *context) add(r reading) {
	r.scope = c.scope
	c.readings = append(c.readings, r)
}

func isReading(v telemetry.Value) bool {
	return v.Kind != telemetry.KindNull && v.Kind != telemetry.KindText
}

func missingValue(text string) string { return shown(text) + " indicates a missing value" }

func join(name, key string) string {
	if name == "" {
		return key
	}
	return name + "." + key
}

func unitOf(sensor, unit string) telemetry.Attribute {
	return telemetry.Attribute{Key: sensor + ".unit", Value: unit}
}

// spoken reports whether a value is left out, or the rule names it under another key.
func (r *rule) spoken(keys []string) bool {
	for _, l := range r.leaveOut {
		if matches(l, keys) {
			return true
		}
	}
	for i := range r.values {
		if among(r.values[i].from, keys) || among(r.values[i].quality, keys) {
			return true
		}
	}
	return among(r.time, keys) || among(r.quality, keys)
}

// inTemplate reports whether a field is part of a device ID, sensor name or attribute.
func (r *rule) inTemplate(keys []string) bool { return among(r.templated, keys) }

func among(paths []path, keys []string) bool {
	for i := range paths {
		if !paths[i].whole && len(keys) > 0 && matches(paths[i].steps, keys) {
			return true
		}
	}
	return false
}

func matches(pattern, keys []string) bool {
	if len(pattern) != len(keys) {
		return false
	}
	for i, p := range pattern {
		if p != "*" && p != keys[i] {
			return false
		}
	}
	return true
}

// value adds a reading that the rule names. What is not there is no mistake: many devices send only what
// has changed.
func (c *context) value(want *value) {
	name, missing := want.name.in(c)
	found := want.in(c)
	if missing == "" && found.Type == gjson.Null && slices.ContainsFunc(want.from, func(p path) bool { return p.in(c).Exists() }) {
		c.noteAbsent(name)
	} else if missing == "" && found.Type == gjson.Null && slices.ContainsFunc(want.from, func(p path) bool { return p.hasEnded(c) }) {
		c.noteExtent(name, telemetry.HintEnd, 0)
	}
	if missing != "" || found.Type == gjson.Null {
		return
	}
	if want.noValue.contain(found) || c.rule.noValue.contain(found) {
		c.noteAbsent(name)
		c.leftOut(name, missingValue(spelling(found)))
		return
	}
	before, outer := len(c.readings), c.status
	c.status = c.statusAt(want.quality)
	why := c.named(name, want, found)
	c.status = outer
	switch {
	case why != "":
		c.leftOut(name, why)
		if c.odd == "" {
			c.odd = name + ": " + why
		}
	case want.unit != "" && len(c.readings) > before:
		c.attributes = append(c.attributes, unitOf(name, want.unit))
	}
}

func (c *context) named(name string, want *value, found gjson.Result) string {
	if want.words != nil {
		if v, ok := want.words[strings.ToLower(strings.TrimSpace(spelling(found)))]; ok {
			return c.scaled(name, want.scale, v)
		}
	}
	switch {
	case found.IsObject() || found.IsArray():
		return "not a single value: extend the path, or use all"
	case found.Type == gjson.String && want.words != nil:
		if v, _ := telemetry.TextValue("", found.Str); v.Kind == telemetry.KindText {
			return shown(found.Str) + " is not listed under words"
		}
	case found.Type != gjson.String && want.scale == nil:
		c.add(reading{name: name, json: found.Raw})
		return ""
	}
	v, _ := telemetry.TextValue(name, spelling(found))
	if want.scale == nil && (want.unit == "" || v.Kind != telemetry.KindText) {
		return c.written(name, found.Str)
	}
	if v.Kind == telemetry.KindText { // a scale or unit asks for a number, even under a name such as fan_mode
		v, _ = telemetry.NumberIn(strings.TrimSpace(spelling(found)))
	}
	if !isReading(v) {
		return shown(spelling(found)) + " is not a number"
	}
	return c.scaled(name, want.scale, v)
}

// scaled adds v, changed as the rule says.
func (c *context) scaled(name string, by *linear, v telemetry.Value) string {
	if by == nil {
		c.add(reading{name: name, v: v})
		return ""
	}
	// 15 digits are those that a float64 keeps: 3 * 0.1 is 0.3, not 0.30000000000000004.
	text := strconv.FormatFloat(v.Float64()*by.by+by.plus, 'g', 15, 64)
	if strings.ContainsAny(text, "NI") {
		return "number is out of range"
	}
	c.add(reading{name: name, json: text})
	return ""
}
