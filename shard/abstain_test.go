package shard

import (
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/sluice-iot/sluice/shard/rpc"
)

// abstentions is how often replicas of a node have kept out of an election.
func (n *testNode) abstentions() float64 { return testutil.ToFloat64(n.host.metrics.abstentions) }

// twoLeft kills the leader of a group of three, after one of the others has found
// damage. Without that one's vote the third cannot be elected.
func twoLeft(t *testing.T, abstain time.Duration) (c *testCluster, p *publisher, damaged, whole *testNode) {
	c = makeTestCluster(t, 3, 1)
	c.patience = abstain
	c.start()
	p = c.publisher(0)
	p.publish(5)
	a := c.awaitLeader(0)
	rest := slices.DeleteFunc(slices.Clone(c.nodes), func(n *testNode) bool { return n == a })
	damaged, whole = rest[0], rest[1]
	damaged.corruptRows.Store(true)
	a.kill()
	return c, p, damaged, whole
}

// TestReplicaWhoseRowsHaveRottedGivesNoVoteUntilTheyAreBack: two of three are left,
// and one of them has damaged rows. Neither is elected: not the whole one, which
// needs the other's vote, and not the damaged one, to which the whole one would
// give its own. With the rows back the shard goes on.
func TestReplicaWhoseRowsHaveRottedGivesNoVoteUntilTheyAreBack(t *testing.T) {
	t.Parallel()
	c, p, damaged, _ := twoLeft(t, time.Hour)
	eventually(t, "votes are withheld", func() bool {
		if l := c.leader(0); l != nil {
			t.Fatalf("%s leads with the vote of a damaged replica", l.peer)
		}
		return damaged.abstentions() >= 5
	})
	eventually(t, "one replica is said to abstain", func() bool { return testutil.ToFloat64(damaged.host.metrics.abstaining) == 1 })
	damaged.corruptRows.Store(false)
	p.publish(3)
	p.check(damaged)
}

// TestDamagedReplicaVotesWhereNobodyElseCan: the only other one left cannot lead
// without it, and nobody could repair it. Its log and its vote are whole.
func TestDamagedReplicaVotesWhereNobodyElseCan(t *testing.T) {
	t.Parallel()
	c, p, damaged, whole := twoLeft(t, 100*time.Millisecond)
	whole.corruptRows.Store(true) // both of them: somebody must lead all the same
	p.publish(3)
	c.awaitLeader(0)
	damaged.corruptRows.Store(false)
	whole.corruptRows.Store(false)
	p.publish(1)
	p.check(damaged)
	p.check(whole)
}

// TestDamagedRowsAreNoReasonToBuildAReplicaAnew: the rows of one of three replicas have rotted,
// and before they are repaired the leader's node dies. If the damaged replica abstains, the shard
// goes on as soon as its patience ends. If it has begun anew, as one without a snapshot must, its
// vote and its log are missing, and the shard waits for the dead node.
func TestDamagedRowsAreNoReasonToBuildAReplicaAnew(t *testing.T) {
	t.Parallel()
	t.Run("it abstains", func(t *testing.T) {
		_, p, damaged, whole := twoLeft(t, time.Second)
		lost := time.Now()
		p.publish(1)
		t.Logf("the shard goes on %v after the loss, while the node is still dead", time.Since(lost).Round(100*time.Millisecond))
		p.check(damaged)
		p.check(whole)
	})
	t.Run("it begins anew", func(t *testing.T) {
		c := newTestCluster(t, 3, 1)
		p := c.publisher(0)
		p.publish(5)
		a := c.awaitLeader(0)
		damaged := c.nodes[0]
		if damaged == a {
			damaged = c.nodes[1]
		}
		if err := damaged.host.beginRetirement(0, damaged.log.Group(rpc.GroupOf(0)), retirement{Aside: "damaged"}); err != nil {
			t.Fatal(err)
		}
		damaged.kill()
		a.kill()
		lost := time.Now()
		damaged.start()
		c.nobodyLeads(0)
		a.start()
		p.publish(1)
		t.Logf("the shard stood still for %v, until the dead node was started again", time.Since(lost).Round(100*time.Millisecond))
		p.check(damaged)
	})
}
