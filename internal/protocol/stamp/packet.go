package stamp

import (
	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/telemetry"
)

// senderBits keeps the log small. Senders with equal hashes have different keys, so a collision cannot lose a message.
const senderBits = 40

// AddPackets completes the stamped messages of a publish whose resends are recognized only by an MQTT packet ID.
func AddPackets(pub *telemetry.Publish, msgs []telemetry.Message) {
	if pub.Topic == "" || pub.PacketID == 0 || pub.Number != 0 || pub.Datagram {
		return
	}
	for i := range msgs {
		m := &msgs[i]
		if m.Dup == (telemetry.DupKey{}) {
			continue
		}
		m.Packet = telemetry.Packet{
			Transmission: pub.Transmission,
			Sender:       xxh3.HashString(sender(pub, m)) >> (64 - senderBits),
			Topic:        uint32(xxh3.HashString(pub.Topic)),
			ID:           pub.PacketID,
			Position:     uint16(i),
		}
	}
}
