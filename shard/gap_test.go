package shard

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/shard/flush"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/postgres"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// gapCluster has a database and live lanes that leave a gap as soon as more waits
// than one block or two.
func gapCluster(t *testing.T, nodes int, retain time.Duration) (*testCluster, *pgtest.Server, string) {
	s := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	url := s.Database(t)
	c := makeTestCluster(t, nodes, 1)
	c.flush, c.retain = flush.Config{Interval: 50 * time.Millisecond, RowsMax: 200, GapAfter: time.Nanosecond, AtOnce: 2}, retain
	c.database = func(*testNode) string { return url }
	c.start()
	return c, s, url
}

// hold keeps a node's backlog lane from writing, until the test lets it.
func (n *testNode) hold() { n.backlog <- struct{}{} }

func (n *testNode) letGo() { <-n.backlog }

// heldStore is a database in which one at a time writes a backlog: a flush or a test.
type heldStore struct {
	*postgres.DB
	backlog chan struct{}
}

func (s heldStore) Write(ctx context.Context, b *telemetry.Batch) error {
	if b.Lane == telemetry.LaneBacklog {
		select {
		case s.backlog <- struct{}{}:
			defer func() { <-s.backlog }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return s.DB.Write(ctx, b)
}

func (heldStore) ReadTier(context.Context, store.Query) ([]store.Point, error) { return nil, nil }

func (heldStore) PlanTier(context.Context, *scan.Request, scan.Deletions) (scan.Stored, error) {
	return scan.Stored{Release: func() {}}, nil
}

// openGap leaves a gap that nobody drains.
func (c *testCluster) openGap(p *publisher, s *pgtest.Server, url string, blocks int) {
	c.t.Helper()
	c.flushed(p.id)
	if err := s.Stop(); err != nil {
		c.t.Fatal(err)
	}
	p.publish(blocks)
	for _, n := range c.nodes {
		if n.mux != nil {
			n.hold()
		}
	}
	if err := s.Restart(); err != nil {
		c.t.Fatal(err)
	}
	c.gapIsOpen(p, url)
}

func (c *testCluster) gapIsOpen(p *publisher, url string) {
	c.t.Helper()
	eventually(c.t, "the live edge is in the database, and a gap before it", func() bool {
		l := c.leader(p.id)
		if l == nil {
			return false
		}
		st := l.status(p.id)
		return gapIn(c.t, url) > 0 && p.newest(url) && st.BacklogRows > 0 && st.PendingRows == st.BacklogRows && st.PendingMessages*3 == st.BacklogRows
	})
}

// gapIn is how many entries the gap in the database has.
func gapIn(t *testing.T, url string) int64 {
	t.Helper()
	return sqlColumn[int64](t, url, "select coalesce(sum(until - last_index), 0)::bigint from flush_watermarks where lane = 2")[0]
}

// newest reports whether the database has the latest reading.
func (p *publisher) newest(url string) bool {
	p.c.t.Helper()
	at := epoch2026 + int64(p.acked-1)*second
	return sqlColumn[int64](p.c.t, url, "select count(*) from telemetry where device_id = $1 and time = to_timestamp($2::bigint / 1e6)", p.device, at)[0] == 3
}

// drained lets the backlog in and checks that everything is there once.
func (c *testCluster) drained(p *publisher, url string) {
	c.t.Helper()
	for _, n := range c.nodes {
		if n.mux != nil {
			n.letGo()
		}
	}
	c.flushed(p.id)
	p.once(url)
	if gap := gapIn(c.t, url); gap != 0 {
		c.t.Errorf("a gap of %d entries when all is flushed", gap)
	}
	for _, n := range c.nodes {
		p.check(n)
	}
	c.sameDigests(p.id)
}

// TestWhatIsNewGoesBeforeTheBacklog: after an outage the live edge is in the
// database while the gap before it is open; every answer is whole, the log keeps
// what the gap needs, whoever leads goes on, and another outage leaves no second
// gap.
func TestWhatIsNewGoesBeforeTheBacklog(t *testing.T) {
	t.Parallel()
	c, s, url := gapCluster(t, 3, time.Millisecond)
	p := c.publisher(0)
	p.publish(1)
	p.publishLate(1)
	c.openGap(p, s, url, 12)
	for range 3 {
		p.publish(3)
		c.gapIsOpen(p, url)
	}
	whole := func() {
		t.Helper()
		for _, n := range c.nodes {
			if n.mux != nil {
				p.check(n)
			}
		}
	}
	whole()
	l := c.awaitLeader(0)
	sh, _ := l.host.Shard(0)
	if err := sh.snapshot(sh.raft); err != nil {
		t.Fatal(err)
	}
	gapFrom := uint64(sqlColumn[int64](t, url, "select last_index from flush_watermarks where lane = 2")[0])
	for _, n := range c.nodes {
		if _, first := n.entries(0); first > gapFrom+1 || n.status(0).Durable > gapFrom {
			t.Fatalf("%s: the log begins at %d, stored for good up to %d, the gap begins at %d", n.peer, first, n.status(0).Durable, gapFrom)
		}
	}
	// Leadership changes, then its holder dies, and comes back with what it had.
	eventually(t, "somebody else leads", func() bool {
		_ = sh.raft.Transfer(t.Context()) // tried again
		n := c.leader(0)
		return n != nil && n != l
	})
	p.publish(2)
	c.gapIsOpen(p, url)
	l = c.awaitLeader(0)
	l.kill()
	p.publish(2)
	c.gapIsOpen(p, url)
	whole()
	l.start()
	l.hold()
	// The database goes away again.
	ends := sqlColumn[int64](t, url, "select until from flush_watermarks where lane = 2")[0]
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
	p.publish(12)
	if err := s.Restart(); err != nil {
		t.Fatal(err)
	}
	c.gapIsOpen(p, url)
	if again := sqlColumn[int64](t, url, "select until from flush_watermarks where lane = 2")[0]; again != ends {
		t.Errorf("the gap ended at %d, and now at %d", ends, again)
	}
	whole()
	c.drained(p, url)
}

// TestDatabaseFallsBackAroundAGap: to before it was left, to one that is larger,
// and to one that had been drained.
func TestDatabaseFallsBackAroundAGap(t *testing.T) {
	t.Parallel()
	c, s, url := gapCluster(t, 2, 15*time.Minute)
	p := c.publisher(0)
	p.publish(2)
	back := func() {
		t.Helper()
		if err := s.FailOver(); err != nil {
			t.Fatal(err)
		}
		p.check(c.nodes[0])
		p.publish(1)
	}
	save := func() {
		t.Helper()
		if err := s.Save(); err != nil {
			t.Fatal(err)
		}
	}
	c.flushed(0)
	save()
	c.openGap(p, s, url, 12)
	back()
	c.drained(p, url)

	c.openGap(p, s, url, 12)
	save()
	p.publish(3)
	c.gapIsOpen(p, url)
	back()
	c.gapIsOpen(p, url)
	save()
	c.drained(p, url) // and now back to where it was open

	back()
	c.flushed(0)
	eventually(t, "the gap is drained again", func() bool {
		return sqlColumn[int64](t, url, "select count(*) from telemetry where device_id = $1", p.device)[0] == int64(3*p.acked)
	})
	p.once(url)
	p.check(c.nodes[1])
	c.sameDigests(0)
}

// TestReplicaInstalledWhileAGapIsOpen gets the gap with the snapshot, leads, and
// drains what only the snapshot has.
func TestReplicaInstalledWhileAGapIsOpen(t *testing.T) {
	t.Parallel()
	c, s, url := gapCluster(t, 3, time.Millisecond)
	p := c.publisher(0)
	p.publish(20)
	var leader, late *testNode
	leader = c.awaitLeader(0)
	late = c.nodes[slices.IndexFunc(c.nodes, func(n *testNode) bool { return n != leader })]
	count, first := late.entries(0)
	last := first + count + 8
	late.kill()
	eventually(t, "the survivors' logs begin behind the late node's", func() bool {
		p.publish(5)
		c.flushed(0)
		for _, n := range c.nodes {
			if n == late {
				continue
			}
			sh, _ := n.host.Shard(0)
			_ = sh.snapshot(sh.raft) // nothing new is no matter
			if _, first := n.entries(0); first <= last+1 {
				return false
			}
		}
		return true
	})
	c.openGap(p, s, url, 12)
	for _, n := range c.nodes {
		if n == late {
			continue
		}
		sh, _ := n.host.Shard(0)
		if err := sh.snapshot(sh.raft); err != nil {
			t.Fatal(err)
		}
	}
	late.start()
	late.hold()
	eventually(t, "it has the gap", func() bool {
		sh, ok := late.host.Shard(0)
		if !ok { // it is being opened again after the installation
			return false
		}
		p := sh.machine.Progress()
		return p.Watermarks.Gap.Open() && p.GapRows > 0
	})
	eventually(t, "it leads", func() bool {
		if n := c.leader(0); n != nil && n != late {
			if sh, ok := n.host.Shard(0); ok {
				_ = sh.raft.TransferTo(t.Context(), late.peer) // tried again
			}
		}
		return c.leader(0) == late
	})
	p.publish(2)
	c.drained(p, url)
}

// TestWhoeverShowsTheLiveEdgeShowsTheGapBehindIt: a database is read that has got,
// since the pending part was looked at, a live edge and a gap behind it.
func TestWhoeverShowsTheLiveEdgeShowsTheGapBehindIt(t *testing.T) {
	t.Parallel()
	c, s, url := gapCluster(t, 1, 0)
	n, p := c.nodes[0], c.publisher(0)
	p.publish(3)
	c.flushed(p.id)
	replica, ok := n.host.Shard(p.id)
	if !ok {
		t.Fatal("no replica")
	}
	before := replica.machine.Unflushed()
	c.openGap(p, s, url, 20)
	defer n.letGo()
	have, err := n.db.Watermarks(t.Context(), p.id)
	if err != nil || !have.Gap.Open() || have.To[telemetry.LaneLive] <= before.Applied {
		t.Fatalf("the database has %+v, %v; want a gap behind %d", have, err, before.Applied)
	}
	blocks, ok := replica.machine.Behind(before, have)
	if !ok {
		t.Fatal("nothing has drained the gap, and its blocks are not pending")
	}
	missed := 0
	for b := range blocks.All() {
		if have.Gap.Holds(b.Index()) {
			missed++
		}
	}
	if missed == 0 {
		t.Error("the blocks of the gap are not among those that the database lacks")
	}
}
