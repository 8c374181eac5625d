package local

import (
	"strings"
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/edgeprop"
)

func newMappedSite(t *testing.T) (*site, *client) {
	s := newSite(t)
	s.mappings = map[string]string{"site": `rules: [{topic: "devices/p-1/{device}/telemetry", payload: number, sensor: level}]`}
	s.must(s.configure())
	reader := s.connect("p-1", "reader")
	reader.subscribe("devices/p-1/#", 1)
	return s, reader
}

func TestDeniedReadingsStillReachSubscribers(t *testing.T) {
	s, reader := newMappedSite(t)
	s.equal(s.connect("p-1", "writer").publish("devices/p-1/p-2/telemetry", "21"), byte(0))
	s.contains(reader.receive(), "21")
	s.contains(s.in.take(), "not allowed to publish")
}

func TestReplayOfABridgeIsDeliveredButNotStored(t *testing.T) {
	s, reader := newMappedSite(t)
	const state = "$SYS/broker/connection/old/state"
	for _, publishes := range []uint16{1, 2} { // the replay, and then a live message
		c := s.connect("p-1", "bridge", will(state, "0"))
		c.begin(1, 10, state, "1", retained)
		for i := range publishes {
			c.begin(1, 11+i, "devices/p-1/p-1/telemetry", "95", retained)
		}
		c.expect(packets.Puback)
		for range publishes {
			c.expect(packets.Puback)
			s.contains(reader.receive(), "95")
		}
		s.equal(s.in.count(), int(publishes))
		s.equal(s.Counts(), Counts{Replayed: uint64(publishes - 1)})
		c.leave()
	}
}

func TestMappedPublishIsStillForwarded(t *testing.T) {
	s := newSite(t)
	s.cfg.MQTT.Forward = []string{"meter/#", "devices/#"}
	s.must(s.configure())
	c := s.connect("p-1", "writer")
	send := func(topic, payload string, props packets.Properties) string {
		t.Helper()
		c.begin(1, 1, topic, payload, func(pk *packets.Packet) { pk.Properties = props })
		s.equal(c.expect(packets.Puback).ReasonCode, 0)
		return s.in.take()
	}
	var none packets.Properties
	s.equal(send("meter/p-1", `{"t":1}`, none), `p-1 >meter/p-1(mapped)={"t":1}`)
	s.contains(send("meter/p-1", "{", none), ">meter/p-1(mapped)={")
	s.equal(send("devices/p-1/telemetry", reading, none), "p-1")
	s.equal(send("$aws/rules/r/meter/p-1", `{"t":1}`, none), "p-1")

	denied := send("meter/p-2", `{"t":1}`, none)
	s.contains(denied, ">meter/p-2(mapped)")
	s.contains(denied, "not allowed to publish")

	marked := packets.Properties{User: []packets.UserProperty{{Key: edgeprop.Mapped}}}
	s.equal(send("meter/p-1/note", "x", marked), ">meter/p-1/note")

	large := packets.Properties{ContentType: strings.Repeat("x", propertyBytesMax)}
	s.equal(send("meter/p-1", `{"t":1}`, large), "p-1")
	s.contains(strings.Join(s.Problems(), " "), faultForward)

	s.equal(s.connect("p-2", "stranger").publish("meter/p-2", `{"t":1}`), packets.ErrNotAuthorized.Code)
	s.equal(s.in.take(), "")
}
