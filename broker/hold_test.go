package broker

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
)

// TestOldClientWaitsWhileNoNodeHasRoom: it cannot be told, and closed it would only come again.
func TestOldClientWaitsWhileNoNodeHasRoom(t *testing.T) {
	t.Parallel()
	const deadline = time.Second
	var full atomic.Bool
	full.Store(true)
	m := newMemory()
	m.auto = applied
	b := start(t, Config{CommitDeadline: deadline, Full: full.Load}, m)
	c, _ := dial(t, b, 4, "old", connectOptions{})
	for id := range uint16(3) {
		c.publish(pub{topic: topic1, payload: "{}", qos: 1, id: id + 1})
	}
	c.quiet(2 * deadline)
	c.ping()
	if n := m.count(); n != 0 {
		t.Errorf("%d publishes reached the log", n)
	}
	full.Store(false)
	for id := range uint16(3) {
		c.expect(packets.Puback, id+1)
	}
}
