package broker

import "github.com/mochi-mqtt/server/v2/packets"

// codeExpelled is what a client is told whose credentials are none any more.
var codeExpelled = packets.Code{Code: packets.ErrNotAuthorized.Code, Reason: "credentials revoked"}

// Expel closes the connections of some identities, and returns how many there were.
func (b *Broker) Expel(whom func(Identity) bool) (n int) {
	b.ExpireLogins()
	for s := range b.sessions.all() {
		if !whom(s.identity) {
			continue
		}
		n++
		s.mu.Lock()
		c := s.conn
		s.fenced = s.fenced || c == nil // it has no CONNACK yet
		s.mu.Unlock()
		if c != nil {
			c.fail(codeExpelled)
		}
	}
	return n
}

// Unproven lists clients that are connected and have not proven who they are, at most some, and how many there are.
func (b *Broker) Unproven(most int) (some []string, n int) {
	for s := range b.sessions.all() {
		if !s.identity.Unproven() {
			continue
		}
		if n++; len(some) < most {
			some = append(some, s.id)
		}
	}
	return some, n
}
