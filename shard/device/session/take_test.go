package session

import (
	"testing"

	"github.com/sluice-iot/sluice/shard/device"
)

// A publish of QoS 2 that is sent again must not be queued once more for a subscriber that has moved.
func TestKeysOfPublishesFollowSessions(t *testing.T) {
	from, to, key := &Component{New()}, &Component{New()}, Key{Client: "pump", Number: 7}
	from.State.remember(key)
	for range 2 { // two shards had subscribers
		to.Take(from, &device.Move{Has: func(string) bool { return true }, Common: true})
	}
	if !to.State.repeats(key) || len(to.State.keys) != 1 {
		t.Errorf("the new shard has the keys %v, want that of %v once", to.State.keys, key)
	}
}
