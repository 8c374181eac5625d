package shard

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/telemetry"
)

// led counts the shards that a node leads.
func (c *testCluster) led(n *testNode, shards int) (count int) {
	for id := range telemetry.ShardID(shards) {
		if c.leader(id) == n {
			count++
		}
	}
	return count
}

// spread reports whether every node leads as many shards as the others.
func (c *testCluster) spread(shards int) bool {
	for _, n := range c.nodes {
		if c.led(n, shards) != shards/len(c.nodes) {
			return false
		}
	}
	return true
}

// TestNodeWithASlowDiskLeadsNothing, and leads again when its disk has recovered.
func TestNodeWithASlowDiskLeadsNothing(t *testing.T) {
	t.Parallel()
	const shards = 6
	c := newTestCluster(t, 3, shards)
	p := c.publisher(0)
	p.publish(5)
	led := func(n *testNode) int { return c.led(n, shards) }
	spread := func() bool { return c.spread(shards) }
	eventually(t, "every node leads its share", spread)
	slow := c.nodes[0]
	slow.slowDisk.Store(true)
	eventually(t, "the others lead all", func() bool {
		return led(slow) == 0 && led(c.nodes[1])+led(c.nodes[2]) == shards
	})
	p.publish(5)
	time.Sleep(balanceEvery + balanceEvery/2) // a look that must not hand anything to it
	if n := led(slow); n != 0 {
		t.Errorf("a node with a slow disk leads %d shards again", n)
	}
	slow.slowDisk.Store(false)
	eventually(t, "every node leads its share again", spread)
	p.publish(5)
	p.check(slow)
}

// TestNodeWithAFullDiskLeadsNothing: its leaderships end with the first entry that does not
// fit. It must not win them back, and the others must not wait for their timers.
func TestNodeWithAFullDiskLeadsNothing(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	const shards = 6
	c := newTestCluster(t, 3, shards)
	p := c.publisher(0)
	p.publish(5)
	eventually(t, "every node leads its share", func() bool { return c.spread(shards) })
	full := c.awaitLeader(0)
	s, ok := full.host.Shard(0)
	if !ok {
		t.Fatal("the leader has no replica")
	}
	var won atomic.Uint64 // term of the last election that it has won
	s.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if o.Data == raft.Leader {
			won.Store(s.raft.CurrentTerm())
		}
		return false
	}))
	full.fullLog.Store(true)
	published := make(chan struct{})
	go func() {
		defer close(published)
		p.publish(5)
	}()
	eventually(t, "its leadership has ended", func() bool { return c.led(full, shards) < shards/3 })
	full.slowDisk.Store(true) // that is when it notices
	<-published
	eventually(t, "the others lead all", func() bool {
		return c.led(full, shards) == 0 && c.led(c.nodes[0], shards)+c.led(c.nodes[1], shards)+c.led(c.nodes[2], shards) == shards
	})
	if term := won.Load(); term != 0 {
		t.Errorf("it won the election of term %d, with a log that takes no entries", term)
	}
	full.fullLog.Store(false)
	full.slowDisk.Store(false)
	eventually(t, "every node leads its share again", func() bool { return c.spread(shards) })
	p.publish(5)
	p.check(full)
}

// TestLeadershipsStayWhereAllDisksAreSlow: there is nobody better.
func TestLeadershipsStayWhereAllDisksAreSlow(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 3)
	p := c.publisher(0)
	p.publish(5)
	eventually(t, "every node leads its share", func() bool { return c.spread(3) })
	for _, n := range c.nodes {
		n.slowDisk.Store(true)
	}
	for _, n := range c.nodes {
		eventually(t, "the node knows", n.host.groups.BadDisk)
	}
	handed := func() (sum float64) {
		for _, n := range c.nodes {
			sum += testutil.ToFloat64(n.host.metrics.handOvers)
		}
		return sum
	}
	eventually(t, "nobody hands anything to another node with a slow disk", func() bool {
		before := handed() // one may have been under way
		time.Sleep(balanceEvery + balanceEvery/2)
		return handed() == before
	})
	p.publish(5)
}

// TestShardWhoseRowsHaveRottedIsLedElsewhere until they are back.
func TestShardWhoseRowsHaveRottedIsLedElsewhere(t *testing.T) {
	t.Parallel()
	const shards = 3
	c := newTestCluster(t, 3, shards)
	p := c.publisher(0)
	p.publish(5)
	eventually(t, "every node leads its share", func() bool { return c.spread(shards) })
	rotten := c.nodes[0]
	rotten.corruptRows.Store(true)
	eventually(t, "the others lead all", func() bool {
		return c.led(rotten, shards) == 0 && c.led(c.nodes[1], shards)+c.led(c.nodes[2], shards) == shards
	})
	p.publish(5)
	c.voters(c.peers()...)
	rotten.corruptRows.Store(false)
	eventually(t, "every node leads its share again", func() bool { return c.spread(shards) })
	p.check(rotten)
}
