package raftgroup

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// rested is a group that has had nothing to do for a while.
func (c *testCluster) rested() (leader *testNode) {
	c.write(1)
	time.Sleep(5 * testTimeout)
	return c.leader()
}

// counted is a log that counts the reads of its last entry: raft makes one whenever its timer makes it tell the commit index.
type counted struct {
	*raft.InmemStore
	reads atomic.Int64
	slow  atomic.Bool // writing the term takes seconds

	termTime atomic.Int64 // of a term, in ns
	syncTime atomic.Int64 // of entries, in ns
	full     atomic.Bool  // entries are refused after syncTime
}

func (l *counted) SetUint64(key []byte, value uint64) error {
	if l.slow.Load() {
		time.Sleep(2 * time.Second)
	}
	time.Sleep(time.Duration(l.termTime.Load()))
	return l.InmemStore.SetUint64(key, value)
}

func (l *counted) GetLog(index uint64, out *raft.Log) error {
	if last, _ := l.LastIndex(); index == last {
		l.reads.Add(1)
	}
	return l.InmemStore.GetLog(index, out)
}

func TestAGroupAtRestKeepsItsLeaderWithoutRaftsTimers(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		leader := c.rested()
		term, reads := leader.raft().CurrentTerm(), leader.log.reads.Load()
		for range 6000 {
			time.Sleep(100 * time.Millisecond)
			for _, n := range c.others(leader) {
				if silent := time.Since(n.raft().LastContact()); silent > testTimeout/4 {
					c.t.Fatalf("%s has heard nothing for %v", n.peer, silent)
				}
			}
		}
		if got := leader.raft().CurrentTerm(); got != term || leader.raft().State() != raft.Leader {
			t.Errorf("after ten minutes it is %v in term %d, want the leader of term %d", leader.raft().State(), got, term)
		}
		if n := leader.log.reads.Load() - reads; n > 0 {
			t.Errorf("raft has made %d appends", n)
		}
	})
}

// The network takes no time here, so nothing may have waited for a tick.
func TestAnEntryEndsTheRestAtOnce(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		leader := c.rested()
		for pause := time.Millisecond; pause < 10*time.Second; pause += pause/8 + time.Millisecond {
			time.Sleep(pause)
			began, entry := time.Now(), leader.raft().Apply([]byte("entry"), 0)
			if err := entry.Error(); err != nil || time.Since(began) > 0 {
				c.t.Fatalf("after %v of rest an entry took %v: %v", pause, time.Since(began), err)
			}
		}
		c.eventually("all have applied the last one", time.Second, func() bool {
			others := c.others(leader)
			return min(others[0].raft().AppliedIndex(), others[1].raft().AppliedIndex()) == leader.raft().LastIndex()
		})
	})
}

func TestALeaderAtRestThatLosesItsQuorumTellsNobodyThatItLeads(t *testing.T) {
	inBubble(t, 5, func(c *testCluster) {
		old := c.rested()
		last := c.others(old)[0]
		for _, n := range c.others(old)[1:] {
			c.net.Split([]string{old.peer, last.peer}, []string{n.peer})
		}
		c.eventually("it steps down", testTimeout+100*time.Millisecond, func() bool { return old.raft().State() != raft.Leader })
		c.eventually("its last follower knows no leader", 4*testTimeout, func() bool { return last.raft().Leader() == "" })
		c.net.Heal()
		c.write(1)
	})
}

func TestALeadershipAtRestIsHandedOver(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		for range 5 {
			old := c.rested()
			next, began := c.others(old)[0], time.Now()
			if err := old.raft().TransferTo(c.t.Context(), next.peer); err != nil {
				c.t.Fatal(err)
			}
			if got := c.leader(); got != next || time.Since(began) > Stagger {
				c.t.Fatalf("%s leads after %v, want %s at once", got.peer, time.Since(began), next.peer)
			}
		}
	})
}

// Its connection stays, and it misses no heartbeat.
func TestAReplicaThatIsOpenedAgainAtRestAppliesItsLog(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		leader := c.rested()
		n := c.others(leader)[0]
		if err := n.raft().Close(); err != nil {
			c.t.Fatal(err)
		}
		if err := n.open(); err != nil {
			c.t.Fatal(err)
		}
		c.eventually("it has applied all", 3*time.Second, func() bool { return n.raft().AppliedIndex() == leader.raft().LastIndex() })
	})
}

func TestARemovedFollowerGetsNoMoreHeartbeats(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		leader := c.rested()
		n := c.others(leader)[0]
		if err := leader.raft().RemoveServer(n.raft().Server, 0, 0).Error(); err != nil {
			c.t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if silent := time.Since(n.raft().LastContact()); silent < 9*time.Second {
			t.Errorf("it has heard of the leader %v ago", silent)
		}
	})
}

// A follower that is about to campaign writes its term when it hears of the leader again.
func TestAHeartbeatThatWaitsForTheDiskHoldsUpNobody(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		leader := c.rested()
		n := c.others(leader)[0]
		n.cancel()
		for n.raft().State() != raft.Candidate { // its timer is random, and the connection has to last
			c.net.Heal()
			time.Sleep(testTimeout)
			c.net.Block(leader.peer, n.peer)
			time.Sleep(testTimeout + testTimeout/2)
		}
		n.log.slow.Store(true)
		c.net.Heal()
		began := time.Now()
		if _, err := leader.ask(c.t.Context(), n.peer, nil); err != nil || time.Since(began) > time.Second {
			t.Errorf("a question behind the heartbeat took %v: %v", time.Since(began), err)
		}
		n.log.slow.Store(false)
		time.Sleep(2 * testTimeout)
	})
}
