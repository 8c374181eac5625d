package mapping

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/transcode"
)

// Suggestion is a mapping that reads a message which no rule covers.
type Suggestion struct {
	Name    string
	Ready   bool // it is built in
	Rules   string
	Device  string   // that the message gives, if known
	Sensors []string // the first ones
}

const sensorsSuggested = 8

var readyMappers = sync.OnceValue(func() map[string]*Mapper {
	all := map[string]*Mapper{}
	for _, name := range ReadyNames() {
		text, _ := Ready(name)
		all[name] = New(nil)
		_ = all[name].Set(map[string]string{name: text}) // tests check them
	}
	return all
})

// Suggest returns the built-in mapping that fits a message, or else a rule that is made for it and tried on it, or nil.
// A nil payload is one that is not known.
func Suggest(msg Message) *Suggestion { return SuggestAmong(msg, nil) }

// SuggestAmong is like Suggest, but a rule that it makes also covers the similar ones among other topics.
func SuggestAmong(msg Message, topics []string) *Suggestion {
	return SuggestForSender(msg, topics, nil)
}

// SuggestForSender is like SuggestAmong. own lists the topics of the message's sender, which may name further sensors.
func SuggestForSender(msg Message, topics, own []string) *Suggestion {
	for _, name := range ReadyNames() {
		m := readyMappers()[name]
		r := m.rules.Load().ruleFor(msg.Topic, msg.Payload)
		if r == nil {
			continue
		}
		s := &Suggestion{Name: name, Ready: true}
		s.Rules, _ = Ready(name)
		if r.ignore || msg.Payload == nil || decoders[r.kind] != nil || s.try(m, msg) { // a Decoder keeps state, so it is not tried
			return s
		}
	}
	if Doubt(msg, topics) != "" {
		return nil
	}
	s := draft(&msg, topics, own)
	m := New(nil)
	if m.Set(map[string]string{s.Name: s.Rules}) != nil || !s.try(m, msg) {
		return nil
	}
	return s
}

// try reports whether a message gives numbers, and notes their names.
func (s *Suggestion) try(m *Mapper, msg Message) bool {
	var merges Merges
	e := merges.Explain(m, msg)
	if len(e.Messages) == 0 || merges.Err() != nil {
		return false
	}
	first := &e.Messages[0]
	s.Device = first.Device
	for _, r := range first.Readings[:min(len(first.Readings), sensorsSuggested)] {
		s.Sensors = append(s.Sensors, r.Sensor)
	}
	return len(s.Sensors) > 0
}

var (
	notInName    = regexp.MustCompile(`\{\w+\}|[^A-Za-z0-9]`)
	versionLevel = regexp.MustCompile(`^[vV]\d+$`)
)

// draft writes a rule for the topic of a message. Only the levels of the device and its places become placeholders.
// A placeholder for the sensor would also read the commands that are sent to the device.
func draft(msg *Message, topics, own []string) *Suggestion {
	var keys []string
	payload := msg.Payload
	if transcode.LooksLikeCBOR(payload) {
		payload, _ = transcode.CBOR(payload) // the trial fails after an error
		keys = append(keys, "payload: cbor")
	}
	object := gjson.ParseBytes(payload)
	if object.IsArray() {
		object = member(object, "0")
	}
	levels := strings.Split(msg.Topic, "/")
	layout := layoutOf(levels, msg.Client, object.IsObject(), topics)
	device := layout.device
	keys = append(keys, layout.applyPlaces(levels)...)
	if device >= 0 {
		levels[device] = "{device}"
	} else {
		keys = append(keys, fmt.Sprintf("device: %q", deviceTemplate(object)))
	}
	var sensors []string // that the last level names
	switch last := len(levels) - 1; {
	case object.IsObject():
		keys = append(keys, objectKeys(object, IsNative(payload))...)
	case last > 1 && device != last && levels[last] != "telemetry":
		sensors = sensorLevels(msg.Topic, own)
		levels = levels[:last]
		keys = append(keys, "payload: text")
	default:
		keys = append(keys, "payload: number", fmt.Sprintf("sensor: %q", strings.Replace(levels[last], "{device}", "value", 1)))
	}
	topic := strings.Join(levels, "/")
	name := strings.Join(strings.Fields(notInName.ReplaceAllString(topic, " ")), "-")
	rules := "rules:\n"
	if sensors == nil {
		rules += ruleText(topic, keys)
	}
	for _, sensor := range sensors {
		rules += ruleText(topic+"/"+sensor, append(slices.Clip(keys), fmt.Sprintf("sensor: %q", sensor)))
	}
	if sensors != nil && own != nil { // the suggestion for another sender must not replace this one
		name = strings.Join(strings.Fields(fmt.Sprintf("%.40s %s", name, notInName.ReplaceAllString(sensors[0], " "))), "-")
	}
	return &Suggestion{Name: fmt.Sprintf("%.60s", cmp.Or(name, "custom")), Rules: rules}
}

func ruleText(topic string, keys []string) string {
	lines := append([]string{fmt.Sprintf("  - topic: %q", topic)}, keys...)
	return strings.Join(lines, "\n    ") + "\n"
}

// deviceLevel returns the level that names the device, or -1. Without an object, the last level names the sensor.
func deviceLevel(levels []string, client string, object bool) int {
	switch {
	case len(levels) == 1:
		return -1
	case client != "" && slices.Contains(levels, client):
		return slices.Index(levels, client)
	case len(levels) == 3 && strings.HasPrefix(strings.ToLower(levels[0]), "device"):
		return 1
	}
	for i, level := range slices.Backward(levels) {
		if strings.ContainsAny(level, "0123456789") && !versionLevel.MatchString(level) && (object || i < len(levels)-1) {
			return i
		}
	}
	if len(levels) == 3 {
		return 1
	}
	return -1
}

func deviceTemplate(object gjson.Result) string {
	for _, key := range []string{"device_id", "deviceId", "device", "serial", "serialNumber", "mac"} {
		if member(object, key).Exists() {
			return "{." + key + "}"
		}
	}
	return "{client}"
}

func objectKeys(object gjson.Result, native bool) (keys []string) {
	object.ForEach(func(k, v gjson.Result) bool {
		if _, known, _ := telemetry.TimeOf([]byte(v.Raw), nil, 0); known && telemetry.IsTimeName(k.Str) {
			keys = append(keys, fmt.Sprintf("time: %q", k.Str))
			if v.Type == gjson.String {
				keys = append(keys, "time_zone: UTC # of times without an offset")
			}
		}
		return keys == nil
	})
	if fields := listIdentifiers(nil, object, 0); fields != nil {
		quoted, _ := json.Marshal(fields) // strings always marshal
		keys = append(keys, "list_by: "+string(quoted))
	}
	if native {
		keys = append(keys, "all: sensors", "all_attributes: metadata")
	}
	return keys
}
