package telemetry

import (
	"encoding/json"
	"slices"
	"strings"
)

// Status is the quality that the source reports for a value.
type Status string

// The statuses. Their texts are part of the stored formats.
const (
	StatusGood      Status = ""
	StatusBad       Status = "bad"
	StatusStale     Status = "stale"
	StatusUncertain Status = "uncertain"
)

// StatusInvalid is the status that responses give to a stored number which the declaration of its sensor excludes. It is
// never stored.
const StatusInvalid Status = "invalid"

// ParseStatus reads a status in any case, including names with a reason, such as OPC UA's BadSensorFailure and
// Ignition's Bad_Stale.
func ParseStatus(text string) (s Status, ok bool) {
	text = strings.TrimSpace(text)
	begins := func(word string) bool {
		n := len(word)
		return len(text) >= n && strings.EqualFold(text[:n], word) && (len(text) == n || text[n] < 'a' || text[n] > 'z')
	}
	switch {
	case begins("good"), strings.EqualFold(text, "ok"):
		return StatusGood, true
	case begins("stale"), strings.EqualFold(text, "bad_stale"):
		return StatusStale, true
	case begins("bad"):
		return StatusBad, true
	case begins("uncertain"):
		return StatusUncertain, true
	}
	return StatusGood, false
}

// StatusOfOPCUA converts an OPC UA StatusCode, whose top two bits are the severity.
func StatusOfOPCUA(code uint32) Status {
	return [...]Status{StatusGood, StatusUncertain, StatusBad, StatusBad}[code>>30]
}

// StatusOfOPCDA converts an OPC Classic quality, in which 192 is good. Sparkplug uses it too, and adds 500 for stale.
func StatusOfOPCDA(code uint32) Status {
	if code == 500 {
		return StatusStale
	}
	return [...]Status{StatusBad, StatusUncertain, StatusBad, StatusGood}[code>>6&3]
}

// applyQuality marks the readings that the payload's "quality" object reports as not good. It must run before metadata is
// added. The result is a warning for the publisher.
func applyQuality(raw json.RawMessage, m *Message) (warning bad) {
	if isString(raw) {
		// It could be the quality of the air or the signal, and earlier releases ignored it.
		if s, _ := ParseStatus(unquote(raw)); s != StatusGood {
			return `quality is ignored because it is not an object: use "quality": {"SENSOR": "bad"}`
		}
	}
	if !isObject(raw) {
		return ""
	}
	reported, used := map[string]json.RawMessage{}, map[string]bool{}
	leaves := flatten(nil, "quality", &Message{}, "", raw, 1)
	for _, l := range leaves {
		reported[l.key] = l.value
	}
	statusOf := func(sensor string) Status {
		name := nearest(reported, sensor)
		used[name] = true
		value := reported[name]
		if isNull(value) {
			return StatusGood
		}
		s, ok := ParseStatus(spelling(value))
		if !ok && warning == "" {
			warning = "invalid quality " + shown(value) + " of sensor " + bad(quoteName(sensor)) + " is ignored: use good, bad, stale or uncertain"
		}
		return s
	}
	for i := range m.Marked {
		k := ParseKey(m.Marked[i].Sensor)
		k.Status = statusOf(k.Sensor)
		m.Marked[i].Sensor = k.String()
	}
	m.Readings = slices.DeleteFunc(m.Readings, func(r Reading) bool {
		s := statusOf(r.Sensor)
		if s != StatusGood {
			m.Marked = append(m.Marked, Reading{Key{Sensor: r.Sensor, Status: s}.String(), r.Value})
		}
		return s != StatusGood
	})
	m.Attributes = slices.DeleteFunc(m.Attributes, func(a Attribute) bool {
		return statusOf(a.Key) != StatusGood && !strings.HasSuffix(a.Key, notStoredSuffix)
	})
	for _, l := range leaves { // a null value leaves no name to match
		if s, _ := ParseStatus(spelling(l.value)); s != StatusGood && !used[l.key] && m.Nulls == 0 {
			return "quality of " + bad(quoteName(l.key)) + " is ignored: the message has no such sensor"
		}
	}
	return warning
}

// nearest returns the name under which the quality of a sensor is reported: its own, or that of an enclosing object or array.
func nearest(reported map[string]json.RawMessage, name string) string {
	for name != "" && reported[name] == nil {
		name = name[:max(0, strings.LastIndexByte(name, '.'))]
	}
	return name
}
