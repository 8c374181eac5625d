package telemetry

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"
)

// slowPath decides with encoding/json about every payload that the fast path
// leaves alone, and is the meaning of both: FuzzParseAgrees holds the fast path
// to it. It is the only place that makes reasons.
type slowPath struct{}

// bad is the reason why an object is quarantined.
type bad string

func (b bad) Error() string { return string(b) }

const (
	badEmpty     bad = "payload is empty"
	badShape     bad = "payload is neither an object nor an array of objects"
	badArray     bad = "array is empty"
	badElement   bad = "array element is not an object"
	badUTF8      bad = "not valid UTF-8"
	badNothing   bad = `object has neither sensors nor metadata: put the readings into "sensors": {...}`
	badNoDevice  bad = "device_id is missing"
	badOther     bad = "device_id differs from the device in the topic"
	badSensors   bad = "sensors is not an object"
	badMetadata  bad = "metadata is not an object"
	badMany      bad = "more than 1024 sensors: send them in several messages"
	badManyAttrs bad = "more than 256 attributes"
	badLongAttrs bad = "attributes are over 16384 bytes"
	badZero      bad = "string contains U+0000"
)

func badDevice(raw json.RawMessage) bad {
	return "device_id " + shown(raw) + " is invalid: use up to 128 letters, digits and . _ : @ = ~ -, not starting with . @ = ~"
}

func badTime(raw json.RawMessage) bad {
	return "timestamp " + shown(raw) + " is not a valid time between 1970 and 2262: use 2026-01-23T15:24:46Z or a Unix timestamp"
}

// shown prepares a value for a reason.
func shown(raw json.RawMessage) bad {
	if isString(raw) {
		return bad(quoteName(unquote(raw)))
	}
	return bad(quoteName(string(raw)))
}

// leaveOut notes a value that gives nothing. The rest of the message counts, if it has a reading.
func leaveOut(m *Message, why bad) {
	m.Nulls++
	m.lose(string(why))
	if m.Note == "" {
		m.Note = string(why)
	}
}

func (s *slowPath) payload(device string, payload []byte, received int64, dst []Message) ([]Message, error) {
	elements, reason := split(payload)
	if reason != "" {
		dst = next(dst, device, received)
		quarantine(&dst[len(dst)-1], device, received, payload, string(reason))
		return dst, nil
	}
	if len(elements) > MessagesMax {
		return dst, ErrTooManyMessages
	}
	for _, element := range elements {
		dst = s.element(device, element, received, dst)
	}
	return dst, nil
}

// element appends the message of one object, whose syntax is known to be good.
func (s *slowPath) element(device string, element []byte, received int64, dst []Message) []Message {
	dst = next(dst, device, received)
	m := &dst[len(dst)-1]
	if reason := s.object(element, m); reason != "" {
		home := device
		if home == "" {
			home = homeOf(element)
		}
		quarantine(m, home, received, element, string(reason))
	}
	return dst
}

// homeOf finds a valid device_id in an object that is going to quarantine.
func homeOf(element []byte) string {
	element = replaceNaN(element)
	if !isObject(element) {
		return ""
	}
	for _, m := range members(element) {
		if m.key == "device_id" {
			if id := deviceID(m.value); ValidDeviceID(id) {
				return id
			}
		}
	}
	return ""
}

func (s *slowPath) object(element []byte, m *Message) bad {
	if !utf8.Valid(element) {
		return badUTF8
	}
	element = replaceNaN(element)
	if !isObject(element) {
		return badElement
	}
	var device, timestamp, sensors, metadata, quality json.RawMessage
	var clocks []member
	all := allMembers(element)
	for _, f := range lastOfEach(slices.Clone(all)) {
		switch f.key {
		case "device_id":
			device = f.value
		case "timestamp":
			timestamp = f.value
		case "sensors":
			sensors = f.value
		case "metadata":
			metadata = f.value
		case "quality":
			quality = f.value
		case "backfill":
			m.Backfill = parseBackfill(f.value)
		default:
			if timeRank([]byte(f.key)) > 0 {
				clocks = append(clocks, f)
			}
		}
	}
	if reason := s.device(device, m); reason != "" {
		return reason
	}
	if isNull(timestamp) {
		s.clock(clocks, m)
	} else if reason := s.time(timestamp, m); reason != "" && !localUptime(timestamp, m) {
		return reason
	}
	if isNull(sensors) && isNull(metadata) {
		return badNothing
	}
	unread := m.Note
	m.Note = ""
	if reason := s.sensors(sensors, m); reason != "" {
		return reason
	}
	warning := applyQuality(quality, m)
	s.metadata(metadata, m)
	if len(m.Readings)+len(m.Marked) == 0 && m.Note != "" {
		return bad(m.Note) // nothing is lost by keeping the whole message in quarantine
	}
	m.checkTopLevel(all, sensors, metadata)
	m.Note = cmp.Or(m.Note, unread, string(warning))
	return ""
}

// deviceID is a device_id as text; a whole number counts digit by digit.
func deviceID(raw json.RawMessage) string {
	switch {
	case isString(raw):
		return unquote(raw)
	case isNumber(raw) && digits(raw, 0) == len(raw):
		return string(raw)
	}
	return ""
}

func (s *slowPath) device(raw json.RawMessage, m *Message) bad {
	if isNull(raw) {
		if m.Device == "" {
			return badNoDevice
		}
		return ""
	}
	id := deviceID(raw)
	switch {
	case !ValidDeviceID(id):
		return badDevice(raw)
	case m.Device != "" && m.Device != id:
		return badOther
	}
	m.Device = id
	return ""
}

func (s *slowPath) time(raw json.RawMessage, m *Message) bad {
	ok := false
	switch {
	case isString(raw):
		m.Time, ok = parseMoment(unquote(raw))
	case isNumber(raw):
		if m.Time, ok = parseEpoch(raw); !ok {
			m.Time, ok = parseMoment(string(raw)) // 20260123152446
		}
	}
	if !ok {
		return badTime(raw)
	}
	return ""
}

// clock looks for the time under the other keys that may hold it, the best of them first. They were not
// made for us, so what is no time there costs the time and not the message.
func (s *slowPath) clock(clocks []member, m *Message) {
	slices.SortStableFunc(clocks, func(a, b member) int { return timeRank([]byte(a.key)) - timeRank([]byte(b.key)) })
	for _, c := range clocks {
		if s.time(c.value, m) == "" && m.Time >= clockBegin {
			return
		}
	}
	if n := len(clocks); n > 1 && timeRank([]byte(clocks[n-1].key)) == timeNames[dateName] { // the date apart from the time of day
		for _, c := range clocks[:n-1] {
			var ok bool
			if m.Time, ok = parseMoment(unquote(clocks[n-1].value) + " " + unquote(c.value)); ok && m.Time >= clockBegin {
				return
			}
		}
	}
	m.Time, m.NoTime = m.Received, true
	for _, c := range clocks {
		if isString(c.value) && m.Note == "" {
			m.Note = string(bad(quoteName(c.key)) + " is " + shown(c.value) + ", which is not a valid time: using the time of receipt")
		}
	}
}

// leaf is a value under sensors or metadata with its flattened name.
type leaf = member

// flatten appends the leaves of an object; an object more than NestingMax names
// deep is a leaf of its own. section is where the object is, for reasons.
func flatten(leaves []leaf, section bad, m *Message, prefix string, object []byte, depth int) []leaf {
	list := allMembers(object)
	if section == "sensors" {
		list = m.distinctSensors(prefix, list)
	} else {
		list = lastOfEach(list)
	}
	for _, f := range list {
		name := prefix + f.key
		switch {
		case f.key == "":
			leaveOut(m, section+": empty name under "+bad(quoteName(prefix)))
		case len(name) > NameBytesMax:
			leaveOut(m, section+": name "+bad(quoteName(name))+" is over 128 bytes")
		case !validName([]byte(name)):
			leaveOut(m, section+": name "+bad(quoteName(name))+" contains control characters")
		case isObject(f.value) && depth < NestingMax:
			leaves = flatten(leaves, section, m, name+".", f.value, depth+1)
		default:
			leaves = append(leaves, leaf{key: name, value: f.value})
		}
	}
	return leaves
}

func (s *slowPath) sensors(raw json.RawMessage, m *Message) bad {
	if isNull(raw) {
		return ""
	}
	if !isObject(raw) {
		return badSensors
	}
	leaves := m.distinctSensors("", flatten(nil, "sensors", m, "", raw, 1))
	if len(leaves) > SensorsMax {
		return badMany
	}
	for _, l := range expandArrays(leaves, m) {
		if reason := s.sensor(l, m); reason != "" {
			leaveOut(m, "sensor "+bad(quoteName(l.key))+": "+reason)
		}
	}
	return ""
}

// sensor appends the reading or attribute of one value, or says why there is none.
func (s *slowPath) sensor(l leaf, m *Message) bad {
	switch raw := l.value; {
	case isNull(raw):
		m.addAbsent(l.key)
	case raw[0] == 't':
		m.Readings = append(m.Readings, Reading{l.key, Value{Kind: KindBool, Mantissa: 1}})
	case raw[0] == 'f':
		m.Readings = append(m.Readings, Reading{l.key, Value{Kind: KindBool}})
	case isNumber(raw):
		v, ok := parseNumber(raw)
		if !ok {
			return "number is out of range"
		}
		m.checkDigits(l.key, raw, v)
		m.Readings = append(m.Readings, Reading{l.key, v})
	case isString(raw):
		return s.wording(l.key, unquote(raw), m)
	default:
		return "nested more than 4 deep"
	}
	return ""
}

// wording judges a string, see readWording.
func (s *slowPath) wording(name, text string, m *Message) bad {
	r := roleOf(name)
	v, unit, means := r.read([]byte(text))
	switch {
	case means == meansNothing:
		m.addAbsent(name)
	case means == meansReading:
		m.Readings = append(m.Readings, Reading{name, v})
		m.addSpelling(name, v, []byte(text), nil)
		if unit != "" && len(name)+len(unitSuffix) <= NameBytesMax {
			m.Attributes = append(m.Attributes, Attribute{name + unitSuffix, unit})
		}
	case strings.IndexByte(text, 0) >= 0:
		return badZero
	default:
		m.Attributes = append(m.Attributes, Attribute{name, text})
		m.addState(name, r, text, nil)
	}
	return ""
}

// metadata adds the attributes to those from the sensors, over which they win, and sorts all of them.
// What is beyond the limits is left out, that from the sensors first.
func (s *slowPath) metadata(raw json.RawMessage, m *Message) {
	var leaves []leaf
	switch {
	case isObject(raw):
		leaves = lastOfEach(flatten(nil, "metadata", m, "", raw, 1))
	case !isNull(raw):
		leaveOut(m, badMetadata)
	}
	others := slices.Clone(m.Attributes)
	m.Attributes = m.Attributes[:0]
	has, size := make(map[string]bool, len(leaves)+len(others)), 0
	add := func(a Attribute) {
		size += len(a.Key) + len(a.Value)
		switch {
		case has[a.Key]:
		case len(m.Attributes) == AttributesMax:
			leaveOut(m, badManyAttrs)
		case size > AttributeBytesMax:
			leaveOut(m, badLongAttrs)
		default:
			has[a.Key] = true
			m.Attributes = append(m.Attributes, a)
			return
		}
		size -= len(a.Key) + len(a.Value)
	}
	for _, l := range leaves {
		if text := spelling(l.value); strings.IndexByte(text, 0) >= 0 {
			leaveOut(m, "metadata "+bad(quoteName(l.key))+": "+badZero)
		} else {
			add(Attribute{l.key, text})
		}
	}
	for _, a := range others {
		add(a)
	}
	slices.SortFunc(m.Attributes, func(a, b Attribute) int { return strings.Compare(a.Key, b.Key) })
}

// spelling is a metadata value as text: strings without quotes and escapes,
// everything else as it was written, without white space.
func spelling(raw json.RawMessage) string {
	switch {
	case isString(raw):
		return unquote(raw)
	case isArray(raw) || isObject(raw):
		var b bytes.Buffer
		if json.Compact(&b, raw) != nil {
			return string(raw)
		}
		return b.String()
	}
	return string(raw)
}
