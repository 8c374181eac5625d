package pubsub

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/shard/device/session"
)

// acknowledged publishes with QoS 1 and returns how long the answer takes.
func (n *testNode) acknowledged(topic, payload string) time.Duration {
	n.f.t.Helper()
	began, done := time.Now(), make(chan error, 1)
	n.hub.Publish(&session.Message{Topic: topic, Payload: []byte(payload), QoS: 1}, session.Key{}, func(err error) { done <- err })
	select {
	case err := <-done:
		if err != nil {
			n.f.t.Fatal(err)
		}
	case <-time.After(patience):
		n.f.t.Fatalf("no answer within %v", patience)
	}
	return time.Since(began)
}

// TestWhatFollowsAnAcknowledgementComesBehindIt: two clients on two nodes switch something, one after the other.
func TestWhatFollowsAnAcknowledgementComesBehindIt(t *testing.T) {
	f := newFleet(t, 3)
	f.nodes[2].subscribe("switch/#")
	var want []string
	for i := range 500 {
		for from, state := range []string{"on", "off"} {
			want = append(want, fmt.Sprint(i, " ", state))
			f.nodes[from].acknowledged("switch/1", want[len(want)-1])
		}
	}
	if got := f.nodes[2].received(); !slices.Equal(got, want) {
		at := 0
		for at < min(len(got), len(want)) && got[at] == want[at] {
			at++
		}
		t.Fatalf("%d of %d messages arrived when the last was acknowledged, in their order up to %d", len(got), len(want), at)
	}
}

// TestANodeThatStandsStillDelaysNobodyForLong: telemetry does not wait for it at all.
func TestANodeThatStandsStillDelaysNobodyForLong(t *testing.T) {
	f := newFleet(t, 2)
	f.nodes[1].subscribe("#")
	release := make(chan struct{})
	defer close(release)
	f.nodes[1].mu.Lock()
	f.nodes[1].hold = release
	f.nodes[1].mu.Unlock()
	for range 3 {
		if d := f.nodes[0].acknowledged("devices/d/telemetry", "{}"); d >= nodesMax {
			t.Errorf("telemetry is answered after %v", d)
		}
	}
	if d := f.nodes[0].acknowledged("lamp", "on"); d < nodesMax/2 {
		t.Errorf("a message is acknowledged after %v, before its subscriber's node has it", d)
	}
	began := time.Now()
	for range 20 {
		f.nodes[0].acknowledged("lamp", "off")
	}
	if d := time.Since(began); d > 5*nodesMax {
		t.Errorf("20 more messages are acknowledged after %v", d)
	}
}

// TestNobodyWaitsBehindALongQueue: who publishes one message after the other would do so once a second.
func TestNobodyWaitsBehindALongQueue(t *testing.T) {
	f := newFleet(t, 2)
	f.nodes[1].subscribe("#")
	release := make(chan struct{})
	defer close(release)
	f.nodes[1].mu.Lock()
	f.nodes[1].hold = release
	f.nodes[1].mu.Unlock()
	block := string(make([]byte, 256<<10))
	for range 2 * outboxBytesDefault / 4 / len(block) {
		f.nodes[0].publish("bulk", block)
	}
	if d := f.nodes[0].acknowledged("lamp", "on"); d >= nodesMax {
		t.Errorf("the answer takes %v", d)
	}
}
