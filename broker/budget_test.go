package broker

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/telemetry"
)

// pacedMemory is an ingest path that says how much it wants in flight.
type pacedMemory struct {
	*memory
	allowance atomic.Int64
}

func (p *pacedMemory) Allowance() int64 { return p.allowance.Load() }

// has reports whether something of a device was handed over.
func (m *memory) has(device string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.received, func(p telemetry.Publish) bool { return p.Device == device })
}

// TestTelemetryWaitsForTheAllowance: four publishes may be in flight. The rest waits in
// the broker, a command does not, and when the allowance grows more is handed over
// although nothing was committed.
func TestTelemetryWaitsForTheAllowance(t *testing.T) {
	t.Parallel()
	m := &pacedMemory{memory: newMemory()}
	const size = 1000
	m.allowance.Store(4 * (size + publishOverhead))
	b := start(t, Config{Pacer: m, CommitDeadline: time.Minute}, m)
	sub, _ := dial(t, b, 4, "sub", connectOptions{})
	sub.subscribe("devices/+/commands", 1)
	full, _ := dial(t, b, 5, "full", connectOptions{})
	for id := range uint16(20) {
		full.publish(pub{topic: topic1, payload: strings.Repeat("x", size), qos: 1, id: id + 1})
	}
	full.ping()
	if n := m.count(); n != 4 {
		t.Fatalf("%d publishes were handed over, want 4", n)
	}
	c, _ := dial(t, b, 4, "c1", connectOptions{})
	c.publish(pub{topic: "devices/c1/commands", payload: strings.Repeat("y", size), qos: 1, id: 1})
	c.expect(packets.Puback, 1)
	sub.ack(packets.Puback, sub.expect(packets.Publish, 1).PacketID)
	if n := m.count(); n != 4 {
		t.Fatalf("%d publishes were handed over, want 4 still", n)
	}
	m.allowance.Store(12 * (size + publishOverhead))
	eventually(t, "more is handed over", func() bool { return m.count() == 12 })
	for range 20 {
		m.next(t).apply()
	}
	for id := range uint16(20) {
		full.expect(packets.Puback, id+1)
	}
	if n := b.budget.paced.Load() + b.budget.used.Load(); n != 0 {
		t.Errorf("%d bytes are counted when nothing is in flight", n)
	}
}

// TestConnectionsTakeTurnsInTheAllowance: one connection has hundreds of publishes
// waiting, another comes later with one. It waits for a share, not for all of them.
func TestConnectionsTakeTurnsInTheAllowance(t *testing.T) {
	t.Parallel()
	m := &pacedMemory{memory: newMemory()}
	const size, crowd = 1000, 300
	m.allowance.Store(budgetShare)
	b := start(t, Config{Pacer: m, CommitDeadline: time.Minute, WaitBytesMax: 1 << 20}, m)
	full, _ := dial(t, b, 5, "full", connectOptions{})
	for id := range uint16(crowd) {
		full.publish(pub{topic: topic1, payload: strings.Repeat("x", size), qos: 1, id: id + 1})
	}
	full.ping()
	flight := m.count()
	one, _ := dial(t, b, 4, "one", connectOptions{})
	one.publish(pub{topic: "devices/one/telemetry", payload: strings.Repeat("y", size), qos: 1, id: 1})
	handed := func() bool { return m.has("one") }
	const share = budgetShare/(size+publishOverhead) + 1
	for n := 0; ; n++ {
		// On a busy machine a connection that was woken may not run for a while.
		eventually(t, "it was somebody's turn", func() bool { return b.budget.parked.Load() == 2 || handed() })
		h := m.next(t)
		h.apply()
		if h.Device == "one" {
			if most := flight + 3*share; n > most {
				t.Errorf("%d publishes of the first connection came before, want at most %d", n, most)
			}
			one.expect(packets.Puback, 1)
			for ; n < crowd; n++ {
				m.next(t).apply()
			}
			break
		}
	}
	for id := range uint16(crowd) {
		full.expect(packets.Puback, id+1)
	}
}

// TestNobodyStaysParkedWithoutAnAllowance: there is room, and the wake-up that said so went to
// a connection that had no use for it. Those that end do not stay in the queue until then.
func TestNobodyStaysParkedWithoutAnAllowance(t *testing.T) {
	t.Parallel()
	m := newMemory()
	m.auto = applied
	b := start(t, Config{CommitDeadline: time.Minute}, m)
	b.budget.used.Add(b.budget.max)
	var clients []*client
	for i := range 3 {
		c, _ := dial(t, b, 4, fmt.Sprintf("c%d", i), connectOptions{})
		c.publish(pub{topic: topic1, qos: 1, id: 1})
		c.ping()
		clients = append(clients, c)
	}
	clients[0].Close()
	eventually(t, "a connection that ended is not in the queue", func() bool { return b.budget.parked.Load() == 2 })
	b.budget.used.Add(-b.budget.max)
	for _, c := range clients[1:] {
		c.expect(packets.Puback, 1)
	}
}

// TestALargePublishHasItsTurn: it needs most of the room, and others always have small ones
// for what is given back.
func TestALargePublishHasItsTurn(t *testing.T) {
	t.Parallel()
	m := newMemory()
	const small, large, crowd = 1000, 80_000, 300
	b := start(t, Config{InFlightBytesMax: 120_000, CommitDeadline: time.Minute, WaitBytesMax: 1 << 20}, m)
	var clients []*client
	for i := range 3 {
		c, _ := dial(t, b, 5, fmt.Sprintf("c%d", i), connectOptions{})
		for id := range uint16(crowd) {
			c.publish(pub{topic: topic1, payload: strings.Repeat("x", small), qos: 1, id: id + 1})
		}
		c.ping()
		clients = append(clients, c)
	}
	one, _ := dial(t, b, 4, "one", connectOptions{})
	one.publish(pub{topic: "devices/one/telemetry", payload: strings.Repeat("y", large), qos: 1, id: 1})
	one.ping()
	const flight, share = 120_000 / (small + publishOverhead), budgetShare/(small+publishOverhead) + 1
	c := connOf(t, b, "one")
	waits := func() bool {
		b.budget.mu.Lock()
		defer b.budget.mu.Unlock()
		return c.in.budgetPlace != nil
	}
	for n := 0; ; n++ {
		// On a busy machine a connection that was woken may not run for a while.
		eventually(t, "the large publish waits or was handed over", func() bool { return waits() || m.has("one") })
		h := m.next(t)
		h.apply()
		if h.Device != "one" {
			continue
		}
		if most := flight + 4*share; n > most {
			t.Errorf("%d small publishes came before the large one, want at most %d", n, most)
		}
		one.expect(packets.Puback, 1)
		for ; n < 3*crowd; n++ {
			m.next(t).apply()
		}
		break
	}
	for _, c := range clients {
		for id := range uint16(crowd) {
			c.expect(packets.Puback, id+1)
		}
	}
}
