package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/sluice-iot/sluice/cluster/mux"
	"github.com/sluice-iot/sluice/cluster/snapfile"
	"github.com/sluice-iot/sluice/internal/testing/simnet"
)

const (
	testGroup   = 1
	testTimeout = 2 * time.Second // of elections
	frameRaft   = mux.KindUrgent
)

func testLogger() *slog.Logger {
	if os.Getenv("SLUICE_TEST_LOG") != "" {
		return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	return slog.New(slog.DiscardHandler)
}

// testCluster is one group on a few nodes in a bubble: raft and mux are real, time, network and the log
// are simulated.
type testCluster struct {
	t     *testing.T
	net   *simnet.Net
	nodes []*testNode
}

// testNode is one of them. Its log and its snapshots survive a kill.
type testNode struct {
	c    *testCluster
	peer string
	log  *counted
	dir  string

	mux       *mux.Mux
	rt        *Runtime
	campaigns prometheus.Counter
	cancel    context.CancelFunc
	running   sync.WaitGroup
	badDisk   atomic.Bool
	starting  atomic.Bool
	unfit     atomic.Value // the peer that it considers unfit
	replays   atomic.Bool  // its state machine is at the beginning of the log
	deaf      atomic.Bool  // it is not told of peers that are down
	unsaved   atomic.Bool  // no snapshot can be taken
	respond   atomic.Pointer[func(ctx context.Context) ([]byte, error)]
	answered  atomic.Pointer[func()] // runs before the runtime gets the answer of a peer

	mu      sync.Mutex // over opening and closing
	replica atomic.Pointer[Replica]
	opened  atomic.Int32
}

// inBubble runs a test of a group on a number of nodes.
func inBubble(t *testing.T, nodes int, f func(*testCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &testCluster{t: t, net: simnet.New(nil)}
		for i := range nodes {
			c.nodes = append(c.nodes, &testNode{c: c, peer: fmt.Sprintf("n%d.0000000%d", i, i+1), log: &counted{InmemStore: raft.NewInmemStore()}, dir: t.TempDir()})
		}
		for _, n := range c.nodes {
			n.start()
		}
		defer func() {
			for _, n := range c.nodes {
				n.kill()
			}
		}()
		f(c)
	})
}

// Resolve implements mux.Resolver: addresses are peer ids.
func (c *testCluster) Resolve(peer string) (string, error) { return peer, nil }

// transport is the mux as a Runtime wants it.
type transport struct{ *mux.Mux }

func (t transport) Group(group, incarnation uint32) GroupTransport {
	return t.GroupAs(group, incarnation)
}

func (t transport) OnSnapshot(group uint32, offered func(*raft.InstallSnapshotRequest) bool, installed func(*raft.InstallSnapshotRequest)) {
	t.Mux.Group(group).SetGate(mux.Gate{Known: offered, Installed: installed})
}

func (n *testNode) start() {
	t := n.c.t
	t.Helper()
	var err error
	n.mux, err = mux.New(testLogger(), nil, mux.Config{
		Self: n.peer, Listener: n.c.net.Listen(n.peer), Dial: n.c.net.Dial(n.peer), Secret: []byte("a secret of the tests, long enough"),
	}, n.c)
	if err != nil {
		t.Fatal(err)
	}
	n.campaigns = prometheus.NewCounter(prometheus.CounterOpts{})
	n.rt = New(testLogger().With("node", n.peer), Config{Self: n.peer, ElectionTimeout: testTimeout, Patience: 400 * time.Millisecond}, Deps{
		Transport: transport{n.mux}, Ask: n.ask, BadDisk: n.badDisk.Load, Starting: n.starting.Load, Metrics: Metrics{Campaigns: n.campaigns},
		Unfit: func(peer string) bool { return n.unfit.Load() == peer },
	})
	n.mux.Handle(frameRaft, func(_ string, _ uint32, request []byte, reply func([]byte, error)) { reply(n.rt.Respond(request), nil) })
	n.mux.Subscribe(func(e mux.Event) {
		if e.Kind == mux.Down && !n.deaf.Load() {
			n.rt.PeerDown(e.Peer)
		}
	})
	for _, o := range n.c.nodes {
		if o != n {
			n.mux.Connect(o.peer)
		}
	}
	if err := n.open(); err != nil {
		t.Fatal(err)
	}
	var ctx context.Context
	ctx, n.cancel = context.WithCancel(context.Background())
	n.running.Go(func() { n.rt.Run(ctx) })
}

func (n *testNode) ask(ctx context.Context, peer string, request []byte) ([]byte, error) {
	if f := n.respond.Load(); f != nil {
		return (*f)(ctx)
	}
	if f := n.answered.Load(); f != nil {
		defer (*f)()
	}
	return n.mux.Call(ctx, peer, frameRaft, 0, request)
}

func (n *testNode) open() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	snaps, err := snapfile.Open(n.dir, SnapshotsKept, hclog.NewNullLogger(), keyringOf(n.dir))
	if err != nil {
		return err
	}
	rc := raft.DefaultConfig()
	rc.LeaderLeaseTimeout = testTimeout
	rc.SnapshotThreshold, rc.TrailingLogs = 1<<40, 10
	var all raft.Configuration
	for _, o := range n.c.nodes {
		all.Servers = append(all.Servers, raft.Server{ID: raft.ServerID(o.peer), Address: raft.ServerAddress(o.peer)})
	}
	r, err := n.rt.Open(Spec{
		Name: "the group", Group: testGroup, Logger: testLogger().With("node", n.peer), Raft: rc, FSM: &lastEntry{}, Log: n.log, Snapshots: snaps, Dir: n.dir, Bootstrap: all,
		Applied: func() uint64 {
			if n.replays.Load() {
				return 0
			}
			return 1 << 62
		},
		Snapshot: func(r *Replica) error {
			if n.unsaved.Load() {
				return errors.New("the disk takes no snapshot")
			}
			return r.Snapshot().Error()
		},
		Shut: func(r *Replica) bool {
			n.mu.Lock()
			defer n.mu.Unlock()
			return n.replica.Load() == r && r.Close() == nil
		},
		Reopen: n.open,
	})
	if err == nil {
		n.replica.Store(r)
		n.opened.Add(1)
	}
	return err
}

func (n *testNode) raft() *Replica { return n.replica.Load() }

// kill ends a node without a word: the kernel resets its connections.
func (n *testNode) kill() {
	if n.mux == nil {
		return
	}
	n.c.net.Down(n.peer, true)
	n.cancel()
	n.rt.Close()
	err := errors.Join(n.raft().Close(), n.mux.Close())
	n.running.Wait()
	if err != nil {
		n.c.t.Errorf("stop %s: %v", n.peer, err)
	}
	n.mux = nil
}

// leader waits for one that can be read from.
func (c *testCluster) leader() (leader *testNode) {
	c.t.Helper()
	c.eventually("a leader", time.Minute, func() bool {
		i := slices.IndexFunc(c.nodes, func(n *testNode) bool {
			return n.mux != nil && n.raft().State() == raft.Leader && n.raft().CatchUp(c.t.Context()) == nil && n.raft().Verify() == nil
		})
		if i >= 0 {
			leader = c.nodes[i]
		}
		return i >= 0
	})
	return leader
}

// others are the nodes that run beside one.
func (c *testCluster) others(than *testNode) []*testNode {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *testNode) bool { return n == than || n.mux == nil })
}

// eventually waits in simulated time.
func (c *testCluster) eventually(what string, within time.Duration, ok func() bool) {
	c.t.Helper()
	for end := time.Now().Add(within); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			c.t.Fatalf("not within %v: %s", within, what)
		}
	}
}

// write commits entries through the leader.
func (c *testCluster) write(entries int) {
	c.t.Helper()
	for i := range entries {
		c.eventually("an entry is committed", time.Minute, func() bool {
			return c.leader().raft().Apply(fmt.Appendf(nil, "entry %d", i), time.Second).Error() == nil
		})
	}
}

func (n *testNode) campaigned() int { return int(testutil.ToFloat64(n.campaigns)) }

// lastEntry is a state machine that remembers the last entry.
type lastEntry struct{ data []byte }

func (f *lastEntry) Apply(l *raft.Log) any {
	f.data = l.Data
	return nil
}

func (f *lastEntry) Snapshot() (raft.FSMSnapshot, error) { return &lastEntry{f.data}, nil }

func (f *lastEntry) Restore(r io.ReadCloser) (err error) {
	f.data, err = io.ReadAll(r)
	return errors.Join(err, r.Close())
}

func (f *lastEntry) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(f.data); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (f *lastEntry) Release() {}
