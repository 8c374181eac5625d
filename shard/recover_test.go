package shard

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/wal"
)

// offline gives the replica of shard 0 on a dead node to f.
func (n *testNode) offline(f func(*Stopped) error) {
	n.c.t.Helper()
	log, err := wal.Open(quiet(), nil, wal.Config{Dir: filepath.Join(n.dir, "wal"), Node: n.peer, SegmentBytes: 1 << 20})
	if err != nil {
		n.c.t.Fatal(err)
	}
	s, err := ReadStopped(quiet(), filepath.Join(n.dir, "shards"), n.peer, 0, log.Group(rpc.GroupOf(0)), components.New)
	if err == nil {
		err = f(s)
	}
	if err := errors.Join(err, log.Close()); err != nil {
		n.c.t.Fatal(err)
	}
}

// lose wipes dead nodes and starts them. Nobody begins a group by itself any more.
func (c *testCluster) lose(nodes ...*testNode) {
	c.seed = nil
	for _, n := range nodes {
		c.evict(n.wipe("0000beef"))
	}
	for _, n := range nodes {
		n.start()
	}
}

// TestLastCopyBuildsThoseOfTheTableAndLeaves: it is not in the table, which is older than its last
// move, say. Deleted as one that has left, it would take the shard with it.
func TestLastCopyBuildsThoseOfTheTableAndLeaves(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1)
	p := c.publisher(0)
	p.publish(30)
	survivor, lost := c.nodes[2], c.nodes[:2]
	c.voters(c.peers()...)
	c.sameDigests(0)
	for _, n := range c.nodes {
		n.kill()
	}
	for range 2 {
		survivor.offline(func(s *Stopped) error {
			return s.Recover(func(peer string) bool { return peer == survivor.peer }, telemetry.Watermarks{}, time.Now())
		})
	}
	c.want = []string{"n0.0000beef", "n1.0000beef"}
	c.lose(lost[0])
	survivor.start()
	both := []string{"n0.0000beef", survivor.peer}
	for range 2 {
		c.voters(both...)
		c.place(c.want, nil) // the shard would have one voter of two
		survivor.kill()
		survivor.start()
	}
	c.voters(both...)
	c.lose(lost[1])
	eventually(t, "it has left", func() bool {
		c.place(c.want, nil)
		return !survivor.host.Outstays() && !survivor.host.remains(0)
	})
	c.voters(c.want...)
	p.publish(5)
	for _, n := range lost {
		p.check(n)
	}
}

// TestShardThatIsLostBeginsBehindWhatIsStored: a store counts the entries of the lost log as
// stored, whatever they are.
func TestShardThatIsLostBeginsBehindWhatIsStored(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1)
	c.publisher(0).publish(5)
	for _, n := range c.nodes {
		n.kill()
	}
	first := c.nodes[0]
	old := first.wipe("0000beef")
	c.evict(old)
	stored := telemetry.Watermarks{To: [telemetry.Lanes]uint64{telemetry.LaneLive: 70_000, telemetry.LaneLate: 90_000}}
	first.offline(func(s *Stopped) error { return s.Begin(stored, 12, time.Now()) })
	first.offline(func(s *Stopped) error {
		if !s.Whole() || s.Replica.Last <= End(stored) || s.Replica.Term <= 12 || s.Durable != 70_000 {
			t.Errorf("it begins with %+v, and counts on rows up to %d", s.Replica, s.Durable)
		}
		return nil
	})
	files, err := parquet.Open(quiet(), nil, parquet.Config{Dir: filepath.Join(first.dir, "store")})
	if err == nil {
		_, err = files.Write(t.Context(), &telemetry.Batch{To: 70_000}) // nobody has these rows
	}
	if err := errors.Join(err, files.Close()); err != nil {
		t.Fatal(err)
	}
	c.lose(c.nodes[1:]...)
	first.start()
	c.voters(c.peers()...)
	p := c.publisher(0)
	p.publish(5)
	for _, n := range c.nodes {
		s, _ := n.host.Shard(0)
		eventually(t, n.peer+" has the new messages", func() bool { return slices.Contains(s.raft.Voters(), n.peer) && s.machine.Counts().Applied == 50 })
	}
}
