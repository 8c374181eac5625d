package local

import (
	"fmt"
	"io"
	"net"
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
	s.equal(s.Problems(), "[]")
	c := s.connect("admin", "c")
	c.subscribe("b", 1)
	s.Publish(&edge.Packet{Topic: "a"})
	s.Publish(&edge.Packet{Topic: "b"})
	s.equal(c.receive(), "b ")
}
