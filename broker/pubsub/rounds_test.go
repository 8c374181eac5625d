package pubsub

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// testRounds announces each wait, and lets the test choose its delay.
type testRounds struct {
	reached
	delays  chan time.Duration
	batches atomic.Int32
}

func (r *testRounds) Delay(bool) time.Duration { return <-r.delays }

func (r *testRounds) Submit(id telemetry.ShardID, batch []byte, done func([]byte, error)) {
	r.batches.Add(1)
	r.reached.Submit(id, batch, done)
}

func TestDurableQueuesShareCommonRounds(t *testing.T) {
	n := newFleet(t, 1).nodes[0]
	rounds := &testRounds{reached: reached{n}, delays: make(chan time.Duration)}
	n.hub.cfg.Rounds = rounds
	ref := session.Ref{Client: "backend", Epoch: n.connect("backend").Epoch}
	n.change(ref, "devices/+/telemetry")
	published := 0
	var committed atomic.Int64
	publish := func(count int, inRound bool) {
		for range count {
			m := &session.Message{Topic: fmt.Sprintf("devices/d%d/telemetry", published), Payload: []byte("{}"), QoS: 1, InRound: inRound}
			n.hub.Publish(m, session.Key{}, func(error) { committed.Add(1) })
			published++
		}
	}
	awaitQueued := func(what string) {
		eventually(t, what, func() bool { return int(committed.Load()) == published && n.hub.idle() })
	}
	publish(1, false)
	awaitQueued("an ordinary message does not wait")

	publish(20, true)
	rounds.delays <- time.Millisecond
	awaitQueued("the round commits its messages")
	eventually(t, "the subscriber has them", func() bool { return len(n.seen(&n.queued)) == published })

	publish(1, true)
	rounds.delays <- time.Hour
	publish(1, false)
	awaitQueued("the message of a busy client ends the wait")

	publish(1, true)
	rounds.delays <- time.Hour
	publish(DeferredMax-1, true)
	awaitQueued("a full batch ends the wait")

	n.hub.AckLater(ref, 1)
	rounds.delays <- time.Hour
	if resumed := n.connect("backend"); resumed.First != 2 {
		t.Errorf("the session resumes at message %d, want 2: a reconnect must take the acknowledgement along", resumed.First)
	}
	if got := rounds.batches.Load(); got != 1 {
		t.Errorf("%d batches were part of a round, want 1", got)
	}
}
