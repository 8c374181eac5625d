package broker

import (
	"cmp"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestTheDeadlineWaitsWhileLatePublishesAreCommitted(t *testing.T) {
	t.Parallel()
	m := newMemory()
	const deadline = 6 * time.Second // the first publish must be committed in its second half
	b := start(t, Config{CommitDeadline: deadline}, m)
	slow, _ := dial(t, b, 5, "c1", connectOptions{})
	stuck, _ := dial(t, b, 5, "c2", connectOptions{})
	slow.publish(pub{topic: topic1, qos: 1, id: 1})
	first := m.next(t)
	stuck.publish(pub{topic: topic1, qos: 1, id: 1})
	second := m.next(t)
	time.Sleep(deadline / 2)
	committed := time.Now()
	first.apply()
	slow.expect(packets.Puback, 1)
	stuck.closed(0x89)
	if d := time.Since(committed); d < deadline {
		t.Errorf("closed %v after another publish was committed late, want %v", d, deadline)
	}
	second.apply()
}

func TestTheDeadlineBeginsWhenTheReplayIsOver(t *testing.T) {
	t.Parallel()
	m := newMemory()
	const deadline = 300 * time.Millisecond
	var over atomic.Pointer[time.Time]
	b := start(t, Config{CommitDeadline: deadline, Replayed: func() time.Time { return *cmp.Or(over.Load(), new(time.Now())) }}, m)
	patient, _ := dial(t, b, 5, "c1", connectOptions{})
	stuck, _ := dial(t, b, 5, "c2", connectOptions{})
	patient.publish(pub{topic: topic1, qos: 1, id: 1})
	first := m.next(t)
	stuck.publish(pub{topic: topic1, qos: 1, id: 1})
	second := m.next(t)
	defer second.apply()
	time.Sleep((overloadDeadlines + 1) * deadline)
	first.apply()
	patient.expect(packets.Puback, 1)

	over.Store(new(time.Now()))
	stuck.closed(0x89)
	if d := time.Since(*over.Load()); d < deadline {
		t.Errorf("closed %v after the replay, want %v", d, deadline)
	}
}

func TestOnlyWhatCanBeAnsweredWaitsForTheReplay(t *testing.T) {
	t.Parallel()
	m := newMemory()
	b := start(t, Config{CommitDeadline: 300 * time.Millisecond, Replayed: time.Now}, m)
	gone, _ := dial(t, b, 5, "c1", connectOptions{})
	gone.publish(pub{topic: topic1, qos: 1, id: 1})
	defer m.next(t).apply()
	gone.send(packet(packets.Disconnect<<4, nil))
	eventually(t, "the connection of a client that has gone is let go", func() bool { return len(b.all()) == 0 })

	unknown, _ := dial(t, b, 5, "c2", connectOptions{})
	unknown.publish(pub{topic: topic1, qos: 1, id: 1})
	m.next(t).decide(telemetry.Result{Unknown: 1})
	unknown.closed(0x89)
}

func TestTelemetryWaitsWhileAllShardsMakeProgress(t *testing.T) {
	t.Parallel()
	m := newMemory()
	const deadline = 200 * time.Millisecond
	var stalled atomic.Pointer[time.Time]
	progress := func() time.Time { return *cmp.Or(stalled.Load(), new(time.Now())) }
	b := start(t, Config{CommitDeadline: deadline, Progress: progress}, m)
	queued, _ := dial(t, b, 5, "c1", connectOptions{})
	queued.publish(pub{topic: topic1, qos: 1, id: 1})
	first := m.next(t)

	unknown, _ := dial(t, b, 5, "c2", connectOptions{})
	unknown.publish(pub{topic: topic1, qos: 1, id: 1})
	m.next(t).decide(telemetry.Result{Unknown: 1})
	unknown.closed(0x89)

	time.Sleep(overloadDeadlines * deadline)
	first.apply()
	queued.expect(packets.Puback, 1)

	stalled.Store(new(time.Now()))
	queued.publish(pub{topic: topic1, qos: 1, id: 2})
	defer m.next(t).apply()
	queued.closed(0x89)
}
