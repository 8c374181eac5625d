package shard

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store/postgres"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// diskSnapshot copies the directory of a node, which is stopped for it.
func (n *testNode) diskSnapshot() string {
	t := n.c.t
	t.Helper()
	n.kill()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(n.dir)); err != nil {
		t.Fatal(err)
	}
	n.start()
	return dir
}

// startFrom stops a node and starts it from another directory. It returns the directory that it had.
func (n *testNode) startFrom(dir string) (before string) {
	n.kill()
	before, n.dir = n.dir, dir
	n.start()
	return before
}

func newLineageCluster(t *testing.T) (*testCluster, *pgtest.Server, string) {
	s := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	url := s.Database(t)
	c := makeTestCluster(t, 1, 1)
	c.flush.Interval, c.database = 50*time.Millisecond, func(*testNode) string { return url }
	c.start()
	return c, s, url
}

// another returns a publisher of another device that continues this one's sequence of blocks.
func (p *publisher) another(id string) *publisher {
	return &publisher{c: p.c, id: p.id, device: id, seq: p.seq}
}

func (c *testCluster) awaitAlarm(text string) {
	c.t.Helper()
	eventually(c.t, "an alarm says "+text, func() bool { return strings.Contains(c.awaitLeader(0).status(0).Lost, text) })
}

func TestRolledBackLogStoresNewAndResentReadingsOnce(t *testing.T) {
	t.Parallel()
	c, _, url := newLineageCluster(t)
	n, a := c.nodes[0], c.publisher(0)
	a.publish(3)
	snapshot, resent := n.diskSnapshot(), *a
	a.publish(30)
	c.flushed(0)
	n.startFrom(snapshot)

	resent.publish(3) // the device sends its buffer again
	b := resent.another("b")
	b.publish(6)
	b.check(n)
	c.flushed(0)
	a.once(url)
	b.once(url)
	a.check(n)

	n.startFrom(n.dir) // the alarm outlasts the leader
	c.awaitAlarm("was rolled back")
	if err := n.router.AcceptLoss(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	n.startFrom(n.dir)
	b.check(n)
	if err := n.router.AcceptLoss(t.Context(), 0); !errors.Is(err, device.ErrNotFound) {
		t.Errorf("the accepted loss is back: %v", err)
	}
}

// The indexes alone say nothing here: when the database is back, the log has passed its watermark.
func TestRollbackDuringAnOutageIsDetectedAfterTheLogHasGrown(t *testing.T) {
	t.Parallel()
	c, s, url := newLineageCluster(t)
	n, a := c.nodes[0], c.publisher(0)
	a.publish(2)
	snapshot, b := n.diskSnapshot(), a.another("b")
	a.publish(5)
	c.flushed(0)
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
	n.startFrom(snapshot)
	b.publish(30)
	n.startFrom(n.dir)
	if err := s.Restart(); err != nil {
		t.Fatal(err)
	}
	b.check(n)
	c.flushed(0)
	a.once(url)
	b.once(url)
	c.awaitAlarm("was rolled back")
}

func TestDatabaseFromTheAbandonedHistoryIsRefilledFromTheFork(t *testing.T) {
	t.Parallel()
	c, s, url := newLineageCluster(t)
	n, a := c.nodes[0], c.publisher(0)
	a.publish(2)
	c.flushed(0)
	snapshot, b := n.diskSnapshot(), a.another("b")
	a.publish(8)
	c.flushed(0)
	if err := s.Save(); err != nil {
		t.Fatal(err)
	}
	n.startFrom(snapshot)
	b.publish(30)
	c.flushed(0)
	if err := s.FailOver(); err != nil {
		t.Fatal(err)
	}
	b.check(n)
	eventually(t, "the rows are back", func() bool {
		return sqlColumn[int64](t, url, "select count(*) from telemetry where device_id = 'b'")[0] >= int64(3*b.acked)
	})
	a.once(url)
	b.once(url)
}

func TestFailoverThatLosesTheRowsOfAnAbandonedHistoryIsAnAlarm(t *testing.T) {
	t.Parallel()
	c, s, _ := newLineageCluster(t)
	n, a := c.nodes[0], c.publisher(0)
	a.publish(2)
	c.flushed(0)
	if err := s.Save(); err != nil {
		t.Fatal(err)
	}
	snapshot, b := n.diskSnapshot(), a.another("b")
	a.publish(8)
	c.flushed(0)
	n.startFrom(snapshot)
	c.awaitAlarm("was rolled back")
	if err := errors.Join(n.router.AcceptLoss(t.Context(), 0), s.FailOver()); err != nil {
		t.Fatal(err)
	}
	b.publish(1)
	c.awaitAlarm("that no log has")
}

func TestDisksThatAreRolledForwardAgainLoseNoRows(t *testing.T) {
	t.Parallel()
	c, _, url := newLineageCluster(t)
	n, a := c.nodes[0], c.publisher(0)
	a.publish(2)
	snapshot, b := n.diskSnapshot(), a.another("b")
	a.publish(8)
	c.flushed(0)
	sh, _ := n.host.Shard(0)
	sh.takeSnapshot(sh.limits.TrailingLogs) // after a restart, the log can refill nothing before it
	latest := n.startFrom(snapshot)
	b.publish(30)
	c.flushed(0)
	n.startFrom(latest)
	a.publish(2)
	c.flushed(0)
	a.once(url)
	b.once(url)
	if lost := n.status(0).Lost; strings.Contains(lost, "the database has lost") {
		t.Errorf("false alarm: %s", lost)
	}
}

func TestTwoCopiesOfAClusterOnOneDatabaseBothStoreTheirRows(t *testing.T) {
	t.Parallel()
	c, _, url := newLineageCluster(t)
	a := c.publisher(0)
	a.publish(2)
	clone := makeTestCluster(t, 1, 1)
	clone.flush, clone.database, clone.nodes[0].dir = c.flush, c.database, c.nodes[0].diskSnapshot()
	a.check(c.nodes[0])
	clone.start()
	b := &publisher{c: clone, device: "b", seq: a.seq}
	for range 4 {
		b.publish(3)
		clone.flushed(0)
		a.publish(3)
		c.flushed(0)
	}
	a.once(url)
	b.once(url)
	c.awaitAlarm("a copy of this cluster")
}

func TestDeletionAfterARollbackRemovesTheRowsOfTheAbandonedHistory(t *testing.T) {
	t.Parallel()
	c, s, url := newLineageCluster(t)
	n, a := c.nodes[0], c.publisher(0)
	a.publish(1)
	c.flushed(0)
	s.Exec(t, url, "alter table telemetry add constraint refuse check (value <> 7) not valid")
	snapshot, again, b := n.diskSnapshot(), n.diskSnapshot(), a.another("b")
	a.publish(20)
	c.flushed(0)
	n.startFrom(snapshot)
	b.publish(20) // its dead messages get the same ids
	c.flushed(0)

	letters, err := n.db.DeadLetters(t.Context(), postgres.LetterQuery{To: time.Now().Add(time.Hour).UnixMicro(), Limit: 100})
	if err != nil || len(letters) != 40 {
		t.Fatalf("%d dead letters, %v; want those of both histories, 40", len(letters), err)
	}
	for _, l := range letters {
		if got := strings.Count(string(l.Content), fmt.Sprintf(`"device_id": %q`, l.Device)); got != 2 {
			t.Fatalf("letter %d of %s has the message of another device: %s", l.ID, l.Device, l.Content)
		}
	}

	// The other history has longer logs than the deletion's index, and later times of receipt than the log knows.
	n.startFrom(again)
	if _, err := n.router.Call(t.Context(), 0, machine.Delete([]string{a.device}, true)); err != nil {
		t.Fatal(err)
	}
	for _, table := range []string{"telemetry", "devices", "device_changes", "dead_letters", "dead_messages", "anomalies"} {
		eventually(t, table+" has nothing of the device", func() bool {
			return sqlColumn[int64](t, url, "select count(*) from "+table+" where device_id = $1", a.device)[0] == 0
		})
	}
	if got := sqlColumn[int64](t, url, "select count(*) from dead_letters where device_id = 'b'")[0]; got != 20 {
		t.Errorf("%d dead letters of the other device, want 20", got)
	}
}

func TestReplayOfADeadLetterStoresAResentReadingOnce(t *testing.T) {
	t.Parallel()
	c, s, url := newLineageCluster(t)
	n, a := c.nodes[0], c.publisher(0)
	a.publish(1)
	c.flushed(0)
	s.Exec(t, url, "alter table telemetry add constraint refuse check (value <> 7) not valid")
	snapshot, resent := n.diskSnapshot(), *a
	a.publish(2)
	c.flushed(0)
	n.startFrom(snapshot)
	resent.publish(2)
	c.flushed(0)
	s.Exec(t, url, "alter table telemetry drop constraint refuse")
	for _, id := range sqlColumn[int64](t, url, "select id from dead_letters") {
		if err := n.db.ReplayDeadLetter(t.Context(), id); err != nil {
			t.Fatal(err)
		}
	}
	a.once(url)
}

func TestElectionsUnderLoadAreNoDivergence(t *testing.T) {
	t.Parallel()
	c, _, url := newDatabaseCluster(t, 3, 1)
	p := c.publisher(0)
	for round := range 10 {
		p.publish(4)
		if l := c.awaitLeader(0); round%3 == 2 {
			l.startFrom(l.dir)
		} else if sh, ok := l.host.Shard(0); ok {
			_ = sh.raft.Transfer(t.Context()) // it may have lost the leadership already
		}
	}
	c.flushed(0)
	p.once(url)
	eventually(t, "the leader has compared all replicas", func() bool {
		l := c.awaitLeader(0)
		sh, _ := l.host.Shard(0)
		return sh.machine.Timeline().ID != 0 && !slices.ContainsFunc(c.nodes, func(n *testNode) bool { return n != l && !sh.sharesHistory(n.peer) })
	})
	if got := sqlColumn[string](t, url, "select lineage::text from flush_watermarks where lane = 6 or lineage ?| array['loss', 'abandoned']"); len(got) > 0 {
		t.Errorf("a divergence is recorded: %v", got)
	}
	for _, n := range c.nodes {
		if got := n.status(0).Incarnation; got != 1 {
			t.Errorf("%s was rebuilt as incarnation %d", n.peer, got)
		}
	}
}

// A replica comes back from a disk snapshot and elects one that lags. The third has acknowledged entries that they lack.
func TestDivergedReplicaIsRebuiltAndItsRowsAreKept(t *testing.T) {
	t.Parallel()
	c := makeTestCluster(t, 3, 1)
	c.start()
	odd, lagging, amnesic := c.nodes[0], c.nodes[1], c.nodes[2]
	a := c.publisher(0)
	a.publish(2)
	c.sameDigests(0)
	snapshot, b := amnesic.diskSnapshot(), a.another("b")
	lagging.kill()
	a.publish(10)
	eventually(t, "the rows are in the files of the odd replica", func() bool {
		st := odd.status(0)
		return st.PendingMessages == 0 && st.Durable == st.Flushed
	})
	odd.kill()
	amnesic.startFrom(snapshot)
	lagging.start()
	b.publish(30)
	odd.start()

	eventually(t, "the odd replica votes again, as another incarnation", func() bool {
		sh, ok := odd.host.Shard(0)
		return ok && sh.Status(false).Incarnation == 2 && sh.raft.Votes()
	})
	c.sameDigests(0)
	eventually(t, "it leads again", func() bool { return c.leader(0) == odd })
	b.check(odd)
	alarms := odd.host.Diverged()
	kept, _ := filepath.Glob(filepath.Join(odd.dir, "shards", "00000"+divergedSuffix+"*", keptRowsDir, "*.parquet"))
	if len(alarms) != 1 || !strings.Contains(alarms[0], "archive restore --dir") || len(kept) == 0 {
		t.Errorf("alarms %q, kept files %v", alarms, kept)
	}
	if got := append(lagging.host.Diverged(), amnesic.host.Diverged()...); len(got) > 0 {
		t.Errorf("other replicas were rebuilt: %q", got)
	}
}

func TestReplicaWithFilesOfAnAbandonedHistoryIsRebuilt(t *testing.T) {
	t.Parallel()
	c := makeTestCluster(t, 3, 1)
	c.start()
	odd, a := c.nodes[0], c.publisher(0)
	a.publish(1)
	c.sameDigests(0)
	var snapshots []string
	for _, n := range c.nodes {
		n.kill()
	}
	for _, n := range c.nodes {
		snapshots = append(snapshots, n.diskSnapshot())
	}
	b := a.another("b")
	a.publish(100)
	eventually(t, "the rows are in the files", func() bool { st := odd.status(0); return st.PendingMessages == 0 && st.Durable == st.Flushed })
	for _, n := range c.nodes {
		n.kill()
	}
	files := filepath.Join(snapshots[0], "store")
	if err := errors.Join(os.RemoveAll(files), os.Rename(filepath.Join(odd.dir, "store"), files)); err != nil {
		t.Fatal(err)
	}
	for i, n := range c.nodes {
		n.startFrom(snapshots[i])
	}
	eventually(t, "the odd replica is rebuilt and leads", func() bool { return odd.status(0).Incarnation == 2 && c.leader(0) == odd })
	b.publish(3)
	b.check(odd)
}

func TestQueriesNeedNoWriteAfterAnElection(t *testing.T) {
	t.Parallel()
	c, s, url := newLineageCluster(t)
	n, a := c.nodes[0], c.publisher(0)
	a.publish(2)
	c.flushed(0)
	s.Exec(t, url, "alter table flush_watermarks add constraint read_only check (false) not valid")
	n.startFrom(n.dir)
	a.publish(2)
	a.check(n)
}

func TestLogThatIsOlderThanItsFilesAcknowledgesNothing(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 1)
	n, a := c.nodes[0], c.publisher(0)
	a.publish(1)
	snapshot, seq := n.diskSnapshot(), a.seq
	a.publish(20)
	eventually(t, "the rows are in the files", func() bool { st := n.status(0); return st.PendingMessages == 0 && st.Durable == st.Flushed })
	n.kill()
	files := filepath.Join(snapshot, "store")
	if err := errors.Join(os.RemoveAll(files), os.Rename(filepath.Join(n.dir, "store"), files)); err != nil {
		t.Fatal(err)
	}
	n.startFrom(snapshot)
	c.awaitAlarm("accepts no writes")
	n.startFrom(n.dir)
	c.awaitAlarm("accepts no writes")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	refused := make(chan error, 1)
	n.host.Propose(0, rpc.Proposal{Data: encode(t, block.Header{Origin: "n7.0000000f", Epoch: 1, Seq: seq + 1}, a.message(0))}, func(_ rpc.Answer, err error) { refused <- err })
	select {
	case err := <-refused:
		if !errors.Is(err, rpc.ErrBusy) {
			t.Errorf("a block is answered with %v, want a refusal", err)
		}
	case <-ctx.Done():
		t.Fatal("no answer")
	}
}
