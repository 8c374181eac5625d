package local

import (
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"
)

func TestPublishesThatReachNobodyAreCounted(t *testing.T) {
	s := newSite(t)
	s.connect("p-1", "reader").subscribe("news", 1)
	c := s.connect("admin", "writer")
	for _, topic := range []string{"news", "up/a", "meter/p-1", "devices/p-1/telemetry", "$refused"} {
		c.publish(topic, reading)
	}
	c.begin(1, 100, "kept", "1", retained)
	c.expect(packets.Puback)
	s.equal(s.Counts(), Counts{})

	c.begin(0, 0, "typo/a", "1")
	c.publish("typo/b", "1")
	s.equal(s.Counts(), Counts{Unrouted: 2, UnroutedTopic: "typo/b"})

	old := s.connect("p-2", "old", func(pk *packets.Packet) { pk.ProtocolVersion = 4 })
	old.publish("denied", "1")
	old.publish("devices/p-1/telemetry", reading) // quarantined
	old.publish("$SYS/broker/connection/old/state", "1")
	s.equal(s.Counts(), Counts{Unrouted: 3, UnroutedTopic: "denied"})
}
