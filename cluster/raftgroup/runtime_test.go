package raftgroup

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// TestDeadLeaderIsReplacedWithoutWaitingForTimers, and a group that starts together has a leader as soon.
func TestDeadLeaderIsReplacedWithoutWaitingForTimers(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		began := time.Now()
		old := c.leader()
		if took := time.Since(began); took > testTimeout/2 {
			t.Errorf("the first leader took %v", took)
		}
		c.write(3)
		began = time.Now()
		old.kill()
		next := c.leader()
		if took := time.Since(began); took > Stagger {
			t.Errorf("the next leader took %v", took)
		}
		if n := next.campaigned(); n == 0 {
			t.Error("it was elected by a timer")
		}
		c.write(1)
	})
}

// A storage system that stalls marks the disks of several nodes as slow at once.
func TestSurvivorsWithBadDisksDoNotSplitTheVote(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		inBubble(t, nodes, func(c *testCluster) {
			c.write(3)
			old := c.leader()
			for _, n := range c.others(old) {
				n.badDisk.Store(true)
				c.eventually("the disk counts as bad", time.Minute, n.rt.BadDisk)
			}
			c.write(1)
			for _, n := range c.others(old) { // a lagging candidate needs a second election
				c.eventually("the logs are equal", time.Minute, func() bool { return n.raft().LastIndex() == old.raft().LastIndex() })
			}
			began, term := time.Now(), old.raft().CurrentTerm()
			old.kill()
			elections := c.leader().raft().CurrentTerm() - term
			if took := time.Since(began); elections != 1 || took >= testTimeout {
				t.Errorf("%d nodes: the next leader took %v and %d elections", nodes, took, elections)
			}
		})
	}
}

// TestCandidateThatLagsIsOvertaken: only the replica that refuses its vote can win.
func TestCandidateThatLagsIsOvertaken(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		old := c.leader()
		lagging, ahead := c.others(old)[0], c.others(old)[1]
		lagging.kill()
		c.write(3)
		ahead.cancel() // it looks after nothing any more, and hears of the dead only by the request for its vote
		ahead.deaf.Store(true)
		old.kill()
		lagging.start()
		lagging.cancel()
		c.eventually("they are connected", time.Minute, func() bool { return lagging.mux.Connected(ahead.peer) && ahead.mux.Connected(lagging.peer) })
		before := ahead.campaigned()
		lagging.raft().Campaign()
		c.eventually("the one that is ahead leads", testTimeout/2, func() bool { return ahead.raft().State() == raft.Leader })
		if got := ahead.campaigned(); got != before+1 {
			t.Errorf("it has campaigned %d times", got-before)
		}
	})
}

func TestReplicaWithASlowSyncOvertakes(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		old := c.leader()
		time.Sleep(time.Second) // the requests of the first election must not cause the campaign
		lagging, ahead := c.others(old)[0], c.others(old)[1]
		lagging.kill()
		c.write(3)
		ahead.cancel()
		ahead.deaf.Store(true)
		timeouts := ahead.raft().ReloadableConfig()
		timeouts.HeartbeatTimeout = time.Hour
		timeouts.ElectionTimeout = time.Hour
		if err := ahead.raft().ReloadConfig(timeouts); err != nil {
			c.t.Fatal(err)
		}
		old.kill()
		lagging.start()
		lagging.cancel()
		c.eventually("the survivors are connected", time.Minute, func() bool {
			return lagging.mux.Connected(ahead.peer) && ahead.mux.Connected(lagging.peer)
		})

		ahead.log.termTime.Store(int64(500 * time.Millisecond))
		lagging.raft().Campaign()
		c.eventually("the replica that is ahead leads", time.Minute, func() bool { return ahead.raft().State() == raft.Leader })
	})
}

func TestOnlyWhoIsAheadOvertakes(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		c.write(3)
		n := c.others(c.leader())[0]
		for _, o := range c.others(n) {
			o.kill()
		}
		n.kill()
		n.start() // alone: it knows no leader, no election has a winner, and raft's timer is 2 s away
		r := n.raft()
		var last raft.Log
		if err := n.log.GetLog(r.LastIndex(), &last); err != nil {
			t.Fatal(err)
		}
		for _, q := range []struct {
			what string
			of   raft.RequestVoteRequest
			want int
		}{
			{"a log no shorter than ours", raft.RequestVoteRequest{Term: r.CurrentTerm(), LastLogTerm: last.Term, LastLogIndex: last.Index}, 0},
			{"one of a later term", raft.RequestVoteRequest{Term: r.CurrentTerm(), LastLogTerm: last.Term + 1}, 0},
			{"a candidate of another election", raft.RequestVoteRequest{Term: r.CurrentTerm() + 1, LastLogTerm: last.Term, LastLogIndex: last.Index - 1}, 0},
			{"a candidate that is behind", raft.RequestVoteRequest{Term: r.CurrentTerm(), LastLogTerm: last.Term, LastLogIndex: last.Index - 1}, 1},
		} {
			before := n.campaigned()
			r.overtake(q.of)
			if got := n.campaigned() - before; got != q.want {
				t.Errorf("%s: campaigned %d times, want %d", q.what, got, q.want)
			}
		}
	})
}

// says answers in place of all peers.
func (n *testNode) says(term, last uint64) {
	f := func(ctx context.Context) ([]byte, error) {
		if term == 0 {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		b := wire.AppendUint([]byte{wireVersion}, testGroup)
		b = wire.AppendUint(wire.AppendUint(b, term), last)
		return wire.AppendString(wire.AppendBool(b, false), ""), nil
	}
	n.respond.Store(&f)
}

// TestLeadershipIsProvedByWhatIsAskedNow: heartbeats go on, so that raft believes that it leads, while the
// voters say that they are in a later term or say nothing.
func TestLeadershipIsProvedByWhatIsAskedNow(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		n := c.leader()
		n.says(n.raft().CurrentTerm()+1, 1)
		if n.raft().Verify() == nil {
			t.Error("voters are in a later term: the replica is sure that it leads")
		}
		n.says(0, 0)
		if n.raft().Verify() == nil {
			t.Error("voters are silent: the replica is sure that it leads")
		}
		n.respond.Store(nil)
		if err := n.raft().Verify(); err != nil {
			t.Errorf("the leader is not sure: %v", err)
		}
	})
}

// TestLeadershipIsTransferredOnlyToWhoIsNear: a replica that is far behind, or that does not answer, would
// hold up its group.
func TestLeadershipIsTransferredOnlyToWhoIsNear(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		c.write(nearMax + 8)
		n := c.leader()
		other := c.others(n)[0].peer
		// The third makes a quorum, so it can be near and still lack most of the log.
		c.eventually("the other one has the log and is near", time.Minute, func() bool {
			return c.others(n)[0].raft().LastIndex() == n.raft().LastIndex() && n.raft().Near(other)
		})
		c.others(n)[0].starting.Store(true)
		if n.raft().Near(other) {
			t.Error("one whose node is starting counts as near")
		}
		c.others(n)[0].starting.Store(false)
		c.others(n)[0].replays.Store(true)
		if n.raft().Near(other) {
			t.Error("one that has the log and has not applied it counts as near")
		}
		n.says(1, 1)
		if n.raft().Near(other) {
			t.Error("one that is behind counts as near")
		}
		n.says(0, 0)
		if n.raft().Near(other) {
			t.Error("one that is silent counts as near")
		}
	})
}

// TestPeerOfAnotherVersionIsNamed.
func TestPeerOfAnotherVersionIsNamed(t *testing.T) {
	inBubble(t, 1, func(c *testCluster) {
		n := c.nodes[0]
		if b := n.rt.Respond([]byte{wireVersion + 1, 1, testGroup}); len(b) != 1 || b[0] != wireVersion {
			t.Errorf("a later request is answered with %v", b)
		}
		f := func(context.Context) ([]byte, error) { return []byte{wireVersion + 1, 7}, nil }
		n.respond.Store(&f)
		if _, err := n.rt.ask(t.Context(), "n7.00000008", testGroup); err == nil || !strings.Contains(err.Error(), "n7.00000008") || !strings.Contains(err.Error(), "version 2") {
			t.Errorf("a later response: %v", err)
		}
	})
}

// TestLeadershipLeavesABadDisk, and stays where all are bad.
func TestLeadershipLeavesABadDisk(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		old := c.leader()
		c.others(old)[0].badDisk.Store(true)
		old.badDisk.Store(true)
		well := c.others(old)[1]
		c.eventually("the one whose disk is well leads", testTimeout, func() bool { return well.raft().State() == raft.Leader })
		well.badDisk.Store(true)
		time.Sleep(time.Minute)
		if c.leader() != well {
			t.Error("it was given to another bad disk")
		}
	})
}

// TestCorruptReplicaLeadsAndVotesOnlyIfNobodyElseCan while another snapshot cannot be taken.
func TestCorruptReplicaLeadsAndVotesOnlyIfNobodyElseCan(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		c.write(3)
		old := c.leader()
		if err := old.raft().takeSnapshot(); err != nil {
			t.Fatal(err)
		}
		old.corrupt()
		old.unsaved.Store(true)
		if old.raft().Scrub(t.Context()) || len(old.rt.Corrupt()) != 1 {
			t.Fatalf("a snapshot was taken: corrupt are %v", old.rt.Corrupt())
		}
		c.eventually("another one leads", testTimeout, func() bool { return old.raft().State() != raft.Leader && old.raft().Leader() != "" })
		next := c.leader()
		vote, pre := next.asksForVote(old)
		for what, err := range map[string]error{"vote": vote, "pre-vote": pre} {
			if err == nil || !strings.Contains(err.Error(), errGate.Error()) || !strings.Contains(err.Error(), old.rt.Corrupt()[0].Error()) {
				t.Errorf("%s of a replica with a corrupt snapshot: %v", what, err)
			}
		}
		if term := old.raft().CurrentTerm(); term >= 1000 {
			t.Errorf("raft has heard of the vote that was asked for: term %d", term)
		}
		next.kill()
		down := time.Now()
		c.leader() // one of the two that are left, with the vote of the other
		if took := time.Since(down); took < gateMax {
			t.Errorf("a leader was elected within %v, with the vote of a corrupt replica", took)
		}
		old.unsaved.Store(false)
		if !old.raft().Scrub(t.Context()) || len(old.rt.Corrupt()) != 0 || old.raft().gate() != nil {
			t.Errorf("not repaired: %v, %v", old.rt.Corrupt(), old.raft().gate())
		}
		if _, pre := c.leader().asksForVote(old); pre != nil {
			t.Errorf("pre-vote after it was repaired: %v", pre)
		}
	})
}

// asksForVote asks a replica for its vote and its pre-vote in the name of another node, in a term and with a
// log that nobody could refuse.
func (n *testNode) asksForVote(of *testNode) (vote, pre error) {
	self := []byte(n.peer)
	h := raft.RPCHeader{ProtocolVersion: 3, ID: self, Addr: self}
	to := raft.ServerAddress(of.peer)
	t := n.mux.Group(testGroup)
	pre = t.RequestPreVote("", to, &raft.RequestPreVoteRequest{RPCHeader: h, Term: 1000, LastLogIndex: 1 << 40, LastLogTerm: 1000}, new(raft.RequestPreVoteResponse))
	vote = t.RequestVote("", to, &raft.RequestVoteRequest{RPCHeader: h, Term: 1000, LastLogIndex: 1 << 40, LastLogTerm: 1000, LeadershipTransfer: true}, new(raft.RequestVoteResponse))
	return vote, pre
}

// corrupt flips a bit in every snapshot.
func (n *testNode) corrupt() {
	states, err := filepath.Glob(filepath.Join(n.dir, "snapshots", "*", "state.bin"))
	if err != nil || len(states) == 0 {
		n.c.t.Fatalf("snapshots of %s: %v, %v", n.peer, states, err)
	}
	for _, name := range states {
		b, err := os.ReadFile(name)
		if err != nil {
			n.c.t.Fatal(err)
		}
		b[len(b)/2] ^= 1
		if err := os.WriteFile(name, b, 0o600); err != nil {
			n.c.t.Fatal(err)
		}
	}
}

// TestTransferThatNeverEndsIsEndedByAnotherRaft: a leader that refuses every entry for that reason is opened
// again, and whoever leads then takes entries.
// Opening a replica again replays its log, and the group lacks its vote meanwhile.
func TestReplicaThatRefusedAnEntryWhileItHandedOverGoesOn(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		c.write(3)
		n := c.leader()
		r, other := n.raft(), c.others(n)[0]
		for range 2 {
			r.Took(raft.ErrLeadershipTransferInProgress)
			if err := r.TransferTo(context.Background(), other.peer); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * transferMax)
			if err := other.raft().TransferTo(context.Background(), n.peer); err != nil {
				t.Fatal(err)
			}
			c.eventually("it leads again", transferMax, func() bool { return n.raft().State() == raft.Leader })
		}
		if got := n.opened.Load(); got != 1 {
			t.Errorf("it was opened %d times", got)
		}
	})
}

func TestTransferThatNeverEndsIsEndedByAnotherRaft(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		c.write(3)
		n := c.leader()
		r := n.raft()
		r.Took(raft.ErrLeadershipTransferInProgress)
		time.Sleep(transferMax / 2)
		r.Took(nil) // it has ended
		r.Took(raft.ErrLeadershipTransferInProgress)
		time.Sleep(transferMax * 3 / 4)
		r.Took(raft.ErrLeadershipTransferInProgress)
		time.Sleep(transferMax / 4)
		if n.raft() != r {
			t.Fatal("it was opened again although an entry was taken")
		}
		r.Took(raft.ErrLeadershipTransferInProgress)
		c.eventually("it is opened again", transferMax, func() bool { return n.raft() != r })
		c.write(3)
		if got := n.opened.Load(); got != 2 {
			t.Errorf("it was opened %d times", got)
		}
	})
}

func TestLateAnswersDoNotUnseatANewLeader(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		var winner atomic.Pointer[testNode]
		for _, n := range c.nodes {
			n.answered.Store(new(func() {
				time.Sleep(20 * time.Millisecond) // for the other answer
				if rival := c.others(n)[0]; winner.CompareAndSwap(nil, rival) {
					rival.raft().Campaign()
				}
				time.Sleep(50 * time.Millisecond)
			}))
		}
		time.Sleep(testTimeout)
		if leader := c.leader(); leader != winner.Load() {
			c.t.Errorf("%s has replaced the winner of the first election", leader.peer)
		}
	})
}
