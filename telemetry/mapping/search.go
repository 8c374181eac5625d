package mapping

import (
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// Search recognizes the MQTT messages that carry telemetry of one device outside its own topics. It has no effect on
// the Mapper, and is not safe for concurrent use.
type Search struct {
	// Filters cover all topics on which such messages can be published.
	Filters []string

	device   string
	reader   *Mapper
	scanner  *telemetry.Scanner
	messages []telemetry.Message
}

// Search returns a Search for a device under the current rules.
func (m *Mapper) Search(device string) *Search {
	s := &Search{Filters: []string{"gateways/+/telemetry"}, device: device, reader: New(nil), scanner: telemetry.NewScanner()}
	rules := m.rules.Load()
	s.reader.rules.Store(rules)
	rules.each(func(r *rule) {
		if filter, ok := r.filterFor(telemetry.ForeignName(device)); ok {
			s.Filters = append(s.Filters, filter)
		}
	})
	slices.Sort(s.Filters)
	s.Filters = slices.Compact(s.Filters)
	return s
}

// Matches reports whether a publish has telemetry of the device. Its client ID also serves as the user name.
func (s *Search) Matches(p telemetry.Publish) bool {
	if telemetry.ParseTopic(p.Topic).Custom() && !s.reader.Map(&p, p.Client) {
		return false
	}
	s.messages, _ = p.Messages(s.scanner, s.messages[:0]) // after an error there is no message
	return slices.ContainsFunc(s.messages, func(m telemetry.Message) bool { return m.Device == s.device })
}

// each visits the rules that produce telemetry.
func (x *index) each(visit func(*rule)) {
	if x == nil {
		return
	}
	for _, r := range [...]*rule{x.here, x.rest} {
		if r != nil && !r.ignore {
			visit(r)
		}
	}
	for _, next := range x.exact {
		next.each(visit)
	}
	for _, p := range x.partial {
		p.next.each(visit)
	}
	x.any.each(visit)
}

// firstTopicPart is the index in context.parts after the client ID and the user name.
const firstTopicPart = 2

// filterFor returns the filter for the rule's topics that can belong to a device name, or false if there are none.
func (r *rule) filterFor(name string) (string, bool) {
	var levels []string
	part := firstTopicPart
	for _, l := range r.topic.levels {
		switch {
		case !l.any:
			levels = append(levels, l.exact)
		case l.name == "" || !r.namesDeviceBy(part):
			levels = append(levels, "+")
		case strings.ContainsAny(name, "/+#"):
			return "", false
		default:
			levels = append(levels, l.before+name+l.after)
		}
		if l.name != "" {
			part++
		}
	}
	if r.topic.rest {
		levels = append(levels, "#")
	}
	return strings.Join(levels, "/"), true
}

// namesDeviceBy reports whether the device's name is exactly one part of the topic.
func (r *rule) namesDeviceBy(part int) bool {
	return decoders[r.kind] == nil && len(r.device) == 1 && len(r.device[0]) == 1 && r.device[0][0].part == part
}
