package readings

import (
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// ApplyMessage applies a decoded block of one message, for the edge agent. It returns a mark for each reading, or nil if
// the message is invalid. If clockBehind is set, the message is not from the future, whatever its receive time.
//
// To save memory, it recognizes repeats only among the device's latest windowMessagesMin messages.
func (s *State) ApplyMessage(at device.At, b *block.Block, clockBehind bool) []Mark {
	var p Applied
	s.codec.short, s.scratch.clockBehind = true, clockBehind
	s.beginBlock(b, &p)
	if !s.numbers(b, &block.Part{Messages: block.Range{To: 1}}) {
		return nil
	}
	s.applyMessage(at, "", 0, b, &p)
	return p.Marks
}
