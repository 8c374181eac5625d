package raftgroup

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestUnfitLeaderIsReplacedWithoutItsHelp(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		c.write(3)
		old := c.leader()
		for _, n := range c.others(old) {
			n.unfit.Store(old.peer)
		}
		c.eventually("it has lost the leadership", 5*time.Second, func() bool { return old.raft().State() != raft.Leader })
		next := c.leader()
		term := next.raft().CurrentTerm()
		time.Sleep(time.Minute)
		if got := next.raft().CurrentTerm(); got != term || next.raft().Near(old.peer) {
			t.Errorf("the term went from %d to %d, or the unfit node may be given the leadership", term, got)
		}
	})
}

func TestUnfitLeaderStaysIfTheQuorumNeedsIt(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		c.write(3)
		old := c.leader()
		others := c.others(old)
		others[0].kill()
		others[1].unfit.Store(old.peer)
		time.Sleep(time.Minute)
		if old.raft().State() != raft.Leader {
			t.Error("the leader was replaced")
		}
	})
}
