package ingest

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// budgetNode is a pipeline whose commits take 8 ms, and twice that in a common round.
type budgetNode struct {
	*Pipeline
	blocks, inRounds atomic.Int64
}

func newBudgetNode(t *testing.T, period time.Duration) *budgetNode {
	n := new(budgetNode)
	n.Pipeline = open(t, routerFunc(func(_ telemetry.ShardID, data []byte, done func([]byte, error)) {
		delay := 8 * time.Millisecond
		n.blocks.Add(1)
		if block.InRound(data) {
			n.inRounds.Add(1)
			delay *= 2
		}
		time.AfterFunc(delay, func() { done(encoded(readings.Result{Status: readings.StatusApplied}), nil) })
	}), func(c *Config) {
		c.BytesOpenMax = 1 << 30
		c.Linger = max(2*time.Millisecond, period/2)
		c.RoundPeriod = period
	})
	t.Cleanup(n.Close)
	return n
}

func (n *budgetNode) send(http bool, client string, device int, done func()) {
	pub := &telemetry.Publish{Device: fmt.Sprint("d", device), Payload: []byte(`{"sensors":{"t":1}}`), Received: start, QoS: 1}
	if http {
		pub.RemoteAddr = client
	} else {
		pub.Client = client
		pub.Topic = "devices/" + pub.Device + "/telemetry"
		pub.Transmission.Sequence = 2
	}
	n.Publish(pub, func(telemetry.Result) { done() })
}

// timers are clients that publish whether or not they have acknowledgements.
type timers struct {
	clients int
	rate    float64 // of all together
	regular bool
	http    bool
}

func (f timers) run(n *budgetNode, duration time.Duration) {
	random := rand.New(rand.NewPCG(1, 2))
	for i, end := 0, time.Now().Add(duration); time.Now().Before(end); i++ {
		client, pause := random.IntN(f.clients), random.ExpFloat64()
		if f.regular {
			client, pause = i%f.clients, 1
		}
		n.send(f.http, fmt.Sprint("timer", client), i, func() {})
		time.Sleep(time.Duration(pause / f.rate * float64(time.Second)))
	}
}

// backlog is a group of clients that keep their windows full.
type backlog struct {
	clients, window int
	roundTrip       time.Duration
	http            bool
}

// rate returns the messages of one second beside a sparse fleet, after one second to settle.
func (b backlog) rate(t *testing.T, period time.Duration) int64 {
	var sent atomic.Int64
	synctest.Test(t, func(t *testing.T) {
		n, began := newBudgetNode(t, period), time.Now()
		var running sync.WaitGroup
		running.Go(func() { timers{clients: 100_000, rate: 300, http: b.http}.run(n, 2*time.Second) })
		for i := range b.clients * b.window {
			running.Go(func() {
				client := fmt.Sprint("backlog", i/b.window)
				acknowledged := make(chan struct{})
				for time.Since(began) < 2*time.Second {
					n.send(b.http, client, i, func() { acknowledged <- struct{}{} })
					<-acknowledged
					time.Sleep(b.roundTrip)
					if time.Since(began) > time.Second {
						sent.Add(1)
					}
				}
			})
		}
		running.Wait()
		drain(t, n.Pipeline)
	})
	return sent.Load()
}

func TestCommonRoundsDoNotThrottleBusyClients(t *testing.T) {
	const near = 300 * time.Microsecond
	cases := []backlog{{1, 1, near, true}, {50, 1, near, true}, {2, 20, near, true}}
	for _, window := range []int{1, 2, 20} {
		for _, clients := range []int{1, 2, 10, 50} {
			cases = append(cases, backlog{clients, window, near, false})
		}
		for _, roundTrip := range []time.Duration{15, 40, 90} {
			cases = append(cases, backlog{2, window, roundTrip * time.Millisecond, false})
		}
	}
	for _, b := range cases {
		if usual, got := b.rate(t, 0), b.rate(t, testPeriod); got*10 < usual*8 {
			t.Errorf("%+v: %d messages a second, want 0.8 of the %d without common rounds", b, got, usual)
		}
	}
}

func TestCommonRoundsDoNotThrottleUnusualLoops(t *testing.T) {
	for name, loop := range map[string]struct {
		window    int
		work      time.Duration
		reconnect bool
		want      int // per second without common rounds
	}{
		"work before each publish":     {2, 15 * time.Millisecond, false, 66},
		"a client ID for each publish": {1, 4 * time.Millisecond, true, 83},
	} {
		synctest.Test(t, func(t *testing.T) {
			const seconds = 5
			n := newBudgetNode(t, testPeriod)
			var running sync.WaitGroup
			running.Go(func() { timers{clients: 100_000, rate: 300}.run(n, seconds*time.Second) })
			window := make(chan struct{}, loop.window)
			sent := 0
			for began := time.Now(); time.Since(began) < seconds*time.Second; sent++ {
				window <- struct{}{}
				time.Sleep(loop.work)
				pub := &telemetry.Publish{Client: "loop", Device: "d", Topic: "devices/d/telemetry", Payload: []byte(`{"sensors":{"t":1}}`), Received: start, QoS: 1}
				pub.Transmission.Sequence = uint32(sent + 1)
				if loop.reconnect {
					pub.Client = fmt.Sprint("loop", sent)
					pub.Transmission.Sequence = 1
				}
				n.Publish(pub, func(telemetry.Result) { <-window })
			}
			running.Wait()
			drain(t, n.Pipeline)
			if sent*10 < loop.want*seconds*8 {
				t.Errorf("%s: %d messages a second, want 0.8 of %d", name, sent/seconds, loop.want)
			}
		})
	}
}

func TestClientsWithTimersStayInCommonRounds(t *testing.T) {
	for _, fleet := range []timers{
		{clients: 100_000, rate: 300},
		{clients: 100_000, rate: 300, http: true},
		{clients: 300, rate: 300},
		{clients: 2, rate: 200},
		{clients: 6, rate: 300},
		{clients: 2, rate: 200, regular: true},
		{clients: 30, rate: 300, regular: true},
		{clients: 75, rate: 300, regular: true},
	} {
		var n *budgetNode
		synctest.Test(t, func(t *testing.T) {
			n = newBudgetNode(t, testPeriod)
			fleet.run(n, 30*time.Second)
			n.blocks.Store(0)
			n.inRounds.Store(0)
			fleet.run(n, time.Minute)
			drain(t, n.Pipeline)
		})
		if all, inRounds := n.blocks.Load(), n.inRounds.Load(); inRounds*100 < all*95 {
			t.Errorf("%+v: %d of %d blocks are in rounds, want 95%%", fleet, inRounds, all)
		}
	}
}

func TestBridgeKeepsUpInCommonRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newBudgetNode(t, testPeriod)
		queue := make(chan int, 1000) // the defaults of Mosquitto
		window := make(chan struct{}, 20)
		var running sync.WaitGroup
		running.Go(func() {
			for device := range queue {
				window <- struct{}{}
				n.send(false, "bridge", device, func() { time.AfterFunc(time.Millisecond, func() { <-window }) })
			}
		})
		for _, rate := range []int{100, 390, 1000, 430, 600} {
			longest := 0
			for i := range 25 * rate {
				queue <- i % 100
				longest = max(longest, len(queue))
				time.Sleep(time.Second / time.Duration(rate))
			}
			if longest > cap(queue)/2 {
				t.Errorf("at %d messages a second, %d waited in the bridge", rate, longest)
			}
		}
		close(queue)
		running.Wait()
		drain(t, n.Pipeline)
	})
}

// A window can be spread over several rounds, and stays so because each publish follows its own acknowledgement.
func TestCommonRoundsDoNotThrottleSplitWindows(t *testing.T) {
	const window = 20
	const roundTrip = 90 * time.Millisecond
	const unthrottled = int64(2 * time.Second * window / (roundTrip + 8*time.Millisecond))
	for _, groups := range [][]int{{1, 19}, {19, 1}, {10, 10}, {1, 0, 19}, {1, 1, 18}, {1, 18, 1}, {18, 1, 1}, {2, 5, 13}, {7, 7, 6}} {
		var sent atomic.Int64
		synctest.Test(t, func(t *testing.T) {
			n := newBudgetNode(t, testPeriod)
			began := time.Now()
			var running sync.WaitGroup
			running.Go(func() { timers{clients: 100_000, rate: 300}.run(n, 4*time.Second) })
			time.Sleep(2*testPeriod + time.Millisecond)
			for _, size := range groups {
				for i := range size {
					running.Go(func() {
						acknowledged := make(chan struct{})
						for time.Since(began) < 4*time.Second {
							if time.Since(began) >= 2*time.Second {
								sent.Add(1)
							}
							n.send(false, "backlog", i, func() { acknowledged <- struct{}{} })
							<-acknowledged
							time.Sleep(roundTrip)
						}
					})
				}
				time.Sleep(testPeriod)
			}
			running.Wait()
			drain(t, n.Pipeline)
		})
		if got := sent.Load(); got*10 < unthrottled*9 {
			t.Errorf("window split as %v: %d messages in two seconds, want 0.9 of %d", groups, got, unthrottled)
		}
	}
}
