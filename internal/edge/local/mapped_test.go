package local

import (
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"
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
		c.leave()
	}
}
