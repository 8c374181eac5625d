package stamp

import (
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/telemetry"
)

// senderBits keeps the log small. Senders with equal hashes have different keys, so a collision cannot lose a message.
const senderBits = 40

// SenderHash returns the telemetry.Packet.Sender of a client with an ID of its own.
func SenderHash(client string) uint64 { return xxh3.HashString(client) >> (64 - senderBits) }

// ReportsDisconnect reports whether the end of a client's connection says anything about its resends.
func ReportsDisconnect(client string) bool {
	return !IsAssigned(client) && !resendsAcknowledged(client)
}

// resendsAcknowledged recognizes sluice import, which resumes at its last checkpoint, whatever was acknowledged since.
func resendsAcknowledged(client string) bool {
	return strings.HasPrefix(client, telemetry.ImportClientPrefix)
}

// AddPackets completes the stamped messages of a publish whose resends are recognized only by an MQTT packet ID.
func AddPackets(pub *telemetry.Publish, msgs []telemetry.Message) {
	if pub.Topic == "" || pub.PacketID == 0 || pub.Number != 0 || pub.Datagram {
		return
	}
	transmission := pub.Transmission
	if resendsAcknowledged(pub.Client) {
		transmission = telemetry.Transmission{}
	}
	for i := range msgs {
		m := &msgs[i]
		if m.Dup == (telemetry.DupKey{}) {
			continue
		}
		m.Packet = telemetry.Packet{
			Transmission: transmission,
			Sender:       SenderHash(sender(pub, m)),
			Topic:        uint32(xxh3.HashString(pub.Topic)),
			ID:           pub.PacketID,
			Position:     uint16(i),
		}
	}
}
