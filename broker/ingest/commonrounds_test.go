package ingest

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

const (
	testPeriod = 50 * time.Millisecond
	testCommit = 2 * time.Millisecond
	testSkew   = 7 * time.Millisecond
)

// roundsNode is a pipeline with common rounds. Shard 2 takes stall longer to commit.
type roundsNode struct {
	*Pipeline
	stall time.Duration

	mu               sync.Mutex
	inRounds, others int
	slowest          time.Duration // of the fleet, outside shard 2
}

func newRoundsNode(t *testing.T) *roundsNode {
	n := new(roundsNode)
	clock := func() time.Time { return time.Now().Add(testSkew) }
	n.Pipeline = open(t, routerFunc(func(id telemetry.ShardID, data []byte, done func([]byte, error)) {
		n.mu.Lock()
		defer n.mu.Unlock()
		delay := testCommit
		if id == 2 {
			delay += n.stall
		}
		if !block.InRound(data) {
			n.others++
		} else if n.inRounds++; n.stall == 0 && clock().UnixNano()%int64(testPeriod) != 0 {
			t.Errorf("a round began at %v on the common clock", clock())
		}
		time.AfterFunc(delay, func() { done(encoded(readings.Result{Status: readings.StatusApplied}), nil) })
	}), func(c *Config) {
		c.BytesOpenMax = 1 << 30
		c.Linger = testPeriod / 2
		c.RoundPeriod, c.RoundClock = testPeriod, clock
	})
	t.Cleanup(n.Close)
	return n
}

func (n *roundsNode) send(client string, done func()) {
	pub := &telemetry.Publish{Client: client, Device: client, Topic: "devices/" + client + "/telemetry", Payload: []byte(`{"sensors":{"t":1}}`), Received: start, QoS: 1}
	pub.Transmission.Sequence = 2
	n.Publish(pub, func(telemetry.Result) { done() })
}

// fleet sends a message every millisecond for two seconds.
func (n *roundsNode) fleet(clients int) {
	for i := range 2000 {
		client, began := fmt.Sprint("d", i%clients), time.Now()
		n.send(client, func() {
			n.mu.Lock()
			defer n.mu.Unlock()
			if telemetry.ShardOf(client, 3) != 2 {
				n.slowest = max(n.slowest, time.Since(began))
			}
		})
		time.Sleep(time.Millisecond)
	}
}

// synchronous waits for each acknowledgement and a pause, and returns the messages of two seconds.
func (n *roundsNode) synchronous(client string, pause time.Duration) (sent int) {
	for began := time.Now(); time.Since(began) < 2*time.Second; sent++ {
		acknowledged := make(chan struct{})
		n.send(client, func() { close(acknowledged) })
		<-acknowledged
		time.Sleep(pause)
	}
	return sent
}

func TestBusyNodeSendsOnlyInCommonRounds(t *testing.T) {
	for _, clients := range []int{1, 10, 2000} {
		synctest.Test(t, func(t *testing.T) {
			n := newRoundsNode(t)
			n.fleet(clients)
			drain(t, n.Pipeline)
			if n.others > 1 || n.inRounds < 40 || n.inRounds > 3*41 || n.slowest > testPeriod+testCommit {
				t.Errorf("%d clients: %d blocks in rounds, %d others, slowest %v", clients, n.inRounds, n.others, n.slowest)
			}
		})
	}
}

func TestCommonRoundsDoNotWaitForAStalledShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newRoundsNode(t)
		n.stall = 3 * time.Second
		n.fleet(100)
		drain(t, n.Pipeline)
		if n.slowest > testPeriod+testCommit {
			t.Errorf("a healthy shard took %v", n.slowest)
		}
	})
}

func TestSynchronousClientDoesNotWaitForCommonRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newRoundsNode(t)
		if got := n.synchronous("lone", 38*time.Millisecond); got != 50 {
			t.Errorf("a distant client on a quiet node sent %d messages, want 50", got)
		}
		var running sync.WaitGroup
		running.Go(func() { n.fleet(2000) })
		time.Sleep(10 * time.Millisecond)
		if got := n.synchronous("lone", 0); got < 850 {
			t.Errorf("beside a fleet it sent %d messages, want nearly 1,000", got)
		}
		running.Wait()
		drain(t, n.Pipeline)
	})
}
