package shard

import (
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus/testutil"
)

// TestTheFirstInLineThatLagsIsOvertaken: a vote that is refused in a real election brings the one that is
// ahead to stand.
func TestTheFirstInLineThatLagsIsOvertaken(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1)
	lagging, ahead := c.nodes[1], c.nodes[2]
	p := c.publisher(0)
	p.publish(1)
	for _, n := range c.nodes { // no timeout starts an election from here on
		r := n.host.all()[0].raft
		cfg := r.ReloadableConfig()
		cfg.HeartbeatTimeout, cfg.ElectionTimeout = time.Hour, time.Hour
		if err := r.ReloadConfig(cfg); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "the followers know the leader", func() bool {
		leader := c.nodes[0].peer
		return lagging.host.all()[0].raft.Leader() == leader && ahead.host.all()[0].raft.Leader() == leader
	})
	lagging.cancel() // neither does the supervision of leaders
	ahead.cancel()
	lagging.fullLog.Store(true)
	p.publish(3)
	c.nodes[0].kill()

	before := testutil.ToFloat64(ahead.host.metrics.stands)
	elected := make(chan raft.Observation, 1)
	ahead.host.all()[0].raft.RegisterObserver(raft.NewObserver(elected, false, func(o *raft.Observation) bool {
		state, ok := o.Data.(raft.RaftState)
		return ok && state == raft.Leader
	}))
	eventually(t, "the survivors are connected", func() bool { return lagging.mux.Connected(ahead.peer) })
	lagging.host.all()[0].raft.Campaign()
	eventually(t, "the replica that is ahead wins with one campaign", func() bool {
		return len(elected) == 1 && testutil.ToFloat64(ahead.host.metrics.stands) == before+1
	})
}

// TestTheLoserOfAnElectionFollowsTheWinner: of two replicas that were told to stand at the same time, the
// loser remains a candidate until its election times out. It must know its leader meanwhile, or publishes to
// its node wait, and must not be handed the leadership, because a candidate does not hear of that.
func TestTheLoserOfAnElectionFollowsTheWinner(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1)
	c.publisher(0).publish(1)
	for range 200 {
		winner, loser := c.contest()
		if loser == nil {
			continue
		}
		s := loser.host.all()[0]
		term := s.raft.CurrentTerm()
		heard := false
		for s.raft.State() == raft.Candidate && s.raft.CurrentTerm() == term && !heard {
			heard = s.raft.Leader() == winner.peer
			time.Sleep(time.Millisecond)
		}
		if s.raft.CurrentTerm() != term || s.raft.State() == raft.Leader {
			continue // somebody else stood
		}
		if w := winner.host.all()[0].raft; w.CurrentTerm() != term || w.State() != raft.Leader {
			continue // the loser stood in a later term, and has unseated the winner
		}
		if !heard {
			t.Fatal("the loser did not hear of the winner until its election timed out")
		}
		if winner.host.all()[0].raft.Near(loser.peer) && s.raft.State() == raft.Candidate {
			t.Fatal("the winner would hand over to a candidate")
		}
		return
	}
	t.Fatal("no election had a loser")
}

// contest lets all followers of a shard stand at once. loser is nil if none is left a candidate.
func (c *testCluster) contest() (winner, loser *testNode) {
	winner = c.awaitLeader(0)
	term := winner.host.all()[0].raft.CurrentTerm()
	var standing sync.WaitGroup
	for _, n := range c.nodes {
		if n != winner {
			standing.Go(func() { n.host.all()[0].raft.Campaign() })
		}
	}
	standing.Wait()
	eventually(c.t, "a new leader", func() bool {
		winner = c.leader(0)
		return winner != nil && winner.host.all()[0].raft.CurrentTerm() > term
	})
	for _, n := range c.nodes {
		if n != winner && n.host.all()[0].raft.State() == raft.Candidate {
			return winner, n
		}
	}
	return winner, nil
}
