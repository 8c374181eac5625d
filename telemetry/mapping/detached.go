package mapping

// ExplainDetached is Explain with decoders of its own, so that an old message changes no state of a running Mapper.
func (m *Mapper) ExplainDetached(msg Message) Explanation {
	reader := New(nil)
	reader.rules.Store(m.rules.Load())
	return reader.Explain(msg)
}
