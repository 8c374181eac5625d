package broker

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/broker/restraint"
	"github.com/sluice-iot/sluice/telemetry"
)

// arrays is an ingest path that finds 100 messages and 400 readings in every publish.
type arrays struct{}

func (arrays) Publish(p *telemetry.Publish, done func(telemetry.Result)) {
	p.Readings = 400
	done(telemetry.Result{Applied: 100})
}

func (arrays) Disconnected(string, telemetry.Transmission, telemetry.ShardMask) {}

func TestALimitSlowsItsSenderPastTheCommitDeadlineAndLosesNothing(t *testing.T) {
	t.Parallel()
	for _, version := range []byte{4, 5} {
		limits := restraint.New()
		if err := limits.UseLimits(map[string]string{"it": `{"device":"site","readings_per_second":0.1}`}); err != nil {
			t.Fatal(err)
		}
		b := start(t, Config{Restraints: limits, CommitDeadline: 2 * time.Second}, arrays{})
		gateway, _ := dial(t, b, version, "bridge", connectOptions{})
		for id := range uint16(3) {
			gateway.publish(pub{topic: "gateways/site/telemetry", payload: "[]", qos: 1, id: id + 1})
			if id == 0 {
				gateway.expect(packets.Puback, 1)
			}
		}
		top := b.Usage(1).Clients
		if len(top) != 1 || top[0].Client != "bridge" || top[0].Gateway != "site" || top[0].Readings != 4*top[0].Messages {
			t.Errorf("got %+v, want the bridge with its gateway and four readings per message", top)
		}
		other, _ := dial(t, b, version, "other", connectOptions{})
		other.publish(pub{topic: "gateways/other/telemetry", payload: "[]", qos: 1, id: 1})
		other.expect(packets.Puback, 1)
		gateway.quiet(2500 * time.Millisecond)
		gateway.ping()
		if err := limits.UseLimits(nil); err != nil {
			t.Fatal(err)
		}
		for id := uint16(2); id <= 3; id++ {
			if ack := gateway.expect(packets.Puback, id); ack.ReasonCode != 0 {
				t.Errorf("MQTT %d: got %s, want success", version, describe(ack))
			}
		}
	}
}

func TestABlockClosesAndRefusesOnlyItsClient(t *testing.T) {
	t.Parallel()
	blocks, told := restraint.New(), make(chan string, 4)
	b := start(t, Config{Restraints: blocks, Blocked: func(client string, _ net.Addr, block, _ string) { told <- client + " " + block }}, newMemory())
	loop, _ := dial(t, b, 5, "loop", connectOptions{})
	other, _ := dial(t, b, 5, "other", connectOptions{})
	if err := blocks.UseBlocks(map[string]string{"it": `{"client":"loop","until":"2999-01-01T00:00:00Z"}`}); err != nil {
		t.Fatal(err)
	}
	b.CloseBlocked()
	if pk := loop.read(); pk.FixedHeader.Type != packets.Disconnect || pk.ReasonCode != packets.ErrNotAuthorized.Code {
		t.Errorf("got %s, want DISCONNECT 0x87", describe(pk))
	}
	other.ping()
	_, ack := dial(t, b, 5, "loop", connectOptions{wantRefuse: true})
	if ack.ReasonCode != packets.ErrBanned.Code || !strings.Contains(ack.Properties.ReasonString, "2999-01-01") {
		t.Errorf("got %s, want 0x8A with the end of the block", describe(ack))
	}
	if got := <-told; got != "loop it" {
		t.Errorf("reported %q, want the client and the block", got)
	}
}

// serial is an ingest path that commits one publish at a time, at 20 MB/s.
type serial struct {
	mu   sync.Mutex
	free time.Time
}

func (s *serial) Publish(p *telemetry.Publish, done func(telemetry.Result)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := time.Now(); s.free.Before(now) {
		s.free = now
	}
	s.free = s.free.Add(time.Duration(len(p.Payload)) * 50 * time.Nanosecond)
	time.AfterFunc(time.Until(s.free)+time.Millisecond, func() { done(telemetry.Result{Applied: 1}) })
}

func (*serial) Disconnected(string, telemetry.Transmission, telemetry.ShardMask) {}

// pipeClient connects without a socket, for tests in virtual time.
func pipeClient(t *testing.T, b *Broker, id string) *client {
	here, there := net.Pipe()
	b.track()
	go b.serve(t.Context(), there, &Endpoint{}, b.halfOpen.enter(there))
	return mustHello(t, here, id)
}

// backlogAndProbe runs a backlog for 20 s on one broker. Unless probed is negative, a quiet client publishes on the broker
// of that number. It returns the arrays that were acknowledged, and the quiet client's median latency.
func backlogAndProbe(t *testing.T, share float64, probed int) (arrays int, median time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		shards, hubs := &serial{}, [2]*Broker{}
		for i := range hubs {
			hub := alone(t)
			peer := func(context.Context) Contention { return hubs[1-i].Contention() }
			b, err := New(quietLog, nil, Config{BusyShare: share, PeerContention: peer}, shards, hub)
			if err != nil {
				t.Fatal(err)
			}
			hub.Start(b)
			hubs[i] = b
			defer b.Close()
		}
		end := time.Now().Add(20 * time.Second)
		var clients sync.WaitGroup
		gateway := pipeClient(t, hubs[0], "gateway")
		window, payload := make(chan uint16, 19), strings.Repeat("x", 80_000)
		clients.Go(func() {
			defer close(window)
			for id := uint16(1); time.Now().Before(end); id++ {
				window <- id
				gateway.publish(pub{topic: "gateways/g/telemetry", payload: payload, qos: 1, id: id})
			}
		})
		clients.Go(func() {
			for id := range window {
				gateway.expect(packets.Puback, id)
				arrays++
			}
		})
		if probed >= 0 {
			median = medianLatency(pipeClient(t, hubs[probed], "quiet"), end)
		}
		clients.Wait()
	})
	return arrays, median
}

func medianLatency(c *client, end time.Time) time.Duration {
	var took []time.Duration
	for next := time.Now(); next.Before(end); next = next.Add(250 * time.Millisecond) {
		time.Sleep(time.Until(next))
		began := time.Now()
		c.publish(pub{topic: "devices/quiet/telemetry", payload: "{}", qos: 1, id: 1})
		c.expect(packets.Puback, 1)
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	return took[len(took)/2]
}

func TestAQuietClientPassesABacklogOnAnyNode(t *testing.T) {
	t.Parallel()
	const share, idle = 0.25, time.Millisecond
	full, behind := backlogAndProbe(t, 1, 0)
	if behind < 20*idle {
		t.Fatalf("without rests the median is %v: the backlog does no harm", behind)
	}
	if alone, _ := backlogAndProbe(t, share, -1); alone < full*99/100 {
		t.Errorf("alone, the backlog sends %d arrays, want %d", alone, full)
	}
	for node := range 2 {
		if sent, median := backlogAndProbe(t, share, node); median > 3*idle || float64(sent) < 0.8*share*float64(full) {
			t.Errorf("quiet client on node %d: median %v, want at most %v; the backlog sends %d of %d arrays", node, median, 3*idle, sent, full)
		}
	}
}

// unhurried is an ingest path with spare capacity and a latency budget of 50 ms.
type unhurried struct{ arrays }

func (unhurried) Publish(_ *telemetry.Publish, done func(telemetry.Result)) {
	time.AfterFunc(60*time.Millisecond, func() { done(telemetry.Result{Applied: 1}) })
}

func TestABridgeKeepsItsRateBesideAnUnharmedClient(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const rate, seconds = 800, 30
		hub := alone(t)
		b, err := New(quietLog, nil, Config{BusyShare: 0.25, LatencyBudget: 50 * time.Millisecond}, unhurried{}, hub)
		if err != nil {
			t.Fatal(err)
		}
		hub.Start(b)
		defer b.Close()
		bridge, quiet, began := pipeClient(t, b, "bridge"), pipeClient(t, b, "quiet"), time.Now()
		var clients sync.WaitGroup
		clients.Go(func() {
			for i := range rate * seconds {
				time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / rate)))
				bridge.publish(pub{topic: "gateways/g/telemetry", payload: strings.Repeat("x", 4000), qos: 1, id: uint16(i + 1)})
			}
		})
		clients.Go(func() {
			for range seconds / 5 {
				quiet.publish(pub{topic: "devices/quiet/telemetry", payload: "{}", qos: 1, id: 1})
				quiet.expect(packets.Puback, 1)
				time.Sleep(4 * time.Second)
			}
		})
		for i := range rate * seconds {
			bridge.expect(packets.Puback, uint16(i+1))
		}
		if took := time.Since(began); took > seconds*time.Second*100/95 {
			t.Errorf("the bridge has needed %v for the messages of %d s", took, seconds)
		}
		clients.Wait()
	})
}

func TestRestsEndIfQuietClientsAreUnharmed(t *testing.T) {
	t.Parallel()
	const turn = yieldPeriod / 4
	for slowdown, want := range map[time.Duration]Contention{1: QuietUnharmed, 3: QuietHarmed} {
		var y yielding
		y.quietUntil.Store(1)
		for range harmSamples {
			y.observe(time.Unix(0, 0), slowdown*time.Millisecond, turn)
			y.observe(time.Unix(0, int64(yieldPeriod-1)), time.Millisecond, turn)
		}
		if got := y.local(0); got != want {
			t.Errorf("%d times slower: got contention %d, want %d", slowdown, got, want)
		}
	}
}
