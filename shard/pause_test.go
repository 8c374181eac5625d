package shard

import (
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/wal"
)

// gate stops what passes through it while it is shut: with every link of a node
// and its log behind one, the node stands still as a stopped process does, and
// goes on afterwards with what lies in its sockets.
type gate struct {
	mu   sync.Mutex
	open chan struct{} // closed while the gate is open
}

func newGate() *gate {
	g := &gate{open: make(chan struct{})}
	close(g.open)
	return g
}

func (g *gate) shut() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.open = make(chan struct{})
}

func (g *gate) release() {
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-g.open:
	default:
		close(g.open)
	}
}

func (g *gate) wait() {
	g.mu.Lock()
	open := g.open
	g.mu.Unlock()
	<-open
}

// gatedLog is a log that stands still with its node: a leader that writes does
// not look at its lease meanwhile.
type gatedLog struct {
	*wal.Group
	gate *gate
	full *atomic.Bool // it takes no entries, only votes
}

func (l gatedLog) StoreLogs(logs []*raft.Log) error {
	l.gate.wait()
	if l.full.Load() {
		return wal.ErrFull
	}
	return l.Group.StoreLogs(logs)
}

func (l gatedLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// link carries one node's connections to another one.
type link struct {
	listener net.Listener
	target   func() (string, error)
	gates    [2]*gate
	running  sync.WaitGroup
	mu       sync.Mutex
	conns    []net.Conn
	closed   bool
}

func newLink(target func() (string, error), from, to *gate) (*link, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	k := &link{listener: l, target: target, gates: [2]*gate{from, to}}
	k.running.Go(k.accept)
	return k, nil
}

func (k *link) accept() {
	for {
		in, err := k.listener.Accept()
		if err != nil {
			return
		}
		k.running.Go(func() { k.serve(in) })
	}
}

func (k *link) serve(in net.Conn) {
	defer in.Close()
	addr, err := k.target()
	if err != nil {
		return
	}
	out, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	defer out.Close()
	if !k.keep(in, out) {
		return
	}
	var both sync.WaitGroup
	both.Go(func() { k.carry(in, out) })
	both.Go(func() { k.carry(out, in) })
	both.Wait()
}

func (k *link) keep(conns ...net.Conn) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.conns = append(k.conns, conns...)
	return !k.closed
}

func (k *link) carry(from, to net.Conn) {
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		for _, g := range k.gates {
			g.wait()
		}
		if _, werr := to.Write(buf[:n]); err != nil || werr != nil {
			_, _ = from.Close(), to.Close()
			return
		}
	}
}

func (k *link) close() error {
	err := k.listener.Close()
	k.mu.Lock()
	k.closed = true
	for _, c := range k.conns {
		err = errors.Join(err, ignoreClosed(c.Close()))
	}
	k.mu.Unlock()
	k.running.Wait()
	return err
}

func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// TestFollowerThatWasCutOffUnseatsNobody: it asks before it stands for election, and learns
// that there is a leader.
func TestFollowerThatWasCutOffUnseatsNobody(t *testing.T) {
	t.Parallel()
	c := newPausableCluster(t, 3, 1)
	p := c.publisher(0)
	p.publish(1)
	leader, follower := c.nodes[0], c.nodes[1]
	var term uint64
	// On a busy machine, a campaign from the start can still be queued on a follower.
	eventually(t, "all nodes follow the preferred one", func() bool {
		want := leader.status(0)
		term = want.Term
		return !slices.ContainsFunc(c.nodes, func(n *testNode) bool {
			got := n.status(0)
			return got.Leader != leader.peer || got.Term != term || got.Applied < want.Applied
		})
	})
	follower.gate.shut()
	eventually(t, "the follower gives its leader up", func() bool { return follower.status(0).Leader == "" })
	time.Sleep(2 * electionTimeout) // in which it would stand for election, again and again
	follower.gate.release()
	p.publish(1)
	eventually(t, "the follower follows", func() bool { return follower.status(0).Applied >= leader.status(0).Applied })
	for _, n := range c.nodes {
		if st := n.status(0); st.Term != term {
			t.Errorf("%s is in term %d, want %d still", n.peer, st.Term, term)
		}
	}
}
