package telemetry

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"
)

// role determines, from the name of a sensor, how its strings are read.
type role uint8

const (
	roleUnknown    role = iota
	roleValue           // a number or a switch if it looks like one, otherwise a state
	roleLabel           // always a state: "fan_mode": "off", "batch_id": "4711"
	roleIdentity        // describes the device, so only an attribute: "firmware": "1.2"
	roleCoordinate      // like roleValue, but N, S, E and W are hemispheres
)

func roleOf(name string) role {
	name = name[strings.LastIndexByte(name, '.')+1:]
	var lower [NameBytesMax]byte
	n, word := 0, 0 // letters, and where the last word begins
	for i := 0; i < len(name) && n < len(lower); i++ {
		c := name[i]
		letter := isLetter(c)
		if letter && n > 0 && (!isLetter(name[i-1]) || c < 'a' && name[i-1] >= 'a') {
			word = n
		}
		if letter {
			lower[n] = c | 0x20
			n++
		}
	}
	contains := func(part string) bool { return bytes.Contains(lower[:n], bytesOf(part)) }
	if contains("serial") || contains("version") || contains("firmware") {
		return roleIdentity
	}
	switch string(lower[word:n]) {
	case "uid", "uuid", "eui", "mac", "address", "imei", "imsi", "iccid", "sn", "model", "fw", "hw", "ver", "hardware", "software", "revision":
		return roleIdentity
	case "id", "name":
		if word == 0 || string(lower[:word]) == "device" {
			return roleIdentity
		}
		return roleLabel
	case "barcode", "type", "mode":
		return roleLabel
	case "lat", "lon", "lng":
		return roleCoordinate
	}
	if contains("latitude") || contains("longitude") || string(lower[:n]) == "long" || string(lower[:n]) == "gpslong" {
		return roleCoordinate
	}
	return roleValue
}

// read interprets a string of a sensor with this role.
func (r role) read(b []byte) (v Value, unit string, m meaning) {
	if r == roleCoordinate {
		if number, hemisphere := cutHemisphere(b); hemisphere != 0 {
			return readCoordinate(number, hemisphere)
		}
	}
	if v, unit, m = readWording(b); m == meansReading && (r == roleLabel || r == roleIdentity) {
		return Value{}, "", meansText
	}
	return v, unit, m
}

// cutHemisphere splits "74.006° W" or "W74.006". The hemisphere is in lower case, or 0 if there is none.
func cutHemisphere(b []byte) (number []byte, hemisphere byte) {
	if b = bytes.TrimSpace(b); len(b) < 2 {
		return nil, 0
	}
	const letters = "NSEWnsew"
	switch last := len(b) - 1; {
	case strings.IndexByte(letters, b[last]) >= 0 && !isLetter(b[last-1]):
		number, hemisphere = b[:last], b[last]|0x20
	case strings.IndexByte(letters, b[0]) >= 0 && !isLetter(b[1]):
		number, hemisphere = b[1:], b[0]|0x20
	}
	return bytes.Trim(number, " \u00a0°"), hemisphere
}

// readCoordinate reads decimal degrees. Other notations, such as NMEA's 07400.36, remain text.
func readCoordinate(number []byte, hemisphere byte) (Value, string, meaning) {
	whole := digits(number, 0)
	if whole == 0 || whole > 3 {
		return Value{}, "", meansText
	}
	v, unit, m := readWording(bytes.Replace(number, []byte(","), []byte("."), 1))
	if m != meansReading || unit != "" || v.Float64() > 180 {
		return Value{}, "", meansText
	}
	switch {
	case hemisphere == 'n' || hemisphere == 'e':
	case v.Kind == KindFloat64:
		v = FloatValue(-v.Float64())
	default:
		v.Mantissa = -v.Mantissa
	}
	return v, "", meansReading
}

// addState records a text under sensors as a state, unless it describes the device or is a timestamp. names may be nil.
func (m *Message) addState(sensor string, r role, text string, names *intern) {
	if r == roleIdentity {
		return
	}
	text = strings.TrimSpace(text)
	if len(text) > minuteBytes && !strings.Contains(text[minuteBytes:], " ") {
		if _, isTime := parseMinute(bytesOf(text)); isTime {
			return
		}
	}
	if len(text) > StateBytesMax {
		text = OtherState
		reason := fmt.Sprintf("sensor %q: a text of more than %d bytes is stored as %s", sensor, StateBytesMax, OtherState)
		m.Note = cmp.Or(m.Note, reason)
		m.lose(reason)
	}
	var buf [KeyBytesMax]byte
	key := append(append(append(buf[:0], sensor...), textSeparator...), text...)
	state := Reading{Value: Value{Kind: KindInt64, Mantissa: 1}}
	if names != nil {
		state.Sensor = names.string(key)
	} else {
		state.Sensor = string(key)
	}
	m.Marked = append(m.Marked, state)
}
