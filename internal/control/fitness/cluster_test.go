package fitness

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/cluster/mux"
)

const (
	ms   = time.Millisecond
	lost = time.Duration(-1)
)

// world describes the conditions of a test cluster. A nil function stands for healthy ones.
type world struct {
	delay     func(from, to, bytes int) time.Duration // of a round trip, or lost
	sync      func(node int) time.Duration
	idleLog   bool
	saturated bool
	spread    bool
	direct    bool // disconnected clients return to the same node
}

// testCluster runs monitors in virtual time.
type testCluster struct {
	*testing.T
	members []Member
	nodes   []*testNode

	mu    sync.Mutex
	world world
}

// testNode implements Node and Transport.
type testNode struct {
	*Monitor
	cluster *testCluster
	index   int
	stop    context.CancelFunc // afterwards it responds like an earlier release
	handler mux.Handler
	syncs   uint64
	clients int
	closed  int // connections
}

func inCluster(t *testing.T, nodes int, test func(*testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &testCluster{T: t, members: healthy(nodes).Members}
		for i := range nodes {
			c.nodes = append(c.nodes, &testNode{cluster: c, index: i, clients: 1000})
		}
		for _, n := range c.nodes {
			n.start()
		}
		time.Sleep(15 * time.Second)
		test(c)
	})
}

func (n *testNode) start() {
	ctx, stop := context.WithCancel(n.cluster.Context())
	n.stop = stop
	n.Monitor = New(slog.New(slog.DiscardHandler), nil, n.cluster.members[n.index].ID, n)
	go n.Run(ctx, n)
}

func (c *testCluster) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *testCluster) set(w world) { c.locked(func() { c.world = w }) }

func (n *testNode) Handle(_ mux.Kind, h mux.Handler) { n.cluster.locked(func() { n.handler = h }) }

func (n *testNode) route(peer string, bytes int) (mux.Handler, time.Duration) {
	c := n.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	to := c.nodes[peer[1]-'0']
	if c.world.delay == nil {
		return to.handler, ms
	}
	return to.handler, c.world.delay(n.index, to.index, bytes)
}

func (n *testNode) Answers(peer string) bool {
	_, delay := n.route(peer, 0)
	return delay != lost
}

func (n *testNode) Go(peer string, _ mux.Kind, _ uint32, body []byte, done func([]byte, error)) {
	handler, delay := n.route(peer, len(body))
	time.AfterFunc(delay, func() {
		switch {
		case delay == lost:
			done(nil, mux.ErrNotConnected)
		case handler == nil:
			done(nil, mux.ErrNoHandler)
		default:
			handler(n.cluster.members[n.index].Peer, 0, body, done)
		}
	})
}

func (n *testNode) Conditions() Conditions {
	c := n.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.world.idleLog {
		n.syncs++
	}
	out := Conditions{Members: c.members, Clients: n.clients, Sync: ms, Syncs: n.syncs, Saturated: c.world.saturated, SpreadClients: c.world.spread}
	if c.world.sync != nil {
		out.Sync = c.world.sync(n.index)
	}
	return out
}

// Shed hands the clients to the emptiest node, as a balancer does.
func (n *testNode) Shed(clients int) int {
	c := n.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	n.closed += clients
	if !c.world.direct {
		slices.MinFunc(c.nodes, func(a, b *testNode) int { return a.clients - b.clients }).clients += clients
		n.clients -= clients
	}
	return clients
}

// grades returns the verdict of each node on itself.
func (c *testCluster) grades() string {
	v := Verdict{}
	for _, n := range c.nodes {
		v[n.self] = n.Grade()
	}
	return grades(c.members, v)
}

// await returns the time until the nodes have some grades.
func (c *testCluster) await(want string, within time.Duration) time.Duration {
	c.Helper()
	began := time.Now()
	for c.grades() != want {
		if time.Since(began) > within {
			c.Fatalf("grades are %s after %v, want %s", c.grades(), within, want)
		}
		time.Sleep(interval)
	}
	return time.Since(began)
}

func (c *testCluster) keep(want string, period time.Duration) {
	c.Helper()
	for began := time.Now(); time.Since(began) < period; time.Sleep(interval) {
		if c.nodes[1].CutOff() {
			c.Fatal("n1 considers itself cut off")
		}
		if got := c.grades(); got != want {
			c.Fatalf("grades are %s after %v, want %s; alarms: %v", got, time.Since(began), want, c.nodes[1].Alarms())
		}
	}
}
