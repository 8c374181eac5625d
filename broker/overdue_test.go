package broker

import (
	"testing"
	"time"

	"github.com/sluice-iot/sluice/shard/device/session"
)

// stalledRouting is a cluster with a subscriber that no message reaches.
type stalledRouting struct{ Cluster }

func (stalledRouting) Wanted() bool { return true }

func (stalledRouting) Publish(*session.Message, session.Key, func(error)) {}

func TestOverduePublishHasOneDeadlineForItsRouting(t *testing.T) {
	t.Parallel()
	m := newMemory()
	const deadline = 200 * time.Millisecond
	b := startWith(t, Config{CommitDeadline: deadline, Progress: time.Now}, m, func(c Cluster) Cluster { return stalledRouting{c} })
	device, _ := dial(t, b, 5, "c1", connectOptions{})
	device.publish(pub{topic: topic1, qos: 1, id: 1})
	queued := m.next(t)
	time.Sleep(overloadDeadlines*deadline + deadline/2) // between two checks of the deadline

	committed := time.Now()
	queued.apply()
	device.closed(0x89)
	if waited := time.Since(committed); waited < deadline {
		t.Errorf("closed %v after the commit, want at least %v", waited, deadline)
	}
}
