// Package mapping makes telemetry of messages on topics and in shapes that are not ours, by rules that
// an operator writes. docs/guides/mapping.md is their manual. The broker asks a Mapper about each publish whose
// topic has no meaning of its own; what that gives goes the way of all telemetry, and subscribers get
// the message as it came.
//
// It owns the language of the rules (Parse), the maps that come with the program (Ready), and the reading
// of recorded messages for a dry run (Recording). Rules are settings of the cluster: package
// cluster/settings has their text, and every node compiles it.
//
// Invariants:
//
//   - The same rules make the same messages in the same order of the same payload, so that a repeat is
//     recognised by what the client sent (telemetry.Publish.Source).
//   - One topic belongs to one rule, whatever the order of rules and files.
//   - A payload that a rule cannot read is never refused: it goes to quarantine with its reason.
//   - Nothing is asked and allocated for topics without a rule but the search for one, whose time does not
//     grow with the number of rules.
//
// A mapping can also give the topic and payload of named commands (CommandRoutes). Only the name of the device enters a topic.
//
// # A new kind of payload
//
// A rule names the kind of its payload: payload: json. A kind whose payloads name devices, sensors and
// times themselves is a Decoder; put it into the table in kinds.go, and describe the kind in
// docs/guides/mapping.md. It gets the payload with what topic and connection say, and writes messages with a
// telemetry.Builder:
//
//	func decode(m *mapping.Message, out *telemetry.Builder) error {
//		list, err := parse(m.Payload)
//		if err != nil {
//			return err // the payload goes to quarantine with this reason
//		}
//		for _, r := range list {
//			out.Begin(cmp.Or(r.Device, m.Device), r.Time)
//			out.Reading(r.Name, r.Value)
//		}
//		return nil // nothing written: the message is for subscribers only
//	}
//
// Rules may be written by programs as well: a file is the text that Parse reads.
//
// # Concurrency
//
// A Mapper may be used from any goroutine. Set replaces its rules at once; a publish is read by the old
// ones or by the new ones. It owns no goroutine, file or socket.
//
//	m := mapping.New(prometheus.DefaultRegisterer)
//	err := m.Set(map[string]string{"site": text})
//	mapped := m.Map(&publish, "user")
package mapping
