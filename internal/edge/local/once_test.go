package local

import (
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"
)

func TestRetransmissionWithoutAnIDFollowsItsOriginal(t *testing.T) {
	const originals = 20
	s := newFullSite(t)
	first := s.connect("p-1", "", v311)
	for id := range uint16(originals) {
		first.begin(1, id+1, "devices/p-1/telemetry", reading)
	}
	first.ping()
	second := s.connect("p-1", "", v311)
	second.begin(1, originals, "devices/p-1/telemetry", reading, resent)
	second.ping()
	close(s.in.room)
	second.expect(packets.Puback)
	s.await(func() bool { return s.in.count() > originals })
	s.equal(s.in.publishes[originals].Dup, true)
}
