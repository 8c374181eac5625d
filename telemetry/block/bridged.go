package block

import (
	"encoding/binary"

	"github.com/sluice-iot/sluice/telemetry"
)

// columnBridged follows the two reserved columns.
const columnBridged = 10

// bridgedBytes is the size of a record of columnBridged: position, topic, payload and phase.
const bridgedBytes = 2 + 8 + 8 + 1

// addBridged adds a record for the latest message, unless m is nil.
func (b *Builder) addBridged(m *telemetry.Bridged) {
	if m == nil {
		return
	}
	b.bridged = binary.LittleEndian.AppendUint16(b.bridged, uint16(len(b.rows)-1))
	b.bridged = binary.LittleEndian.AppendUint64(b.bridged, m.Topic)
	b.bridged = binary.LittleEndian.AppendUint64(b.bridged, m.Payload)
	b.bridged = append(b.bridged, byte(m.Phase))
	b.size += bridgedBytes
}

func (b *Block) readBridged(body []byte) bool {
	b.bridged = b.bridged[:0]
	for ; len(body) >= bridgedBytes; body = body[bridgedBytes:] {
		position := int(binary.LittleEndian.Uint16(body))
		m := telemetry.Bridged{
			Topic:   binary.LittleEndian.Uint64(body[2:]),
			Payload: binary.LittleEndian.Uint64(body[10:]),
			Phase:   telemetry.BridgePhase(body[18]),
		}
		if position >= len(b.Messages) || !b.Messages[position].NoTime || m.Phase > telemetry.BridgeCopy {
			return false
		}
		b.bridged = append(b.bridged, m)
		b.Messages[position].bridged = uint32(len(b.bridged))
	}
	return len(body) == 0
}

// BridgedOf returns the telemetry.Message.Bridged of an entry. It is valid until the next Decode.
func (b *Block) BridgedOf(e *Entry) *telemetry.Bridged {
	if e.bridged == 0 {
		return nil
	}
	return &b.bridged[e.bridged-1]
}
