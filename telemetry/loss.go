package telemetry

import (
	"bytes"
	"cmp"
	"encoding/json"
	"math"
	"strconv"
)

// Warning returns what the publisher of a stored message is told about it, or "".
func (m *Message) Warning() string { return cmp.Or(m.Note, m.Loss, m.Ignored) }

// lose records that a value is replaced or dropped.
func (m *Message) lose(reason string) { m.Loss = cmp.Or(m.Loss, reason) }

// IsPayloadKey reports whether a top-level key has a meaning in a payload.
func IsPayloadKey(key string) bool {
	switch key {
	case "device_id", "timestamp", "sensors", "metadata", "quality", "backfill":
		return true
	}
	return IsTimeName(key)
}

func ignoredKey(key string) string {
	return "top-level key " + quoteName(key) + " is not stored: put it under sensors or metadata, or use a mapping"
}

// ignoredKeyCache avoids an allocation for each message of a fleet that always sends the same additional key.
type ignoredKeyCache struct{ key, reason string }

func (c *ignoredKeyCache) reasonFor(key []byte) string {
	if len(key) > NameBytesMax {
		return ignoredKey(string(key))
	}
	if c.reason == "" || c.key != string(key) {
		c.key = string(key)
		c.reason = ignoredKey(c.key)
	}
	return c.reason
}

// checkTopLevel reports the members of a message that are not stored.
func (m *Message) checkTopLevel(all []member, sensors, metadata json.RawMessage) {
	for _, f := range all {
		switch {
		case isNull(f.value):
		case f.key == "sensors" && !bytes.Equal(f.value, sensors), f.key == "metadata" && !bytes.Equal(f.value, metadata):
			m.lose(f.key + " occurs twice: only the last one is stored")
		case m.Ignored == "" && !IsPayloadKey(f.key):
			m.Ignored = ignoredKey(f.key)
		}
	}
	if isNull(sensors) { // the other keys are probably the readings
		m.lose(m.Ignored)
	}
}

// distinctSensors is lastOfEach, and reports a value that a different one replaces. prefix is the name of the enclosing object.
func (m *Message) distinctSensors(prefix string, list []member) []member {
	earlier := make(map[string]json.RawMessage, len(list))
	for _, f := range list {
		if value := earlier[f.key]; !isNull(value) && !bytes.Equal(value, f.value) {
			m.lose("sensor " + quoteName(prefix+f.key) + " occurs twice: only the last value is stored")
		}
		earlier[f.key] = f.value
	}
	return lastOfEach(list)
}

// checkDigits reports an integer whose digits a float64 changes. v is the value of the JSON number text.
func (m *Message) checkDigits(sensor string, text []byte, v Value) {
	if m.Loss == "" && isRounded(text, v) {
		m.Loss = roundedReason(sensor, text)
	}
}

// RoundedInteger returns the warning for a JSON value of a sensor if it is an integer whose digits are not kept, or else "".
func RoundedInteger(sensor string, text []byte) string {
	const digitsMin = len("9007199254740993")
	if len(text) < digitsMin {
		return ""
	}
	if v, n := ScanNumber(text); n == len(text) && isRounded(text, v) {
		return roundedReason(sensor, text)
	}
	return ""
}

func roundedReason(sensor string, text []byte) string {
	return "sensor " + quoteName(sensor) + ": the integer " + quoteName(string(text)) +
		" is rounded to a 64-bit float: send it as a string to keep its digits"
}

// isRounded accepts the exact digits of a float64, and the shortest ones that identify it, which JavaScript writes.
func isRounded(text []byte, v Value) bool {
	x := v.Float64()
	if v.Kind != KindFloat64 || math.Abs(x) < mantissaMax || bytes.ContainsAny(text, ".eE") {
		return false
	}
	var buf [32]byte
	return !bytes.Equal(strconv.AppendFloat(buf[:0], x, 'f', 0, 64), text) && !bytes.Equal(strconv.AppendFloat(buf[:0], x, 'f', -1, 64), text)
}
