package broker

// Storer is Rights that can allow readings by the topic of their message, instead of by device.
type Storer interface {
	// Stores reports whether a mapping may store readings of any device from a topic.
	Stores(topic string) bool
	// WritesUnlessDenied replaces Writes on such a topic.
	WritesUnlessDenied(device string) bool
}

// mayStore returns the test for the devices that a mapping finds in a message on a topic. It is writes, unless the topic is allowed.
func mayStore(rights Rights, topic string, writes func(device string) bool) func(device string) bool {
	if s, ok := rights.(Storer); ok && s.Stores(topic) {
		return s.WritesUnlessDenied
	}
	return writes
}
