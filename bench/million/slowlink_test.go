package million

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestASlowLinkDelaysEachFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, server := net.Pipe()
		defer here.Close()
		client := slowness{roundTrip: 4 * time.Second, bytesPerSecond: 2000, handshakeDelay: 6 * time.Second}.wrap(here, true)
		for _, flight := range []struct {
			name     string
			from, to net.Conn
			writes   int
			want     time.Duration
		}{
			{"first message", client, server, 1, time.Second},
			{"response", server, client, 2, 2 * time.Second},
			{"key exchange", client, server, 1, 11 * time.Second},
			{"writes that overlap", client, server, 3, 7 * time.Second},
		} {
			const size = 2000
			start := time.Now()
			go func() {
				for range flight.writes {
					_, _ = flight.from.Write(make([]byte, size)) // the read reports a failure
				}
			}()
			if _, err := io.ReadFull(flight.to, make([]byte, flight.writes*size)); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(start).Round(time.Millisecond); took != flight.want {
				t.Errorf("%s took %v, want %v", flight.name, took, flight.want)
			}
		}
	})
}
