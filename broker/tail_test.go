package broker

import (
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/telemetry"
)

// TestWhatWasSentBeforeTheEndIsHandedOver: publishes wait in the connection while its window is full.
func TestWhatWasSentBeforeTheEndIsHandedOver(t *testing.T) {
	t.Parallel()
	const sent = 6 // in turn of QoS 0 and 1
	for name, k := range map[string]struct {
		goodbye bool
		want    int
	}{"DISCONNECT": {true, sent}, "lost connection": {false, 1 + sent/2}} { // the first one was handed over before
		t.Run(name, func(t *testing.T) {
			m := newMemory()
			b := start(t, Config{Window: 1}, m)
			c, _ := dial(t, b, 4, "c1", connectOptions{})
			c.publish(pub{topic: topic1, qos: 1, id: 9})
			first := m.next(t)
			for i := range sent - 1 {
				c.publish(pub{topic: topic1, qos: byte(i % 2), id: uint16(i + 1)})
			}
			c.ping()
			if k.goodbye {
				c.send([]byte{packets.Disconnect << 4, 0})
			}
			c.Close()
			eventually(t, "the connection has ended", func() bool { return b.Stats().Connections == 0 })
			first.apply()
			for range k.want - 1 {
				m.next(t).apply()
			}
			eventually(t, "nothing waits", func() bool { s := b.Stats(); return s.Waiting == 0 && s.InFlight == 0 })
			m.none(t, 10*time.Millisecond)
		})
	}
}

func TestWhatWaitsBehindTheEndIsGivenUpInTime(t *testing.T) {
	t.Parallel()
	m := newMemory()
	b := start(t, Config{Window: 1, CommitDeadline: 200 * time.Millisecond}, m)
	c, _ := dial(t, b, 4, "c1", connectOptions{})
	for i := range 3 {
		c.publish(pub{topic: topic1, qos: 1, id: uint16(i + 1)})
	}
	stuck := m.next(t)
	c.send([]byte{packets.Disconnect << 4, 0})
	eventually(t, "nothing waits", func() bool { return b.Stats().Waiting == 0 && b.Stats().Connections == 0 })
	stuck.decide(telemetry.Result{Applied: 1})
	m.none(t, 10*time.Millisecond)
}
