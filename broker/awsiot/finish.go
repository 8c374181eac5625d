package awsiot

// finisher completes the messages on some topics.
type finisher struct {
	pattern
	finish func(level func(name string) string, payload []byte) []byte
}

// OnDelivery registers who completes a message on the topics of a pattern whenever a client gets it, such as with a link that expires.
// finish gets the levels of the topic by their names. It does not block, and does not write to the payload.
func (s *Service) OnDelivery(topics string, finish func(level func(name string) string, payload []byte) []byte) {
	s.finishers = append(s.finishers, finisher{parse(topics), finish})
}

// Finish implements broker.Reserved.
func (s *Service) Finish(topic string, payload []byte) []byte {
	for i := range s.finishers {
		if f := &s.finishers[i]; f.matches(topic) {
			return f.finish(func(name string) string { return f.value(topic, name) }, payload)
		}
	}
	return payload
}
