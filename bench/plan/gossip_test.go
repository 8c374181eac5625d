package plan

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/internal/testing/simnet"
	"github.com/sluice-iot/sluice/telemetry"
)

// member is a node that does nothing but gossip.
type member struct {
	*gossip.Gossip
	id   telemetry.NodeID
	host string
	off  atomic.Bool  // it has lost power: it sends nothing, and refuses nothing
	sent atomic.Int64 // bytes; of datagrams with their UDP and IP headers

	mu      sync.Mutex
	view    map[telemetry.NodeID]gossip.State
	states  [3]int // how many of the view are in each
	wronged int    // times that it has doubted a member that runs
}

type members struct {
	net    *simnet.Net
	all    []*member
	byAddr map[string]*member
	byID   map[telemetry.NodeID]*member
}

func (m *member) addr() string { return m.host + ":7401" }

func newMembers(n int) *members {
	ms := &members{net: simnet.New(rand.New(rand.NewPCG(1, 2))), byAddr: map[string]*member{}, byID: map[telemetry.NodeID]*member{}}
	ms.net.Delay(200*time.Microsecond, time.Millisecond) // one way, as between the zones of a region
	for i := range n {
		m := &member{id: telemetry.NodeID(fmt.Sprint("n", i)), host: fmt.Sprintf("10.%d.%d.%d", i%3, i/250, 1+i%250), view: map[telemetry.NodeID]gossip.State{}}
		ms.all, ms.byAddr[m.addr()], ms.byID[m.id] = append(ms.all, m), m, m
	}
	return ms
}

// counted is the dialled end of a stream.
type counted struct {
	net.Conn
	here, there *member
}

func (c counted) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.here.sent.Add(int64(n))
	return n, err
}

func (c counted) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.there.sent.Add(int64(n))
	return n, err
}

// start runs member i, with a seed in each zone.
func (ms *members) start(t *testing.T, i int) {
	m := ms.all[i]
	send := func(to string, data []byte) {
		if !m.off.Load() {
			m.sent.Add(int64(len(data)) + 28)
			ms.net.Send(m.addr(), to, data)
		}
	}
	dial := func(ctx context.Context, to string) (net.Conn, error) {
		if m.off.Load() || ms.byAddr[to].off.Load() {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		c, err := ms.net.Dial(m.host)(ctx, to)
		if err != nil {
			return nil, err
		}
		return counted{c, m, ms.byAddr[to]}, nil
	}
	var err error
	m.Gossip, err = gossip.New(slog.New(slog.DiscardHandler), nil, gossip.Config{
		Bind: m.addr(), Seeds: []string{ms.all[0].addr(), ms.all[1].addr(), ms.all[2].addr()}, Secret: []byte("sixteen bytes or more"),
		Transport: ms.net.Memberlist(m.addr(), send, dial),
		Self: gossip.Member{
			Peer: fmt.Sprintf("%s.%08x", m.id, i+1), Zone: telemetry.Zone(fmt.Sprint("eu-central-1", i%3)), ClusterID: "0123456789abcdef", Version: "1.0.0",
			Mux: m.host + ":7400", MQTT: m.host + ":1883", HTTP: m.host + ":8080",
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	m.Subscribe(func(e gossip.Event) {
		m.mu.Lock()
		defer m.mu.Unlock()
		if was, known := m.view[e.Member.Node]; known {
			m.states[was]--
		}
		m.view[e.Member.Node] = e.Member.State
		m.states[e.Member.State]++
		if e.Member.State != gossip.Alive && !ms.byID[e.Member.Node].off.Load() && !m.off.Load() {
			m.wronged++
		}
	})
}

func (ms *members) powerOff(t *testing.T, m *member) {
	if m.off.Swap(true) || m.Gossip == nil {
		return
	}
	ms.net.Down(m.host, false)
	go func() { // it waits for its dials
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	}()
}

// until waits for every running member to count so many in a state, and returns the simulated time since began.
func (ms *members) until(t *testing.T, began time.Time, state gossip.State, count int) time.Duration {
	t.Helper()
	const patience = 3 * time.Minute
	behind := func(m *member) bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return !m.off.Load() && m.states[state] != count
	}
	for slices.ContainsFunc(ms.all, behind) {
		if time.Since(began) > patience {
			t.Fatalf("after %v, not every node counts %d as %v", patience, count, state)
		}
		time.Sleep(50 * time.Millisecond)
	}
	return time.Since(began).Round(50 * time.Millisecond)
}

// traffic is what the members send in a second.
func (ms *members) traffic(over time.Duration) Range {
	for _, m := range ms.all {
		m.sent.Store(0)
	}
	time.Sleep(over)
	var rates []float64
	for _, m := range ms.all {
		rates = append(rates, float64(m.sent.Load())/over.Seconds())
	}
	return rangeOf(rates)
}

// gossipNodes is few, unless `make bench-gossip` asks for more.
func gossipNodes(t *testing.T) int {
	text := os.Getenv("SLUICE_GOSSIP_NODES")
	switch text {
	case "":
		return 9
	case "planned":
		return mustPlan(t, "--devices 100M --sample 10M").Nodes
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 6 || n > nodesMax {
		t.Fatalf("SLUICE_GOSSIP_NODES is %q: use 6 to %d, or planned", text, nodesMax)
	}
	return n
}

func TestGossipConvergesAndFindsALostZone(t *testing.T) {
	n := gossipNodes(t)
	synctest.Test(t, func(t *testing.T) {
		ms := newMembers(n)
		defer func() {
			for _, m := range ms.all {
				ms.powerOff(t, m)
			}
			time.Sleep(2 * time.Minute) // memberlist's timers of suspicion
		}()
		began := time.Now()
		for i := range n {
			ms.start(t, i)
			time.Sleep(time.Second / time.Duration(n))
		}
		t.Logf("%d nodes start within a second; each knows all after %v", n, ms.until(t, began, gossip.Alive, n-1))

		time.Sleep(time.Until(began.Add(17 * time.Second))) // until then, nodes call their seeds more often
		sent := ms.traffic(15 * time.Second)
		t.Logf("at rest, a node sends %v a second at the mean, and the busiest %v", Bytes(sent.Mean), Bytes(sent.Max))

		began = time.Now()
		ms.powerOff(t, ms.all[n-1])
		t.Logf("a node loses power; all others have declared it dead after %v", ms.until(t, began, gossip.Dead, 1))

		began = time.Now()
		lost := 0
		for i := (n - 1) % 3; i < n; i += 3 {
			ms.powerOff(t, ms.all[i])
			lost++
		}
		doubted := ms.until(t, began, gossip.Alive, n-1-lost)
		t.Logf("its zone of %d loses power; all others suspect all of it after %v, and have declared it dead after %v", lost, doubted, ms.until(t, began, gossip.Dead, lost))

		for _, m := range ms.all {
			m.mu.Lock()
			if m.wronged > 0 {
				t.Errorf("%s has doubted running nodes %d times", m.id, m.wronged)
			}
			m.mu.Unlock()
		}
	})
}
