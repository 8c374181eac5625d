package shard

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster/serverid"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestStepsKeepTheQuorumAndGoOneAtATime(t *testing.T) {
	// x and y are evicted; the second incarnation of C, and all before, are gone.
	gone := func(want []string) func(raft.ServerID) bool {
		return func(id raft.ServerID) bool {
			return (id == "x" || id == "y") && !slices.Contains(want, string(id)) || serverid.Peer(id) == "C" && serverid.Incarnation(id) < 3
		}
	}
	group := func(voters string, nonvoters string) (out []raft.Server) {
		for _, p := range strings.Fields(voters) {
			out = append(out, raft.Server{ID: raft.ServerID(p), Suffrage: raft.Voter})
		}
		for _, p := range strings.Fields(nonvoters) {
			out = append(out, raft.Server{ID: raft.ServerID(p), Suffrage: raft.Nonvoter})
		}
		return out
	}
	for _, c := range []struct {
		what    string
		servers []raft.Server
		want    []string
		steps   []step
	}{
		{"nothing to do", group("a b c", ""), []string{"a", "b", "c"}, []step{{"settled", "a"}}},
		{"an evicted one goes first", group("a b x", ""), []string{"a", "b", "c"}, []step{{"remove", "x"}}},
		{"then its successor comes", group("a b", ""), []string{"a", "b", "c"}, []step{{"add", "c"}}},
		{"and votes when it is ready", group("a b", "c"), []string{"a", "b", "c"}, []step{{"promote", "c"}}},
		{"one that leaves stays until the other votes", group("a b c", "d"), []string{"a", "b", "d"}, []step{{"promote", "d"}}},
		{"then it goes", group("a b c d", ""), []string{"a", "b", "d"}, []step{{"remove", "c"}}},
		{"the leader hands over before it goes", group("a b c d", ""), []string{"b", "c", "d"}, []step{{"resign", "a"}}},
		{"a move that was given up", group("a b c", "d"), []string{"a", "b", "c"}, []step{{"remove", "d"}}},
		{"two are built side by side", group("a", "b"), []string{"a", "b", "c"}, []step{{"promote", "b"}, {"add", "c"}}},
		{"a nonvoter of an evicted node goes too", group("a b c", "y"), []string{"a", "b", "c"}, []step{{"remove", "y"}}},
		{"no table, no change", group("a b c", ""), nil, nil},
		{"a damaged one goes first", group("a b C", ""), []string{"a", "b", "C"}, []step{{"remove", "C"}}},
		{"a damaged one that had begun anew too", group("a b", "C~2"), []string{"a", "b", "C"}, []step{{"remove", "C~2"}}},
		{"then it comes as what it says", group("a b", ""), []string{"a", "b", "C"}, []step{{"add", "C"}}},
		{"and votes as that", group("a b", "C~3"), []string{"a", "b", "C"}, []step{{"promote", "C~3"}}},
		{"and is what it should be", group("a b C~3", ""), []string{"a", "b", "C"}, []step{{"settled", "a"}}},
		{"one that leaves does so as what it is", group("a b C~3 d", ""), []string{"a", "b", "d"}, []step{{"remove", "C~3"}}},
	} {
		if got := steps(c.servers, c.want, "a", gone(c.want)); !slices.Equal(got, c.steps) {
			t.Errorf("%s: %v, want %v", c.what, got, c.steps)
		}
	}
}

// voters waits until every running node of the group agrees on its voters.
func (c *testCluster) voters(want ...string) {
	c.t.Helper()
	slices.Sort(want)
	eventually(c.t, "the voters are as they should be", func() bool {
		for _, n := range c.nodes {
			if n.mux == nil || !slices.Contains(want, n.peer) {
				continue
			}
			for s := range c.shards {
				sh, ok := n.host.Shard(rpc.ShardOfGroup(s + 1))
				if !ok {
					return false
				}
				got := sh.raft.Voters()
				if slices.Sort(got); !slices.Equal(got, want) {
					return false
				}
			}
		}
		return true
	})
}

func TestWipedNodeIsBuiltAnewAndHoldsEverything(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 3)
	p := c.publisher(0)
	p.publish(30)
	victim := c.nodes[1]
	victim.kill()
	p.publish(5)
	old := victim.wipe("0000beef")
	c.evict(old)
	victim.start()
	c.place(nil, nil)
	c.voters(c.peers()...)
	p.publish(5)
	for _, n := range c.nodes {
		p.check(n)
	}
	c.sameDigests(0)
	eventually(t, "its store is complete", func() bool { return len(victim.files.Missing(0, victim.host.Stored()[0])) == 0 })
}

// lag leaves three replicas dead, with entries that the leader a and b have and the
// third lacks.
func (c *testCluster) lag(p *publisher) (a, b, lagging *testNode) {
	c.t.Helper()
	a = c.awaitLeader(p.id)
	rest := slices.DeleteFunc(slices.Clone(c.nodes), func(n *testNode) bool { return n == a })
	b, lagging = rest[0], rest[1]
	lagging.kill()
	p.publish(5)
	b.kill()
	a.kill()
	return a, b, lagging
}

// TestWipedReplicaElectsNobodyWhoLacksAnEntry: an entry is on A and B, C lags, B
// is wiped, A dies. C must not lead with B's help, whatever B calls itself.
func TestWipedReplicaElectsNobodyWhoLacksAnEntry(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1)
	p := c.publisher(0)
	p.publish(3)
	a, b, lagging := c.lag(p)
	old := b.wipe("0000beef")
	lagging.start()
	b.start() // nobody evicts the old one: that takes a quorum which is not there
	for _, n := range []*testNode{lagging, b} {
		n.host.all()[0].raft.Campaign()
	}
	// Twice raft's election timeout, and all that stands at once.
	for end := time.Now().Add(2*electionTimeout + patience); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if l := c.leader(0); l != nil {
			t.Fatalf("%s leads without the entry", l.peer)
		}
	}
	if s, _ := b.host.Shard(0); b.host.all()[0].raft.Votes() || s.raft.LastIndex() != 0 {
		t.Fatalf("the wiped replica votes, its log ends at %d", s.raft.LastIndex())
	}
	a.start()
	c.evict(old)
	c.place(nil, nil)
	c.voters(c.peers()...)
	for _, n := range c.nodes {
		p.check(n)
	}
	c.sameDigests(0)
}

func TestShardMovesToAnotherNodeAndBack(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 2)
	n3 := &testNode{c: c, peer: "n3.00000004", dir: t.TempDir(), gate: newGate()}
	all := append(c.peers(), n3.peer)
	ps := []*publisher{c.publisher(0), c.publisher(1)}
	for _, p := range ps {
		p.publish(20)
	}
	c.mu.Lock()
	c.want = all[:3]
	c.mu.Unlock()
	c.nodes = append(c.nodes, n3)
	n3.start()
	for round, leaver := range []*testNode{c.nodes[0], n3} {
		want := slices.DeleteFunc(slices.Clone(all), func(p string) bool { return p == leaver.peer })
		c.place(want, []string{leaver.peer})
		c.voters(want...)
		for _, p := range ps {
			p.publish(3)
		}
		eventually(t, "the move is reported", func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.settled > 0
		})
		c.place(want, nil)
		if got := leaver.host.all(); len(got) != 0 || len(leaver.files.Shards()) != 0 {
			t.Fatalf("round %d: %d replicas and rows of %v are left on %s", round, len(got), leaver.files.Shards(), leaver.peer)
		}
		if term, err := leaver.log.Group(rpc.GroupOf(0)).GetUint64(keyTerm); err != nil || term == 0 {
			t.Errorf("%s has forgotten its term: %d, %v", leaver.peer, term, err)
		}
		for _, p := range ps {
			p.publish(3)
			p.check(leaver)
		}
		c.mu.Lock()
		c.settled = 0
		c.mu.Unlock()
	}
}

func TestReplicaWithADamagedSnapshotIsRebuiltFromItsPeers(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1)
	p := c.publisher(0)
	p.publish(40)
	victim := c.nodes[1]
	victim.cutLog(p)
	victim.kill()
	rotSnapshots(t, victim.dir, "state.bin")
	victim.start()
	if _, ok := victim.host.Shard(0); ok || len(victim.host.Damaged()) != 1 {
		t.Fatalf("the damaged replica runs: %v, reported %v", ok, victim.host.Damaged())
	}
	p.publish(3)
	eventually(t, "it is rebuilt", func() bool { _, ok := victim.host.Shard(0); return ok && len(victim.host.Damaged()) == 0 })
	c.voters(c.peers()...)
	p.publish(3)
	p.check(victim)
	c.sameDigests(0)
	if aside, err := filepath.Glob(filepath.Join(victim.dir, "shards", "*.damaged-*")); err != nil || len(aside) != 1 {
		t.Errorf("set aside: %v, %v", aside, err)
	}
	if got := victim.incarnation(0); got != 2 {
		t.Errorf("it is incarnation %d", got)
	}
	// Nothing of that is forgotten, and a second time is like the first.
	victim.cutLog(p)
	victim.kill()
	victim.start()
	c.voters(c.peers()...)
	if got := victim.incarnation(0); got != 2 {
		t.Errorf("after a restart it is incarnation %d", got)
	}
	victim.kill()
	rotSnapshots(t, victim.dir, "state.bin")
	victim.start()
	eventually(t, "it is rebuilt again", func() bool { return victim.incarnation(0) == 3 })
	c.voters(c.peers()...)
	p.publish(3)
	p.check(victim)
	c.sameDigests(0)
}

// TestRetirementCutShortIsFinishedBeforeTheReplicaIsOpened: a crash behind the
// first of its steps leaves the record, and the next start does the rest.
func TestRetirementCutShortIsFinishedBeforeTheReplicaIsOpened(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1)
	p := c.publisher(0)
	p.publish(5)
	n := c.nodes[2]
	term, err := n.log.Group(rpc.GroupOf(0)).GetUint64(keyTerm)
	if err != nil || term == 0 {
		t.Fatalf("term %d, %v", term, err)
	}
	if err := n.host.beginRetirement(0, n.log.Group(rpc.GroupOf(0)), retirement{Rows: true}); err != nil {
		t.Fatal(err)
	}
	n.kill()
	c.mu.Lock()
	c.want = []string{c.nodes[0].peer, c.nodes[1].peer} // the group goes on without it
	c.mu.Unlock()
	n.start()
	if got := n.host.all(); len(got) != 0 {
		t.Fatalf("%d replicas are open although the table has none here", len(got))
	}
	c.place([]string{c.nodes[0].peer, c.nodes[1].peer}, nil)
	c.voters(c.nodes[0].peer, c.nodes[1].peer)
	c.place(nil, nil) // and it comes back
	s, ok := n.host.Shard(0)
	if !ok {
		t.Fatal("it is not open again")
	}
	if got, err := n.log.Group(rpc.GroupOf(0)).GetUint64(keyTerm); err != nil || got < term {
		t.Errorf("it has forgotten its term: %d after %d, %v", got, term, err)
	}
	if _, err := os.Stat(n.host.retirementFile(0)); err == nil {
		t.Error("the record of the retirement is still there")
	}
	c.voters(c.peers()...)
	p.publish(3)
	p.check(n)
	if s.raft.LastIndex() == 0 {
		t.Error("its log is empty")
	}
	c.sameDigests(0)
}

// TestReplicaThatHasLeftIsDeletedHoweverLate: it moved away while its node was down, or
// could not be deleted at the first attempt, or is damaged.
func TestReplicaThatHasLeftIsDeletedHoweverLate(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1)
	p := c.publisher(0)
	n := c.nodes[2]
	others := c.peers()[:2]
	gone := func(what string) {
		t.Helper()
		first, last := n.log.Group(rpc.GroupOf(0)).Retained()
		if n.host.remains(0) || len(n.files.Shards()) != 0 || last != 0 || len(n.host.Damaged()) != 0 {
			t.Errorf("%s: files %v, rows of %v, entries %d to %d and damage %v are left", what, n.host.remains(0), n.files.Shards(), first, last, n.host.Damaged())
		}
		if term, err := n.log.Group(rpc.GroupOf(0)).GetUint64(keyTerm); err != nil || term == 0 {
			t.Errorf("%s: it has forgotten its term: %d, %v", what, term, err)
		}
	}
	back := func() {
		t.Helper()
		c.place(nil, nil)
		c.voters(c.peers()...)
		n.cutLog(p)
		p.check(n)
	}

	back()
	n.kill()
	c.place(others, nil)
	c.voters(others...)
	n.start()
	gone("it left while its node was down")

	back()
	obstacle := n.host.retirementFile(0)
	if err := os.WriteFile(obstacle, []byte("no record"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.mu.Lock()
	c.want = others
	c.mu.Unlock()
	if err := n.host.Reconcile(c.table(n)); err == nil {
		t.Fatal("it is deleted although it cannot be")
	}
	if err := os.Remove(obstacle); err != nil {
		t.Fatal(err)
	}
	c.place(others, nil)
	gone("the first attempt failed")
	c.voters(others...)

	back()
	n.kill()
	rotSnapshots(t, n.dir, "state.bin")
	n.start()
	if len(n.host.Damaged()) != 1 {
		t.Fatalf("damaged: %v", n.host.Damaged())
	}
	c.place(others, nil)
	gone("it was damaged")
}

// TestReplicaThatTheTableDoesNotNameIsKept: only a decision of the cluster deletes one.
func TestReplicaThatTheTableDoesNotNameIsKept(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1)
	p := c.publisher(0)
	p.publish(5)
	n := c.nodes[2]
	others := c.peers()[:2]
	for what, table := range map[string][]Replica{
		"an empty table": nil, "a table without this node": {{Peers: others, Preferred: others[0]}}, "a table without peers": {{}},
	} {
		if err := n.host.Reconcile(table); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		if _, ok := n.host.Shard(0); !ok {
			t.Fatalf("%s: the replica is gone", what)
		}
	}
	n.cutLog(p)
	n.kill()
	c.mu.Lock()
	c.want, c.unsure = others, true
	c.mu.Unlock()
	n.start()
	if _, ok := n.host.Shard(0); ok || !n.host.remains(0) || len(n.files.Shards()) == 0 {
		t.Fatalf("after a start without its name in the table: open %v, files %v, rows of %v", ok, n.host.remains(0), n.files.Shards())
	}
	c.mu.Lock()
	c.unsure = false
	c.mu.Unlock()
	c.place(nil, nil)
	p.publish(1)
	c.sameDigests(0)
}

// A replica that has applied nothing lacks no rows as far as it knows, and in a short log it is not far behind either.
func TestReplicaIsNotPromotedBeforeItHasTheSnapshot(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1)
	c.publisher(0).publish(3)
	l := c.awaitLeader(0)
	s := l.host.all()[0]
	eventually(t, "the leader is connected to all voters", func() bool { return l.host.bears(s) })
	s.takeSnapshot(s.limits.TrailingLogs)
	other := c.nodes[(slices.Index(c.nodes, l)+1)%3]
	for applied, want := range map[uint64]bool{0: false, s.snapIndex.Load(): true} {
		peer := reportsMembership{l.router, rpc.Membership{Incarnation: 1, Applied: applied, Last: applied, Leader: l.peer, Complete: true}}
		if done, err := l.host.take(t.Context(), s, s.replica(), step{"promote", raft.ServerID(other.peer)}, peer); done != want || err != nil {
			t.Errorf("a replica at entry %d is promoted: %v, %v; want %v", applied, done, err, want)
		}
	}
}

type reportsMembership struct {
	Peers
	membership rpc.Membership
}

func (p reportsMembership) Member(context.Context, string, telemetry.ShardID, bool) (rpc.Membership, error) {
	return p.membership, nil
}
