package simcluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/internal/node"
	"github.com/sluice-iot/sluice/internal/testing/simnet"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	secret = "a secret of the simulation, long enough"
	// clientHost is the host of all clients. Only a pause cuts its links.
	clientHost = "10.9.9.9"
	// startTimeout and healTimeout bound waits in simulated time.
	startTimeout = 2 * time.Minute
	healTimeout  = 3 * time.Minute
	// gossipLinger is how long the timers of memberlist outlive their owner.
	gossipLinger = 10 * time.Second
)

// epoch is the time at which a bubble begins, in nanoseconds.
var epoch = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC).UnixNano()

// Config describes a cluster.
type Config struct {
	Nodes  int // in three zones
	Shards uint32
	// Seed draws the network's delays. With an even one, the nodes have common rounds.
	Seed uint64
	// Configure changes the configuration of each node. It may be nil.
	Configure func(*node.Config)
}

// Cluster is a cluster in one bubble of testing/synctest.
type Cluster struct {
	cfg Config
	t   *testing.T
	rng *rand.Rand
	net *simnet.Net
	dir string

	mu     sync.Mutex
	nodes  []*Node // that belong to the cluster
	made   int
	events []string
	churns sync.WaitGroup
	busy   atomic.Bool // members change, or a node is rebuilt
}

// Run calls scenario in a new bubble, with a cluster whose nodes are ready. After a failure, it prints the faults.
func Run(t *testing.T, cfg Config, scenario func(*testing.T, *Cluster)) {
	t.Helper()
	defer forgiveRaft(t)
	synctest.Test(t, func(t *testing.T) {
		c := start(t, cfg)
		defer c.close()
		if !t.Failed() {
			scenario(t, c)
		}
	})
}

// forgiveRaft accepts the goroutines that raft 1.8.0 forgets when a deposed leader transfers leadership to a silent peer.
// Any other goroutine that outlives the nodes is a failure.
func forgiveRaft(t *testing.T) {
	r := recover()
	if r == nil {
		return
	}
	if !strings.Contains(fmt.Sprint(r), "blocked goroutines remain") {
		panic(r)
	}
	stacks := make([]byte, 16<<20)
	stacks = stacks[:runtime.Stack(stacks, true)]
	for s := range strings.SplitSeq(string(stacks), "\n\n") {
		head, _, _ := strings.Cut(s, "\n")
		ofRaft := strings.Contains(s, "raft.(*Raft).leadershipTransfer") || strings.Contains(s, "raft.(*Raft).leaderLoop.func")
		if strings.Contains(head, "synctest bubble") && !ofRaft {
			t.Errorf("left over: %s", s)
		}
	}
	t.Log("raft has left a leadership transfer behind")
}

func start(t *testing.T, cfg Config) *Cluster {
	c := &Cluster{cfg: cfg, t: t, rng: rand.New(rand.NewPCG(cfg.Seed, 17)), dir: t.TempDir()}
	c.net = simnet.New(rand.New(rand.NewPCG(cfg.Seed, 18)))
	c.net.Delay(0, 2*time.Millisecond)
	for range cfg.Nodes {
		c.Add()
	}
	c.Eventually("the cluster is initialised", startTimeout, func() error { return c.Nodes()[0].Ask(c.initialize) })
	for _, n := range c.Nodes() {
		c.Eventually(string(n.id)+" is ready", startTimeout, n.Ready)
	}
	return c
}

func (c *Cluster) initialize(ctx context.Context, cl *client.Client) error {
	status, err := cl.Status(ctx)
	if err != nil {
		return err
	}
	alive := 0
	for _, n := range status.Nodes {
		if n.State == v1.NodeAlive {
			alive++
		}
	}
	if alive < c.cfg.Nodes {
		return fmt.Errorf("%d of %d nodes are alive", alive, c.cfg.Nodes)
	}
	_, err = cl.Init(ctx, v1.InitRequest{Shards: c.cfg.Shards})
	return err
}

// Add starts one more node.
func (c *Cluster) Add() *Node {
	c.mu.Lock()
	i := c.made
	c.made++
	n := &Node{
		cluster: c,
		id:      telemetry.NodeID("n" + strconv.Itoa(i)),
		zone:    telemetry.Zone(string(rune('a' + i%3))),
		host:    fmt.Sprintf("10.0.0.%d", i+1),
		clock:   &clock.Clock{},
		disk:    vfs.NewMem(),
	}
	c.nodes = append(c.nodes, n)
	c.mu.Unlock()
	n.Start()
	return n
}

// Nodes lists the nodes that belong to the cluster.
func (c *Cluster) Nodes() []*Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.nodes)
}

// Eventually waits until f returns nil. After the timeout, it fails the test with the last error and returns false.
func (c *Cluster) Eventually(what string, timeout time.Duration, f func() error) bool {
	c.t.Helper()
	var err error
	for end := time.Now().Add(timeout); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		if err = f(); err == nil {
			return true
		}
	}
	c.t.Errorf("not within %v: %s: %v", timeout, what, err)
	return false
}

// Must is Eventually for three minutes, and ends the test on failure.
func (c *Cluster) Must(what string, f func() error) {
	c.t.Helper()
	if !c.Eventually(what, healTimeout, f) {
		c.t.FailNow()
	}
}

// AskAny calls Ask of one node after the other, until one succeeds.
func (c *Cluster) AskAny(f func(context.Context, *client.Client) error) error {
	var errs []error
	for _, n := range c.Nodes() {
		err := n.Ask(f)
		if err == nil {
			return nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", n.id, err))
	}
	return errors.Join(errs...)
}

// Block holds back all packets from one node to another, but not the reverse.
func (c *Cluster) Block(from, to *Node) {
	c.Note("block %s to %s", from.id, to.id)
	c.net.Block(from.host, to.host)
}

// Cut blocks the links between a node and some others in both directions, or those to all others if none are given.
func (c *Cluster) Cut(n *Node, others ...*Node) {
	if len(others) == 0 {
		others = c.Nodes()
	}
	for _, other := range others {
		if other != n {
			c.Note("cut %s from %s", n.id, other.id)
			c.net.Split([]string{n.host}, []string{other.host})
		}
	}
}

// Heal repairs all links, and resumes all paused nodes.
func (c *Cluster) Heal() {
	c.Note("heal")
	c.net.Heal()
}

// Note records an event, which is printed if the test fails.
func (c *Cluster) Note(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.events = append(c.events, fmt.Sprintf("%v ", Elapsed())+fmt.Sprintf(format, args...))
}

// Elapsed is the simulated time since the start of the bubble.
func Elapsed() time.Duration { return time.Duration(time.Now().UnixNano() - epoch) }

func (c *Cluster) close() {
	c.net.Heal()
	c.churns.Wait()
	var all sync.WaitGroup
	for _, n := range c.Nodes() {
		all.Go(n.Stop)
	}
	all.Wait()
	time.Sleep(gossipLinger)
	if c.t.Failed() {
		c.t.Logf("events:\n%s", strings.Join(c.events, "\n"))
	}
}
