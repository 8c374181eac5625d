package resend

// sender has the last two connections in which a client delivered new messages. The latest one alone would not do, because
// some clients publish before they resend.
type sender struct {
	current, previous connection
}

// connection is the evidence that the new messages of one connection have given.
type connection struct {
	start        int64
	count        uint32 // of the sender's new messages, including the latest of this connection; 0 if unused
	acknowledged uint32 // see telemetry.Transmission
	firstLostID  uint16 // of the first resend that was new, or 0
}

// add records a new message, which replaces the previous use of its packet ID.
func (s *sender) add(m *Message, replaced *use) {
	count := s.current.count + 1
	if m.Connection != s.current.start {
		s.previous = s.current
		s.current = connection{start: m.Connection, acknowledged: m.Acknowledged}
	}
	c := &s.current
	c.count = count
	c.acknowledged = later(c.acknowledged, m.Acknowledged)
	if replaced.connection == m.Connection {
		c.acknowledged = later(c.acknowledged, replaced.sequence) // acknowledgements arrive in order
	}
	if m.Retry && c.firstLostID == 0 {
		c.firstLostID = m.ID
	}
}

// knowsOnly reports whether no other connection has delivered a new message.
func (s *sender) knowsOnly(start int64) bool {
	return s.current.count == 0 || s.current.start == start && s.previous.count == 0
}

// hasAcknowledgement reports whether the client had received the acknowledgement of u when it sent m.
func (s *sender) hasAcknowledgement(u *use, m *Message) bool {
	return s.current.provesAcknowledged(u, m) || s.previous.provesAcknowledged(u, m)
}

func (c *connection) provesAcknowledged(u *use, m *Message) bool {
	switch {
	case c.start == 0:
		return false
	case c.start == u.connection:
		return !after(u.sequence, c.acknowledged)
	case c.start < u.connection || !after(c.count, u.count):
		// Both orders must agree: a paused node delivers late, and the clocks of nodes differ.
		return false
	case c.start != m.Connection:
		return true
	}
	// Some clients resend in random order, so the packet IDs must confirm that m follows the lost message.
	return c.firstLostID != 0 && int16(m.ID-c.firstLostID) > 0
}

// merge keeps the last two connections of both records.
func (s *sender) merge(other *sender) {
	count := later(s.current.count, other.current.count)
	for _, c := range [...]connection{other.previous, other.current} {
		switch {
		case c.start == s.current.start:
			s.current.acknowledged = later(s.current.acknowledged, c.acknowledged)
		case c.start > s.current.start:
			s.previous = s.current
			s.current = c
		case c.start > s.previous.start:
			s.previous = c
		}
	}
	s.current.count = count
}
