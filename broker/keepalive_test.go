package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
)

func watched(b *Broker) int {
	b.keepAlives.mu.Lock()
	defer b.keepAlives.mu.Unlock()
	return len(b.keepAlives.queue)
}

// One timer serves all: it has to move forward for a client that comes later with a shorter keep-alive, and to go on when the
// one that it was set for has left.
func TestEachParkedConnectionHasItsOwnKeepAlive(t *testing.T) {
	t.Parallel()
	b := start(t, Config{IdleAfter: 50 * time.Millisecond}, newMemory())
	seconds := []uint16{3600, 3, 1800, 2, 1, 0}
	clients, began := make([]*client, len(seconds)), make([]time.Time, len(seconds))
	for i, keepAlive := range seconds {
		id := fmt.Sprint("c", i)
		began[i] = time.Now()
		clients[i], _ = dial(t, b, 5, id, connectOptions{keepAlive: keepAlive})
		if keepAlive != 1 { // on a busy machine that one may be over already
			waitParked(t, b, id)
		}
	}
	_ = clients[4].Close()
	for _, i := range []int{3, 1} {
		pk, err := clients[i].tryRead(30 * time.Second)
		if err != nil || pk.ReasonCode != packets.ErrKeepAliveTimeout.Code {
			t.Fatalf("keep-alive of %d s: got %s, %v, want DISCONNECT 0x8d", seconds[i], describe(pk), err)
		}
		if took := time.Since(began[i]); took < time.Duration(seconds[i])*1500*time.Millisecond {
			t.Errorf("a keep-alive of %d s has ended after %v", seconds[i], took)
		}
	}
	if n := watched(b); n != 2 {
		t.Errorf("%d connections are watched, want the two with long keep-alives", n)
	}
	_ = clients[0].Close()
	_ = clients[2].Close()
	eventually(t, "connections that have ended are let go before their time", func() bool { return watched(b) == 0 })
}
