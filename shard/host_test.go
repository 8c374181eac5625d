package shard

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// TestFollowerInstalledFromASnapshotLeadsWithEveryRow kills a node, lets the
// others go on until their logs no longer reach back to what it has, and makes
// it the leader after its return.
func TestFollowerInstalledFromASnapshotLeadsWithEveryRow(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1)
	p := c.publisher(0)
	p.publish(20)
	p.check(c.nodes[1])
	down := c.awaitLeader(0)
	last, err := down.log.Group(rpc.GroupOf(0)).LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	down.kill()
	p.publish(1)
	t.Logf("acknowledged again %v after the leader's death", time.Since(began))
	var other *testNode
	eventually(t, "the survivors' logs begin behind the dead node's", func() bool {
		p.publish(20)
		for _, n := range c.nodes {
			if n == down {
				continue
			}
			other = n
			if first, _ := n.log.Group(rpc.GroupOf(0)).FirstIndex(); first <= last+1 {
				return false
			}
		}
		return true
	})
	p.check(other)
	p.publish(1) // an entry behind the snapshot: installing one leaves the log empty
	down.start()
	eventually(t, "the node is installed and has caught up", func() bool {
		st, ref := down.status(0), other.status(0)
		_, first := down.entries(0)
		return st.Applied > last && st.Applied >= ref.Applied && first != 0
	})
	if first, _ := down.log.Group(rpc.GroupOf(0)).FirstIndex(); first <= last {
		t.Fatalf("its log begins at %d, so it was not installed from a snapshot", first)
	}
	eventually(t, "it leads", func() bool {
		if l := c.leader(0); l != nil && l != down {
			if ls, ok := l.host.Shard(0); ok {
				_ = ls.raft.TransferTo(t.Context(), down.peer) // tried again
			}
		}
		return c.leader(0) == down
	})
	eventually(t, "it has fetched what it lacks", func() bool { return len(down.files.Missing(0, down.host.Stored()[0])) == 0 })
	p.check(down)
	p.publish(5)
	p.check(other)
	c.sameDigests(0)
}

func (n *testNode) status(id telemetry.ShardID) rpc.ReplicaStatus {
	s, ok := n.host.Shard(id)
	if !ok {
		return rpc.ReplicaStatus{}
	}
	return s.Status(false)
}

func TestRestartOfAllNodesLosesNothingAndIsQuick(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 2)
	ps := []*publisher{c.publisher(0), c.publisher(1)}
	for _, p := range ps {
		p.publish(30)
	}
	for _, n := range c.nodes {
		n.kill()
	}
	for _, n := range c.nodes {
		n.start()
	}
	for _, p := range ps {
		p.publish(1)
		for _, n := range c.nodes {
			p.check(n)
		}
	}
	c.sameDigests(0)
	c.sameDigests(1)
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	counts, err := c.nodes[0].router.Counts(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for i, p := range ps {
		got := counts[telemetry.ShardID(i)]
		if int(got.Applied) != p.acked || got.Duplicate != 0 || got.Flushed > got.Applied {
			t.Fatalf("shard %d: ledger %+v, want %d applied", i, got, p.acked)
		}
	}
}

func TestDrainedNodeDoesNotGetItsLeadershipsBack(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 2)
	p := c.publisher(0)
	p.publish(5)
	preferred := c.nodes[0]
	eventually(t, "the preferred node leads shard 0", func() bool { return c.leader(0) == preferred })
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := preferred.host.HandOverAll(ctx); err != nil {
		t.Fatal(err)
	}
	p.publish(5)
	// Its peers do not know that it drains and give it what it prefers at their
	// next turn; it must not keep it.
	time.Sleep(balanceEvery + balanceEvery/2)
	eventually(t, "another node leads", func() bool { l := c.leader(0); return l != nil && l != preferred })
	p.publish(5)
	p.check(c.nodes[2])
}

func TestReplicaOpenedAgainAfterASnapshotGoesOn(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1)
	p := c.publisher(0)
	p.publish(10)
	leader := c.awaitLeader(0)
	for _, n := range c.nodes {
		if n == leader {
			continue
		}
		n.host.mu.RLock()
		hs := n.host.shards[0]
		n.host.mu.RUnlock()
		hs.raft.Reopen("the test wants it")
		eventually(t, "it is another one", func() bool { s, ok := n.host.Shard(0); return ok && s != hs.Shard })
		p.publish(3)
	}
	for _, n := range c.nodes {
		p.check(n)
	}
	c.sameDigests(0)
}

// TestReplicaThatCannotBeOpenedAgainIsTriedUntilItCan: nobody else would open it before the
// table changes. If its snapshot is damaged, it is rebuilt as after a start.
func TestReplicaThatCannotBeOpenedAgainIsTriedUntilItCan(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1)
	p := c.publisher(0)
	p.publish(40)
	victim := c.nodes[1]
	obstacle := victim.host.retirementFile(0)
	reopen := func(meanwhile func()) {
		if err := os.WriteFile(obstacle, []byte("no record"), 0o600); err != nil {
			t.Fatal(err)
		}
		victim.host.mu.RLock()
		hs := victim.host.shards[0]
		victim.host.mu.RUnlock()
		hs.raft.Reopen("the test wants it")
		eventually(t, "it is closed", func() bool { _, ok := victim.host.Shard(0); return !ok })
		time.Sleep(250 * time.Millisecond) // the first attempt fails
		victim.host.opening.Lock()
		defer victim.host.opening.Unlock()
		meanwhile()
		if err := os.Remove(obstacle); err != nil {
			t.Fatal(err)
		}
	}
	reopen(func() {})
	eventually(t, "it is open again", func() bool { _, ok := victim.host.Shard(0); return ok })
	p.publish(3)
	p.check(victim)

	victim.cutLog(p)
	reopen(func() { rotSnapshots(t, victim.dir, "state.bin") })
	eventually(t, "it is rebuilt", func() bool { return victim.incarnation(0) == 2 && len(victim.host.Damaged()) == 0 })
	c.voters(c.peers()...)
	p.publish(3)
	p.check(victim)
	c.sameDigests(0)
}

// TestAPlannedStopLeavesLittleToReplay: the shard with much log gets a snapshot, the one with little does not.
func TestAPlannedStopLeavesLittleToReplay(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 2)
	c.publisher(0).publish(1)
	c.publisher(1).publish(25)
	n := c.nodes[1]
	eventually(t, "the same state everywhere", func() bool { return n.status(1).Applied == c.awaitLeader(1).status(1).Applied })
	n.host.PrepareRestart(t.Context())
	for id, want := range map[telemetry.ShardID]bool{0: false, 1: true} {
		s, _ := n.host.Shard(id)
		names, err := filepath.Glob(filepath.Join(n.host.dir(id), "snapshots", "*", "state.bin"))
		if err != nil || len(names) > 0 != want {
			t.Errorf("shard %d, with %d bytes of log since its snapshot, has snapshots %v (%v)", id, s.log.BytesSince(s.snapIndex.Load()), names, err)
		}
	}
	s, _ := n.host.Shard(1)
	if left := s.log.BytesSince(s.snapIndex.Load()); left >= s.limits.SnapshotLogBytes/restartShare {
		t.Errorf("%d bytes are left to replay", left)
	}
}

// TestANodeSaysWhatItHasStillToApply: after a start nothing is applied before a leader says what is committed.
func TestANodeSaysWhatItHasStillToApply(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1)
	p := c.publisher(0)
	p.publish(10)
	for _, n := range c.nodes {
		eventually(t, "everything applied", func() bool { return n.status(0).Applied == c.nodes[0].status(0).Committed })
		if got := n.host.Replaying(); got != 0 {
			t.Errorf("%s has %d replicas to replay before any restart", n.peer, got)
		}
	}
	p.publish(1) // the index of what was applied goes with the next entry
	for _, n := range c.nodes {
		n.kill()
	}
	c.nodes[0].start()
	if got := c.nodes[0].host.Replaying(); got != 1 {
		t.Errorf("%d replicas have something to apply on a node that is alone, want 1", got)
	}
	c.nodes[1].start()
	c.nodes[2].start()
	eventually(t, "the log applied everywhere", func() bool {
		return c.nodes[0].host.Replaying()+c.nodes[1].host.Replaying()+c.nodes[2].host.Replaying() == 0
	})
}
