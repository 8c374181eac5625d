package broker

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/lib/inputmem"
)

func TestLargePacketsWaitForMemoryAndAllComplete(t *testing.T) {
	t.Parallel()
	const gateways, size = 40, 200 << 10
	m := newMemory()
	b := start(t, Config{PartialBytesMax: 2 << 20, InFlightBytesMax: size + 1024}, m)
	var sent sync.WaitGroup
	var clients []*client
	for i := range gateways {
		c, _ := dial(t, b, 4, fmt.Sprint("gateway", i), connectOptions{})
		clients = append(clients, c)
		sent.Go(func() { c.publish(pub{topic: topic1, payload: strings.Repeat(" ", size), qos: 1, id: 1}) })
	}
	first := m.next(t)
	m.none(t, 200*time.Millisecond)
	if waiting := b.waitBytes.Load(); waiting > b.cfg.PartialBytesMax+size {
		t.Errorf("%d bytes wait, want at most the budget of %d", waiting, b.cfg.PartialBytesMax)
	}
	first.apply()
	for range gateways - 1 {
		m.next(t).apply()
	}
	sent.Wait()
	for _, c := range clients {
		c.expect(packets.Puback, 1)
	}
	eventually(t, "the budget is free", func() bool { return b.partials.TryGrow(&inputmem.Charge{}, b.cfg.PartialBytesMax/2) })
}

func TestStalledPacketsHoldOnlyTheRoomOfTheirBytes(t *testing.T) {
	t.Parallel()
	m := newMemory()
	m.auto = applied
	b := start(t, Config{PartialBytesMax: 2 << 20}, m)
	large := pub{topic: topic1, payload: strings.Repeat(" ", 500<<10), qos: 1, id: 1}
	for i := range 50 {
		c, _ := dial(t, b, 4, fmt.Sprint("slow", i), connectOptions{})
		c.send(c.encode(large)[:3000])
	}
	c, _ := dial(t, b, 4, "fast", connectOptions{})
	c.publish(large)
	c.expect(packets.Puback, 1)
}
