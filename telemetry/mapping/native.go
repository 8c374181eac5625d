package mapping

import (
	"bytes"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/telemetry"
)

// IsNative reports whether a payload has the form of Sluice's own telemetry. Values beside a metadata object do not.
func IsNative(payload []byte) bool {
	prefix := ""
	switch payload = bytes.TrimLeft(payload, " \t\r\n\ufeff"); {
	case bytes.HasPrefix(payload, []byte{'['}):
		prefix = "0."
	case !bytes.HasPrefix(payload, []byte{'{'}):
		return false
	}
	if gjson.GetBytes(payload, prefix+"sensors").IsObject() {
		return true
	}
	return gjson.GetBytes(payload, prefix+"metadata").IsObject() && !hasOtherValues(gjson.ParseBytes(payload))
}

// hasOtherValues reports whether an object, or one in an array, has a key that native telemetry ignores. An array with sensors
// anywhere has none, so that no rule replaces them.
func hasOtherValues(payload gjson.Result) (found bool) {
	for _, object := range payload.Array() { // an object is its only element
		if object.Get("sensors").IsObject() {
			return false
		}
		object.ForEach(func(key, _ gjson.Result) bool {
			found = found || !telemetry.IsPayloadKey(key.Str)
			return !found
		})
	}
	return found
}

// keepsMetadata reports whether the payload would be telemetry with attributes if there were no rule.
func (c *context) keepsMetadata(topic string) bool {
	if !own(&c.rule.topic) || telemetry.ParseTopic(topic).Kind != telemetry.TopicDevice {
		return false
	}
	return c.payload.Get("metadata").IsObject() || c.payload.IsArray() && c.payload.Get("0.metadata").IsObject()
}

// addMetadata adds the attributes that the message would have without a rule. Those of the rule come later, and win.
func (c *context) addMetadata() {
	holder := c.payload
	if holder.IsArray() {
		holder = c.object
	}
	metadata := holder.Get("metadata")
	if !metadata.IsObject() || c.device != c.metadataOf {
		return
	}
	named := c.attributes
	c.attributes = nil
	c.describe("", metadata, 0)
	c.attributes = append(c.attributes, named...)
}

// ruleFor returns nil if no rule applies. On a device's own topic, none applies to native telemetry. x may be nil.
func (x *index) ruleFor(topic string, payload []byte) *rule {
	if x == nil {
		return nil
	}
	switch parsed := telemetry.ParseTopic(topic); {
	case parsed.Custom():
		return x.find(topic, true)
	case parsed.Kind == telemetry.TopicDevice && x.native != nil && !IsNative(payload):
		return x.native.find(topic, true)
	}
	return nil
}

// MapsDeviceTopics implements broker.Mapper.
func (m *Mapper) MapsDeviceTopics() bool {
	x := m.rules.Load()
	return x != nil && x.native != nil
}

// Route describes the rule of a topic, for a transport that has no connection.
type Route struct {
	Mapped   bool   // there is a rule
	JSON     bool   // it expects JSON
	Device   string // the device, if the topic alone names it
	ByClient bool   // the device depends on the client ID
}

// Route returns the zero value if no rule matches.
func (m *Mapper) Route(topic string) Route {
	r := m.rules.Load().ruleFor(topic, nil)
	if r == nil {
		return Route{}
	}
	route := Route{Mapped: true, JSON: r.kind == kindJSON}
	c := &context{rule: r, parts: r.topic.parts(make([]string, firstTopicPart), topic)}
	name := textOf(r.device, c)
	c.parts[0] = partClient
	route.ByClient = textOf(r.device, c) != name
	if name != "" && !route.ByClient {
		route.Device = telemetry.DeviceIDOf(name)
	}
	return route
}
