package mapping

// Covers reports whether a rule matches the topic, even one that ignores it.
func (m *Mapper) Covers(topic string) bool {
	x := m.rules.Load()
	return x != nil && x.find(topic, true) != nil
}

// Fruitless names the rule that reads a message but finds nothing in it, or returns "". It has no effect on the Mapper.
func (m *Mapper) Fruitless(msg Message) string {
	r := m.rules.Load().ruleFor(msg.Topic, msg.Payload)
	if r == nil || r.passes(msg.Payload) || decoders[r.kind] != nil {
		return ""
	}
	if e := new(Merges).Explain(m, msg); len(e.Messages) == 0 {
		return e.Rule
	}
	return ""
}

// ReadsEmpty reports whether an empty payload is a message on the topic, as it is in Protobuf.
func (m *Mapper) ReadsEmpty(topic string) bool {
	r := m.rules.Load().ruleFor(topic, nil)
	return r != nil && !r.passes(nil)
}
