package stamp

import (
	"crypto/rand"
	"encoding/hex"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

const (
	assignedPrefix = "auto-"
	assignedBytes  = 12
)

// AssignClientID returns a unique ID for an MQTT client that has none.
func AssignClientID() string {
	var id [assignedBytes]byte
	_, _ = rand.Read(id[:]) // never fails
	return assignedPrefix + hex.EncodeToString(id[:])
}

// IsAssigned reports whether an ID has the form of AssignClientID. Only the form can tell, because an MQTT 5 client may
// present the ID as its own when it reconnects.
func IsAssigned(client string) bool {
	digits, ok := strings.CutPrefix(client, assignedPrefix)
	return ok && len(digits) == 2*assignedBytes && strings.Trim(digits, "0123456789abcdef") == ""
}

// sender identifies the publisher of a message across connections. An assigned ID lasts only in a durable session.
func sender(pub *telemetry.Publish, m *telemetry.Message) string {
	if pub.Number == 0 && pub.PacketID != 0 && IsAssigned(pub.Client) {
		return pub.Topic + "\x00" + m.Device
	}
	return pub.Client
}
