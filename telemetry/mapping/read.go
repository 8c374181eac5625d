package mapping

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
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

	foundTexts, numbersOnly bool // `all` has added a text, or must add none

	metadataOf string // the device whose metadata object is kept as in native telemetry, if any
	matched    bool   // the rule has found a reading besides that
	loss       string // see telemetry.Publish.Loss

	// The message at hand.
	device string
	scope
	readings   []reading
	absent     []reading // without values
	pending    []telemetry.Extent
	texts      int // among readings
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
	extents []telemetry.MappedExtent
	unread  []telemetry.Unread // objects that are no messages
	bytes   int                // of them
	keys    []string           // lead to the object of each, from the payload on

	whole map[*path]gjson.Result // values of paths that begin at the whole payload: it may have many objects

	sourced   []sourcedReading // for the check for merged series
	positions []position       // see positions.go
	keepsAll  bool             // the check spans messages, so it also needs payloads of one object

	// explain hears what is left out and why; nil: nobody asks.
	explain func(path, why string)
}

// scope is what a reading inherits from its message or pair.
type scope struct {
	time   int64
	status telemetry.Status
	paired bool
}

// reading is a value as JSON, a text, or a value as the rule has changed it.
type reading struct {
	scope
	text string // if v has KindText or was converted from it
	name string
	json string
	v    telemetry.Value
}

// document is the payload as JSON, or why it is none.
func (r *rule) document(msg *Message) (gjson.Result, error) {
	payload, err := r.decoded(msg)
	if err != nil {
		return gjson.Result{}, err
	}
	payload = telemetry.TrimTerminator(payload)
	switch r.kind {
	case kindText:
		return gjson.Result{Type: gjson.String, Str: string(payload)}, nil
	case kindNumber:
		text := string(bytes.TrimSpace(payload))
		switch v, _ := telemetry.TextValue("", text); v.Kind {
		case telemetry.KindText:
			if number, ok := telemetry.NumberIn(text); ok {
				return gjson.Result{Type: gjson.String, Str: string(number.AppendJSON(nil))}, nil
			}
			if coordinate, _ := telemetry.TextValue("latitude", text); isReading(coordinate) {
				return gjson.Result{Type: gjson.String, Str: text}, nil
			}
			return gjson.Result{}, fmt.Errorf("payload %s is not a number", shown(text))
		case telemetry.KindNull:
			if len(r.values) == 0 { // the sensor is named by the topic
				return gjson.Result{Type: gjson.String, Str: text}, nil
			}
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
		c.every(c.payload, nil)
	} else {
		c.walk(c.payload, r.each, nil)
	}
	if c.full() && c.foundTexts { // the numbers alone may fit
		c.out.Reset()
		c.sourced, c.positions = c.sourced[:0], nil
		c.extents = nil
		c.numbersOnly, c.foundTexts, c.begun, c.unread, c.bytes, c.odds = true, false, false, c.unread[:0], 0, 1
		c.loss = "the texts of the payload are not stored, because it is too large: split it"
		return c.read()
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

// walk finds the objects that become messages. list is set if v is an element of a list.
func (c *context) walk(v gjson.Result, steps []step, list *survey) {
	if len(steps) == 0 {
		c.every(v, list)
		return
	}
	s := steps[0]
	depth := len(c.keys)
	defer func() { c.keys = c.keys[:depth] }()
	if !s.any {
		c.keys = append(c.keys, s.key)
		c.walk(member(v, s.key), steps[1:], nil)
		return
	}
	if !v.IsObject() && !v.IsArray() {
		return
	}
	if len(steps) == 1 && s.as < 0 {
		list = c.surveyMessages(v)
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
		c.walk(value, steps[1:], list)
		i++
		return !c.full()
	})
}

// every makes a message of an object, or of each element of an array.
func (c *context) every(v gjson.Result, list *survey) {
	if v.Type == gjson.Null {
		return
	}
	if !v.IsArray() {
		c.message(v, list)
		return
	}
	list = c.surveyMessages(v)
	v.ForEach(func(_, element gjson.Result) bool {
		c.message(element, list)
		return !c.full()
	})
}

// message makes one message, which may go on with the one before.
func (c *context) message(v gjson.Result, list *survey) {
	c.object, c.device, c.readings, c.attributes, c.odd = v, "", c.readings[:0], c.attributes[:0], ""
	c.scope, c.texts = scope{time: telemetry.NoTime}, 0
	c.absent = c.absent[:0]
	c.pending = c.pending[:0]
	if c.skips() {
		return
	}
	err := c.head()
	if err == nil {
		err = c.body(list)
	}
	if err == nil && c.odd != "" {
		if len(c.readings) == 0 {
			err = errors.New(c.odd) // nothing is lost by keeping it in quarantine
		} else {
			c.odds++
			c.loss = cmp.Or(c.loss, c.odd)
		}
	}
	if err == nil && c.metadataOf != "" {
		c.matched = c.matched || len(c.readings)+len(c.absent) > 0
		c.addMetadata()
	}
	if err == nil && len(c.readings)+len(c.attributes)+len(c.absent)+len(c.pending) > 0 {
		c.write()
		c.writeAbsent()
		c.writeExtents()
		c.keepSources()
	}
	if err = cmp.Or(err, c.undecoded()); err != nil {
		u := telemetry.Unread{Device: c.device, Payload: c.alone(v), Reason: err.Error()}
		c.unread = append(c.unread, u)
		c.bytes += len(u.Payload)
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

// head finds device, quality and time.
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
	c.status = c.statusAt(r.quality)
	if v := firstOf(r.time, c); v.Type != gjson.Null {
		t, known, ok := telemetry.TimeOf([]byte(v.Raw), r.zone, c.received)
		if !ok {
			return fmt.Errorf("%s is not a valid time", shown(spelling(v)))
		}
		switch {
		case known:
			c.time = t
		case t < telemetry.UptimeMax && v.Type == gjson.Number:
			c.time = 0 // the unit of the counter is unknown, so only the order of messages is kept
		case t < telemetry.UptimeMax:
			c.time, _, _ = telemetry.TimeOf([]byte(v.Raw), nil, c.received) // a zone could make it negative
		default:
			c.leftOut("time", shown(spelling(v))+" comes from an unset clock: using the time of receipt")
		}
	}
	return nil
}

// body gathers readings and attributes.
func (c *context) body(list *survey) error {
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
			if v.Exists() {
				c.noteAbsent(prefix)
			}
			continue
		}
		if prefix == "" && !v.IsObject() && !v.IsArray() {
			return errors.New("payload is a single value without a sensor name: add sensor: to the rule")
		}
		var keys []string
		if !r.all[i].whole {
			keys = append(keys, r.all[i].steps...)
		}
		if list != nil && len(keys) == 0 && !r.all[i].whole {
			if p, ok := c.pairOf(nil, v); ok {
				return c.pair("", nil, &p, list, 0)
			}
		}
		return c.flatten(prefix, keys, v, 0)
	}
	return nil
}

// write adds the message to those of the payload. Elements of one device and time that name different
// sensors, as lists of names with values do, are one message.
func (c *context) write() {
	if c.rule.history { // oldest first, for rules and detectors; NoTime is negative, and comes last
		slices.SortStableFunc(c.readings, func(a, b reading) int { return cmp.Compare(uint64(a.time), uint64(b.time)) })
	}
	time := c.time
	if len(c.readings) > 0 {
		time = c.readings[0].time
	}
	same := c.begun && c.last.device == c.device && c.last.time == time
	for i := range c.readings {
		same = same && !c.last.names[c.readings[i].name]
	}
	if !same {
		c.begin(time)
	}
	for i := range c.readings {
		r := &c.readings[i]
		if r.time != c.last.time || r.paired && c.last.names[r.name] {
			c.begin(r.time)
		}
		r.write(c.out)
		if r.paired || c.payload.IsArray() || c.rule.each != nil {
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

func (c *context) begin(time int64) {
	c.out.Begin(c.device, time)
	c.begun, c.last.device, c.last.time = true, c.device, time
	clear(c.last.names)
}

func (r *reading) write(out *telemetry.Builder) {
	switch {
	case r.json != "":
		out.Raw(r.name, []byte(r.json))
	case r.v.Kind == telemetry.KindText, r.text != "": // the series may have texts
		out.Text(r.name, r.text)
	default:
		out.Reading(r.name, r.v)
	}
	out.Status(r.status)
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
