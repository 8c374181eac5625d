package mapping

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/telemetry"
)

const (
	nestingMax = 16 // of objects and arrays in which readings are looked for
	shownMax   = 40 // bytes of a value in a reason
)

// context is one payload while it is read.
type context struct {
	rule     *rule
	received int64
	parts    []string // client, user, the named parts of the topic, and those of each
	payload  gjson.Result
	object   gjson.Result // that the message at hand is made of

	// The message at hand.
	device     string
	time       int64
	readings   []reading
	attributes []telemetry.Attribute
	odd        string // why the first value that the rule names gives no reading
	odds       int    // messages that have such a value beside readings

	out   *telemetry.Builder
	begun bool // the last message of out goes on with what has the same device and time
	last  struct {
		device string
		time   int64
		names  map[string]bool
	}
	unread []telemetry.Unread // objects that are no messages
	bytes  int                // of them
	keys   []string           // lead to the object of each, from the payload on

	whole map[*path]gjson.Result // values of paths that begin at the whole payload: it may have many objects

	// explain hears what is left out and why; nil: nobody asks.
	explain func(path, why string)
}

// reading is a value as JSON, or as the rule has changed it.
type reading struct {
	name string
	json string
	v    telemetry.Value
}

// document is the payload as JSON, or why it is none.
func (r *rule) document(payload []byte) (gjson.Result, error) {
	switch r.kind {
	case kindText:
		return gjson.Result{Type: gjson.String, Str: string(payload)}, nil
	case kindNumber:
		text := string(bytes.TrimSpace(payload))
		switch v, _ := telemetry.TextValue("", text); v.Kind {
		case telemetry.KindText:
			return gjson.Result{}, fmt.Errorf("payload %s is not a number", shown(text))
		case telemetry.KindNull:
			return gjson.Result{}, nil
		default:
			return gjson.Result{Type: gjson.String, Str: text}, nil
		}
	}
	text, err := telemetry.CheckJSON(payload)
	if err != nil {
		return gjson.Result{}, err
	}
	return gjson.ParseBytes(text), nil
}

// read writes the messages of a payload. An error is about the whole of it.
func (c *context) read() error {
	r := c.rule
	if r.each == nil {
		c.every(c.payload)
	} else {
		c.walk(c.payload, r.each)
	}
	if len(c.unread) > 0 && c.out.Count() == 0 {
		return errors.New(c.unread[0].Reason)
	}
	return nil
}

// full reports whether there is more than the log takes at once.
func (c *context) full() bool {
	return c.out.Count()+len(c.unread) > telemetry.MessagesMax || c.out.Len()+c.bytes > telemetry.PayloadBytesMax/2
}

// walk finds the objects that become messages.
func (c *context) walk(v gjson.Result, steps []step) {
	if len(steps) == 0 {
		c.every(v)
		return
	}
	s := steps[0]
	depth := len(c.keys)
	defer func() { c.keys = c.keys[:depth] }()
	if !s.any {
		c.keys = append(c.keys, s.key)
		c.walk(member(v, s.key), steps[1:])
		return
	}
	if !v.IsObject() && !v.IsArray() {
		return
	}
	i := 0
	v.ForEach(func(k, value gjson.Result) bool {
		name := k.Str
		if v.IsArray() {
			name = strconv.Itoa(i)
		}
		if s.as >= 0 {
			c.parts = append(c.parts[:s.as], name)
		}
		c.keys = append(c.keys[:depth], name)
		c.walk(value, steps[1:])
		i++
		return !c.full()
	})
}

// every makes a message of an object, or of each element of an array.
func (c *context) every(v gjson.Result) {
	if v.Type == gjson.Null {
		return
	}
	if !v.IsArray() {
		c.message(v)
		return
	}
	v.ForEach(func(_, element gjson.Result) bool {
		c.message(element)
		return !c.full()
	})
}

// message makes one message, which may go on with the one before.
func (c *context) message(v gjson.Result) {
	c.object, c.device, c.readings, c.attributes, c.odd = v, "", c.readings[:0], c.attributes[:0], ""
	err := c.head()
	if err == nil {
		err = c.body()
	}
	if err == nil && c.odd != "" {
		if len(c.readings) == 0 {
			err = errors.New(c.odd) // nothing is lost by keeping it in quarantine
		} else {
			c.odds++
		}
	}
	switch {
	case err != nil:
		u := telemetry.Unread{Device: c.device, Payload: c.alone(v), Reason: err.Error()}
		c.unread = append(c.unread, u)
		c.bytes += len(u.Payload)
	case len(c.readings)+len(c.attributes) > 0:
		c.write()
	}
}

// alone is an object as the payload that has no other: the same rule finds it there.
func (c *context) alone(v gjson.Result) []byte {
	var b []byte
	for _, key := range c.keys {
		b = append(gjson.AppendJSONString(append(b, '{'), key), ':')
	}
	return append(append(b, v.Raw...), strings.Repeat("}", len(c.keys))...)
}

// head finds device and time.
func (c *context) head() error {
	r := c.rule
	name := textOf(r.device, c)
	if name == "" {
		return errors.New("the device is missing")
	}
	id := telemetry.DeviceIDOf(name)
	if !telemetry.ValidDeviceID(id) {
		return fmt.Errorf("device id %s is too long", shown(name))
	}
	c.device = id
	c.time = telemetry.NoTime
	if v := firstOf(r.time, c); v.Type != gjson.Null {
		t, known, ok := telemetry.TimeOf([]byte(v.Raw), r.zone, c.received)
		if !ok {
			return fmt.Errorf("%s is not a valid time", shown(spelling(v)))
		}
		if known {
			c.time = t
		} else {
			c.leftOut("time", shown(spelling(v))+" comes from an unset clock: using the time of receipt")
		}
	}
	return nil
}

// body gathers readings and attributes.
func (c *context) body() error {
	r := c.rule
	for i := range r.values {
		c.value(&r.values[i])
	}
	for i := range r.attributes {
		a := &r.attributes[i]
		name, missing := a.name.in(c)
		if text := textOf(a.from, c); text != "" && missing == "" {
			c.attributes = append(c.attributes, telemetry.Attribute{Key: name, Value: text})
		}
	}
	if r.allAttributes != nil {
		c.describe("", firstOf(r.allAttributes, c), 0)
	}
	if r.all == nil {
		return nil
	}
	prefix := ""
	if r.sensor != nil {
		var missing string
		if prefix, missing = r.sensor.in(c); missing != "" {
			return fmt.Errorf("%s is missing, but is needed for the sensor name", missing)
		}
	}
	for i := range r.all {
		v := r.all[i].in(c)
		if v.Type == gjson.Null {
			continue
		}
		if prefix == "" && !v.IsObject() && !v.IsArray() {
			return errors.New("payload is a single value without a sensor name: add sensor: to the rule")
		}
		var keys []string
		if !r.all[i].whole {
			keys = append(keys, r.all[i].steps...)
		}
		return c.flatten(prefix, keys, v, 0)
	}
	return nil
}

var errMany = fmt.Errorf("more than %d values: list the ones to keep under values", telemetry.SensorsMax)

// flatten adds every number and switch below v. keys lead to it.
func (c *context) flatten(name string, keys []string, v gjson.Result, depth int) (err error) {
	switch {
	case c.rule.spoken(keys):
		return nil
	case depth > nestingMax:
		c.leftOut(strings.Join(keys, "."), "nested too deeply")
		return nil
	case v.IsObject() || v.IsArray():
		i := 0
		v.ForEach(func(k, value gjson.Result) bool {
			key := k.Str
			if v.IsArray() {
				key = strconv.Itoa(i)
				i++
			}
			under := key
			if name != "" {
				under = name + "." + key
			}
			err = c.flatten(under, append(keys, key), value, depth+1)
			return err == nil
		})
		return err
	}
	if why := c.plain(name, keys, v); why != "" {
		c.leftOut(strings.Join(keys, "."), why)
	} else if len(c.readings) > telemetry.SensorsMax {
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
		under := k.Str
		if name != "" {
			under = name + "." + under
		}
		c.describe(under, value, depth+1)
		return true
	})
}

// plain adds a value as it is, or says why it is no reading.
func (c *context) plain(name string, keys []string, v gjson.Result) string {
	switch v.Type {
	case gjson.Null:
		return "null"
	case gjson.String:
		return c.written(name, v.Str)
	case gjson.Number:
		if len(keys) > 0 && telemetry.IsTimeName(keys[len(keys)-1]) {
			if _, known, _ := telemetry.TimeOf([]byte(v.Raw), nil, 0); known {
				return "looks like a time: list it under time or values"
			}
		}
	}
	c.readings = append(c.readings, reading{name: name, json: v.Raw})
	return ""
}

// written adds the reading in a text, with its unit if it has one.
func (c *context) written(name, text string) string {
	v, unit := telemetry.TextValue(name, text)
	switch v.Kind {
	case telemetry.KindNull:
		return shown(text) + " indicates a missing value"
	case telemetry.KindText:
		return shown(text) + " is a string"
	}
	c.readings = append(c.readings, reading{name: name, v: v})
	if unit != "" {
		c.attributes = append(c.attributes, unitOf(name, unit))
	}
	return ""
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
		if among(r.values[i].from, keys) {
			return true
		}
	}
	return among(r.time, keys)
}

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
	found := firstOf(want.from, c)
	if missing != "" || found.Type == gjson.Null {
		return
	}
	before := len(c.readings)
	why := c.named(name, want, found)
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
		c.readings = append(c.readings, reading{name: name, json: found.Raw})
		return ""
	}
	if want.scale == nil {
		return c.written(name, found.Str)
	}
	v, _ := telemetry.TextValue("", spelling(found))
	if v.Kind == telemetry.KindNull || v.Kind == telemetry.KindText {
		return shown(spelling(found)) + " is not a number"
	}
	return c.scaled(name, want.scale, v)
}

// scaled adds v, changed as the rule says.
func (c *context) scaled(name string, by *linear, v telemetry.Value) string {
	if by == nil {
		c.readings = append(c.readings, reading{name: name, v: v})
		return ""
	}
	// 15 digits are those that a float64 keeps: 3 * 0.1 is 0.3, not 0.30000000000000004.
	text := strconv.FormatFloat(v.Float64()*by.by+by.plus, 'g', 15, 64)
	if strings.ContainsAny(text, "NI") {
		return "number is out of range"
	}
	c.readings = append(c.readings, reading{name: name, json: text})
	return ""
}

// write adds the message to those of the payload. Elements of one device and time that name different
// sensors, as lists of names with values do, are one message.
func (c *context) write() {
	same := c.begun && c.last.device == c.device && c.last.time == c.time
	for i := range c.readings {
		same = same && !c.last.names[c.readings[i].name]
	}
	if !same {
		c.out.Begin(c.device, c.time)
		c.begun, c.last.device, c.last.time = true, c.device, c.time
		clear(c.last.names)
	}
	for i := range c.readings {
		r := &c.readings[i]
		if r.json != "" {
			c.out.Raw(r.name, []byte(r.json))
		} else {
			c.out.Reading(r.name, r.v)
		}
		if c.payload.IsArray() || c.rule.each != nil {
			if c.last.names == nil {
				c.last.names = map[string]bool{}
			}
			c.last.names[r.name] = true
		}
	}
	for _, a := range c.attributes {
		c.out.Attribute(a.Key, a.Value)
	}
}

func (c *context) leftOut(path, why string) {
	if c.explain != nil {
		c.explain(cmp.Or(path, "."), why)
	}
}

// shown is a value for a reason.
func shown(text string) string {
	if len(text) > shownMax {
		text = strings.ToValidUTF8(text[:shownMax], "") + "..."
	}
	return strconv.Quote(text)
}
