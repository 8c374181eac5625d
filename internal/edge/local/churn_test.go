package local

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/internal/edge"
)

func TestConcurrentTakeoversLeaveOneWorkingSession(t *testing.T) {
	s := newSite(t)
	var clients sync.WaitGroup
	for i := range 8 {
		clients.Go(func() {
			for range 40 {
				socket, err := net.Dial("tcp", s.Addr("mqtt.listen"))
				if err != nil {
					t.Error(err)
					return
				}
				// CONNECT as client c with or without a clean session, SUBSCRIBE to #, PUBLISH to a, and no DISCONNECT.
				fmt.Fprintf(socket, "\x10\x1c\x00\x04MQTT\x04%s\x00\x00\x00\x01c\x00\x05admin\x00\x06secret"+
					"\x82\x06\x00\x01\x00\x01#\x01\x32\x05\x00\x01a\x00\x01", []byte{0xC0 | byte(i&2)})
				io.CopyN(io.Discard, socket, 13)
				socket.Close()
			}
		})
	}
	for range 20 {
		s.must(s.configure())
	}
	clients.Wait()
	s.awaitBroker(func(b *broker) bool { return len(b.conns) == 0 })
	s.equal(slices.DeleteFunc(s.Problems(), func(p string) bool { return strings.HasPrefix(p, faultTakeover) }), "[]")
	c := s.connect("admin", "c")
	c.subscribe("b", 1)
	s.Publish(&edge.Packet{Topic: "a"})
	s.Publish(&edge.Packet{Topic: "b"})
	s.equal(c.receive(), "b ")
}

func TestClientsThatShareAnIDAreReported(t *testing.T) {
	s := newSite(t)
	for range 2 * takeoversMax {
		s.connect("p-1", "reconnects", v311).leave()
	}
	for range takeoversMax {
		s.connect("p-1", "shared", v311)
	}
	s.equal(s.Problems(), "[]")
	c := s.connect("p-1", "shared", v311)
	s.contains(s.Problems(), fmt.Sprintf(`two clients may have the same ID, client "shared", remote %q`, c.socket.LocalAddr()))
}

func TestProblemKeepsItsFirstExample(t *testing.T) {
	s := newSite(t)
	c := s.connect("p-1", "c")
	c.publish("devices/p-2/telemetry", reading)
	first := s.Problems()
	s.contains(first, `client "c", user "p-1", topic "devices/p-2/telemetry"`)
	c.publish("devices/p-3/telemetry", reading)
	s.equal(s.Problems(), first)
}
