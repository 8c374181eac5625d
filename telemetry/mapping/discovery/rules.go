package discovery

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// Rules translates discovery messages, by their topics, into the text of a mapping, and lists what it could
// not translate. Both are the same for the same messages.
func Rules(messages map[string][]byte) (text string, left []string) {
	t := translation{rules: map[string]*rule{}, sensors: map[[2]string]string{}, names: map[string]string{}, about: map[string]map[string]string{}}
	for _, topic := range slices.Sorted(maps.Keys(messages)) {
		if len(messages[topic]) == 0 { // deleted
			continue
		}
		component, object, ok := parseTopic(topic)
		if !ok {
			continue
		}
		c, err := parseConfig(messages[topic])
		if err != nil {
			t.leave(topic, err)
			continue
		}
		entities := c.entities()
		for _, name := range slices.Sorted(maps.Keys(entities)) {
			e := entity{config: entities[name], topic: topic, component: component, object: object}
			if name != "" {
				e.topic, e.component, e.object = topic+" "+name, e.text("platform"), name
			}
			t.add(&e)
		}
	}
	text = t.text()
	return text, t.left
}

// parseTopic takes PREFIX/COMPONENT/[NODE/]OBJECT/config apart.
func parseTopic(topic string) (component, object string, ok bool) {
	parts := strings.Split(topic, "/")
	if len(parts) < 4 || parts[len(parts)-1] != "config" {
		return "", "", false
	}
	object = parts[len(parts)-2]
	component = parts[len(parts)-3]
	if len(parts) > 4 {
		component = parts[len(parts)-4]
	}
	return component, object, true
}

type entity struct {
	config
	topic     string // of its discovery message, for people
	component string
	object    string
}

type translation struct {
	rules   map[string]*rule     // by state topic
	sensors map[[2]string]string // state topics by device and sensor
	names   map[string]string    // identifiers of devices by their names
	about   map[string]map[string]string
	left    []string
}

type rule struct {
	device string
	json   bool
	values []value
}

type value struct {
	name, path, unit string
	scale, offset    float64
	words            [2]string // for true and false, where they are not ON and OFF
}

func (t *translation) leave(topic string, err error) {
	t.left = append(t.left, fmt.Sprintf("%s: %v", topic, err))
}

func (t *translation) add(e *entity) {
	for _, s := range states {
		topic := e.text(s.topic)
		if topic == "" {
			continue // buttons and scenes have no state
		}
		template := e.text(s.template)
		if template == "" && s.name == "" {
			template = e.text("state_value_template")
		}
		if e.component == "light" && e.text("schema") == "json" {
			template = "{{ value_json.state }}"
		}
		if template == "" && e.component == "event" {
			template = "{{ value_json.event_type }}"
		}
		if template == "" {
			template = "{{ value }}"
		}
		if err := t.state(e, topic, template, s.name); err != nil {
			t.leave(e.topic, err)
		}
	}
}

func (t *translation) state(e *entity, topic, template, name string) error {
	x, err := parseTemplate(template)
	if err != nil {
		return err
	}
	if strings.ContainsAny(topic, "{}+#") {
		return fmt.Errorf("state topic %s contains a character that is reserved in rules", topic)
	}
	device := t.device(e)
	if strings.ContainsAny(device, "{}") {
		return fmt.Errorf("device name %s contains a character that is reserved in rules", device)
	}
	t.describe(device, e.part("device"))
	r := t.rules[topic]
	switch {
	case r == nil:
		r = &rule{device: device, json: x.json}
		t.rules[topic] = r
	case r.device != device:
		return fmt.Errorf("state topic %s is shared with device %s, but a rule supports only one device", topic, r.device)
	case r.json != x.json:
		return fmt.Errorf("state topic %s is JSON for one entity and not for another", topic)
	}
	v := value{path: ".", scale: x.scale, offset: x.offset}
	if name == "" {
		v.unit, v.words = e.text("unit_of_measurement"), e.words()
	}
	sensor := e.sensor(name)
	if len(x.path) > 0 {
		v.path = joinPath(x.path)
		sensor = strings.Join(x.path, ".")
	}
	if other, ok := t.sensors[[2]string{device, sensor}]; ok && other != topic {
		sensor = e.sensor(name)
	}
	t.sensors[[2]string{device, sensor}] = topic
	v.name = sensor
	if !slices.ContainsFunc(r.values, func(o value) bool { return o.name == v.name }) {
		r.values = append(r.values, v)
	}
	return nil
}

// sensor names what has no path: the entity's object, and what of it is meant.
func (e *entity) sensor(state string) string {
	if state == "" {
		return e.object
	}
	return e.object + "." + state
}

// words are what a switch or a contact says, unless a reading is made of that anyway.
func (e *entity) words() (out [2]string) {
	for i, keys := range [...][2]string{{"state_on", "payload_on"}, {"state_off", "payload_off"}} {
		out[i] = [...]string{"ON", "OFF"}[i] // what Home Assistant expects unless it is told
		for _, key := range keys {
			if v, ok := e.config[key]; ok {
				out[i] = fmt.Sprint(v)
				break
			}
		}
	}
	usual := func(word string) bool {
		return slices.Contains([]string{"on", "off", "true", "false"}, strings.ToLower(word))
	}
	if usual(out[0]) && usual(out[1]) {
		return [2]string{}
	}
	return out
}

// device is the name of an entity's device. A second one of the same name gets its identifier.
func (t *translation) device(e *entity) string {
	d := e.part("device")
	id := d.text("identifiers")
	if list, _ := d["identifiers"].([]any); len(list) > 0 {
		id = fmt.Sprint(list[0])
	}
	name := d.text("name")
	switch {
	case name == "" && id == "":
		return e.object
	case name == "":
		return id
	case id == "":
		return name
	}
	if other, ok := t.names[name]; ok && other != id {
		return id
	}
	t.names[name] = id
	return name
}

// describe keeps what is said about a device; it becomes attributes.
func (t *translation) describe(device string, d config) {
	if t.about[device] == nil {
		t.about[device] = map[string]string{}
	}
	for _, key := range []string{"manufacturer", "model", "sw_version", "hw_version"} {
		if text := d.text(key); text != "" && !strings.ContainsAny(text, "{}") {
			t.about[device][key] = text
		}
	}
}

// joinPath writes a path as rules have it.
func joinPath(steps []string) string {
	escape := strings.NewReplacer(`\`, `\\`, ".", `\.`)
	out := make([]string, len(steps))
	for i, s := range steps {
		out[i] = escape.Replace(s)
	}
	return strings.Join(out, ".")
}

// text writes the rules.
func (t *translation) text() string {
	const head = "rules:\n"
	out := head
	for _, topic := range slices.Sorted(maps.Keys(t.rules)) {
		rule := t.rule(topic, t.rules[topic])
		if err := mapping.Check(map[string]string{"discovered": head + rule}); err != nil {
			t.leave("state topic "+topic, err)
			continue
		}
		out += rule
	}
	if out == head {
		return ""
	}
	return out
}

func (t *translation) rule(topic string, r *rule) string {
	var b strings.Builder
	fmt.Fprintf(&b, "  - topic: %q\n    device: %q\n", topic, r.device)
	if !r.json {
		b.WriteString("    payload: text\n")
	}
	b.WriteString("    values:\n")
	for _, v := range r.values {
		fmt.Fprintf(&b, "      %q: {%s}\n", v.name, v.options())
	}
	if about := t.about[r.device]; len(about) > 0 {
		b.WriteString("    attributes:\n")
		for _, key := range slices.Sorted(maps.Keys(about)) {
			fmt.Fprintf(&b, "      %s: %q\n", key, about[key])
		}
	}
	return b.String()
}

func (v *value) options() string {
	out := fmt.Sprintf("path: %q", v.path)
	if v.unit != "" {
		out += fmt.Sprintf(", unit: %q", v.unit)
	}
	if v.scale != 1 {
		out += ", scale: " + number(v.scale)
	}
	if v.offset != 0 {
		out += ", offset: " + number(v.offset)
	}
	if v.words[0] != "" {
		out += fmt.Sprintf(", words: {%q: true, %q: false}", v.words[0], v.words[1])
	}
	return out
}

func number(f float64) string { return strconv.FormatFloat(f, 'g', 15, 64) }
