package readings

import (
	"github.com/sluice-iot/sluice/internal/protocol/resend"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// repeats reports whether a message with a DupKey has been stored before, and remembers it.
func (s *State) repeats(b *block.Block, e *block.Entry, a arrival) bool {
	packet := b.PacketOf(e)
	if packet == nil {
		return s.dups.repeats(e.Dup, e.Retry, a, s.origins)
	}
	stored := s.isStored(b, e)
	s.resends.Record(&resend.Message{Packet: *packet, Key: e.Dup, Retry: e.Retry}, !stored)
	return stored
}

// isStored reports whether a message is a known repeat. It changes nothing.
func (s *State) isStored(b *block.Block, e *block.Entry) bool {
	if packet := b.PacketOf(e); packet != nil {
		verdict := s.resends.Judge(&resend.Message{Packet: *packet, Key: e.Dup, Retry: e.Retry})
		if verdict != resend.Unknown {
			return verdict == resend.Repeat
		}
		// The original may precede feature level 21.
	}
	return e.Retry && s.dups.recent(e.Dup, e.Received)
}
