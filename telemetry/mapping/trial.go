package mapping

import (
	"cmp"
	"slices"
	"strings"
)

// Trial is a message with what the present and the proposed mappings make of it.
type Trial struct {
	Message
	Before, After Explanation
}

// Try reads the samples and further messages with both sets of mappings. It returns those that the named mapping reads in
// either set, oldest first, and has no effect on the Mapper.
func (m *Mapper) Try(name string, before, after map[string]string, further []Message) (trials []Trial) {
	messages, _ := m.Samples.all()
	messages = append(messages, further...)
	slices.SortStableFunc(messages, func(a, b Message) int { return cmp.Compare(a.Received, b.Received) })
	old, next := m.trial(before), m.trial(after)
	for _, message := range messages {
		if old.readsWith(name, &message) || next.readsWith(name, &message) {
			trials = append(trials, Trial{Message: message, Before: old.Explain(message), After: next.Explain(message)})
		}
	}
	return trials
}

func (m *Mapper) readsWith(name string, message *Message) bool {
	r := m.rules.Load().ruleFor(message.Topic, message.Payload)
	return r != nil && r.file == name
}

// Outcome returns stored, quarantined, ignored or unread. A message is quarantined if any part of it is.
func (e *Explanation) Outcome() string {
	for i := range e.Messages {
		if e.Messages[i].Reason != "" {
			return "quarantined"
		}
	}
	switch {
	case e.Reason != "":
		return "quarantined"
	case len(e.Messages) > 0:
		return "stored"
	case e.Ignored:
		return "ignored"
	}
	return "unread"
}

// Result is the text of Write without the topic and the place of the rule, so that equal results have equal texts.
func (e *Explanation) Result() string {
	var b strings.Builder
	anonymous := *e
	anonymous.Topic = ""
	if e.Rule != "" {
		anonymous.Rule = "-"
	}
	_ = anonymous.Write(&b) // a Builder does not fail
	text := strings.TrimSpace(strings.TrimPrefix(b.String(), "  (-)"))
	return strings.ReplaceAll(text, "\n  ", "\n")
}
