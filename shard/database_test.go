package shard

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/flush"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// newDatabaseCluster has a real database in the place of the embedded store.
func newDatabaseCluster(t *testing.T, nodes int, shards uint32) (*testCluster, *pgtest.Server, string) {
	s := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	url := s.Database(t)
	c := makeTestCluster(t, nodes, shards)
	c.flush.Interval, c.database = 50*time.Millisecond, func(*testNode) string { return url }
	c.start()
	eventually(t, "the schema is migrated", func() bool { return c.nodes[0].db.Health() == nil })
	return c, s, url
}

func sqlColumn[T any](t *testing.T, url, sql string, args ...any) []T {
	t.Helper()
	ctx := context.Background()
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(ctx) }()
	rows, err := conn.Query(ctx, sql, args...)
	if err != nil {
		t.Fatal(err)
	}
	out, err := pgx.CollectRows(rows, pgx.RowTo[T])
	if err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
	return out
}

// flushed waits until nothing is pending in either lane.
func (c *testCluster) flushed(id telemetry.ShardID) {
	c.t.Helper()
	var last rpc.ReplicaStatus
	eventually(c.t, "everything is flushed", func() bool {
		if l := c.leader(id); l != nil {
			last = l.status(id)
			return last.PendingMessages == 0 && last.PendingRows == 0 && last.LateRows == 0
		}
		return false
	})
}

// once holds what the database has of a device against what was acknowledged.
func (p *publisher) once(url string) {
	p.c.t.Helper()
	const sql = "select count(*)::text || ' rows, ' || count(distinct (time, sensor, value))::text || ' different' from telemetry where device_id = $1"
	if got, want := sqlColumn[string](p.c.t, url, sql, p.device)[0], fmt.Sprintf("%d rows, %[1]d different", 3*p.acked); got != want {
		p.c.t.Fatalf("%s: the database has %s, want %s", p.device, got, want)
	}
	const changes = `select count(*)::text || ' changes, ' || count(distinct value)::text || ' of them different and in their time'
		from device_changes where device_id = $1 and attribute = 'step' and changed = timestamptz 'epoch' + ($2 + 3 * value::bigint) * interval '1 second'`
	steps := (p.acked + 2) / 3
	if got, want := sqlColumn[string](p.c.t, url, changes, p.device, epoch2026/second)[0], fmt.Sprintf("%d changes, %[1]d of them different and in their time", steps); got != want {
		p.c.t.Fatalf("%s: the database has %s, want %s", p.device, got, want)
	}
	if n := sqlColumn[int64](p.c.t, url, "select count(*) from device_changes where device_id = $1", p.device)[0]; n != int64(steps)+1 {
		p.c.t.Fatalf("%s: the database has %d changes, want %d and the one that told the model", p.device, n, steps)
	}
}

// TestLeaderDiesAtEveryStepOfATransaction cuts the leader's connection at some
// byte of its next transactions, in both directions, and takes the leader away at
// that moment; the next one finds out what became of them.
func TestLeaderDiesAtEveryStepOfATransaction(t *testing.T) {
	t.Parallel()
	t.Run("in order", func(t *testing.T) { killLeaders(t, flush.Config{RowsMax: 2000}, 1) })
	t.Run("with gaps", func(t *testing.T) { killLeaders(t, flush.Config{RowsMax: 60, GapAfter: time.Nanosecond}, 4) })
}

// killLeaders publishes more blocks at once where many should wait.
func killLeaders(t *testing.T, f flush.Config, many int) {
	s := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	url := s.Database(t)
	proxies := map[string]*pgtest.Proxy{}
	c := makeTestCluster(t, 3, 1)
	c.flush = f
	c.flush.Interval, c.flush.AtOnce = 20*time.Millisecond, 2
	c.database = func(n *testNode) string {
		if proxies[n.peer] == nil {
			proxies[n.peer] = pgtest.NewProxy(t, s.Addr())
		}
		return proxies[n.peer].URL(url)
	}
	c.start()
	p := c.publisher(0)
	p.publish(3)
	c.flushed(0)
	for i, step := range []struct{ up, down int64 }{{0, -1}, {150, -1}, {700, -1}, {1500, -1}, {-1, 40}, {-1, 250}, {-1, 500}, {2300, -1}} {
		l := c.awaitLeader(0)
		proxies[l.peer].Allow(step.up, step.down)
		p.publish(2 * many)
		l.kill()
		proxies[l.peer].Allow(-1, -1)
		p.publish(1)
		l.start()
		c.flushed(0)
		p.once(url)
		if i%4 == 3 {
			p.check(c.nodes[i%3])
		}
	}
	c.sameDigests(0)
}

// TestLeadershipMovesWhileBatchesAreWritten, back and forth under load.
func TestLeadershipMovesWhileBatchesAreWritten(t *testing.T) {
	t.Parallel()
	c, _, url := newDatabaseCluster(t, 3, 2)
	a, b := c.publisher(0), c.publisher(1)
	for range 12 {
		a.publish(4)
		b.publish(4)
		for id := range telemetry.ShardID(2) {
			if l := c.leader(id); l != nil {
				if sh, ok := l.host.Shard(id); ok {
					_ = sh.raft.Transfer(t.Context()) // it may have lost it already
				}
			}
		}
	}
	for id, p := range []*publisher{a, b} {
		c.flushed(telemetry.ShardID(id))
		p.once(url)
		p.check(c.nodes[id])
	}
}

// TestDatabaseThatLostItsTailIsRefilled: it fails over to a copy that is behind,
// and gets the lost rows of both lanes, devices and anomalies from the log.
func TestDatabaseThatLostItsTailIsRefilled(t *testing.T) {
	t.Parallel()
	c, s, url := newDatabaseCluster(t, 3, 1)
	p := c.publisher(0)
	p.publish(3)
	p.publishLate(2)
	c.flushed(0)
	p.once(url)
	if err := s.Save(); err != nil {
		t.Fatal(err)
	}
	p.publish(5)
	p.publishLate(3)
	p.publish(5)
	c.flushed(0)
	p.once(url)
	if err := s.FailOver(); err != nil {
		t.Fatal(err)
	}
	p.check(c.nodes[1]) // what is missing comes from the log already
	p.publish(2)
	eventually(t, "the rows are back", func() bool {
		return sqlColumn[int64](t, url, "select count(*) from telemetry where device_id = $1", p.device)[0] == int64(3*p.acked)
	})
	c.flushed(0)
	p.once(url)
	p.check(c.nodes[2])
	if seen := sqlColumn[int64](t, url, "select (extract(epoch from last_seen) * 1000000)::bigint from devices where device_id = $1", p.device); len(seen) != 1 || seen[0] != p.received {
		t.Errorf("the device was last seen at %v, want %d", seen, p.received)
	}
	c.sameDigests(0)
}

// TestDatabaseThatLostItsTailDuringAPlannedStopIsRefilled: a replica has only that to refill a database
// with which it applied after its latest snapshot, so a planned stop must not take one.
func TestDatabaseThatLostItsTailDuringAPlannedStopIsRefilled(t *testing.T) {
	t.Parallel()
	c, s, url := newDatabaseCluster(t, 3, 1)
	p := c.publisher(0)
	p.publish(3)
	c.flushed(0)
	if err := s.Save(); err != nil {
		t.Fatal(err)
	}
	p.publish(20)
	c.flushed(0)
	p.once(url)
	for _, n := range c.nodes {
		n.host.PrepareRestart(t.Context())
		n.kill()
	}
	if err := s.FailOver(); err != nil {
		t.Fatal(err)
	}
	for _, n := range c.nodes {
		n.start()
	}
	p.publish(1)
	eventually(t, "the rows are back", func() bool {
		return sqlColumn[int64](t, url, "select count(*) from telemetry where device_id = $1", p.device)[0] == int64(3*p.acked)
	})
	p.once(url)
}

// TestWhatTheLogNoLongerHasIsSaidAndAccepted: flushing stops with the range that
// is gone, goes on when an operator accepts that, and the database remembers.
func TestWhatTheLogNoLongerHasIsSaidAndAccepted(t *testing.T) {
	t.Parallel()
	s := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	url := s.Database(t)
	c := makeTestCluster(t, 1, 1)
	c.flush.Interval, c.retain, c.database = 50*time.Millisecond, time.Millisecond, func(*testNode) string { return url }
	c.start()
	p := c.publisher(0)
	p.publish(3)
	c.flushed(0)
	if err := s.Save(); err != nil {
		t.Fatal(err)
	}
	before := p.acked
	sh, _ := c.nodes[0].host.Shard(0)
	state := func() (durable, kept uint64) {
		p := sh.machine.Progress()
		return p.Durable, p.Kept
	}
	saved, _ := state()
	eventually(t, "some of what the copy lacks is no longer kept", func() bool {
		p.publish(2)
		c.flushed(0)
		_, kept := state()
		return kept > saved
	})
	lost := p.acked - before
	if err := s.FailOver(); err != nil {
		t.Fatal(err)
	}
	p.publish(1)
	eventually(t, "the loss is said", func() bool { return strings.Contains(sh.Status(false).Lost, "accept-loss 0") })
	said := regexp.MustCompile(`received before (\S+)\)`).FindStringSubmatch(sh.Status(false).Lost)
	if len(said) == 0 {
		t.Fatalf("no time in %q", sh.Status(false).Lost)
	}
	if kept := sqlColumn[bool](t, url, "select max(received) < $1 from telemetry", said[1])[0]; !kept {
		t.Errorf("rows that the copy has were received after %s, from when on none are lost", said[1])
	}
	if n := sqlColumn[int64](t, url, "select count(*) from telemetry where device_id = $1", p.device)[0]; n != int64(3*before) {
		t.Errorf("%d rows before the loss is accepted, want the %d of the copy", n, 3*before)
	}
	if err := sh.flush.AcceptLoss(); err != nil {
		t.Fatal(err)
	}
	c.flushed(0)
	eventually(t, "what the log has is written", func() bool { return sh.Status(false).Lost == "" })
	p.publish(2)
	c.flushed(0)
	n := sqlColumn[int64](t, url, "select count(*) from telemetry where device_id = $1", p.device)[0]
	if n <= int64(3*before) || n > int64(3*p.acked) || n < int64(3*(p.acked-lost)) {
		t.Errorf("%d rows in the end, of %d acknowledged and at most %d lost", n, 3*p.acked, 3*lost)
	}
	if got := sqlColumn[string](t, url, "select kind || ' ' || shard from dead_letters"); len(got) != 1 || got[0] != "lost 0" {
		t.Errorf("dead letters %q", got)
	}
	if err := sh.flush.AcceptLoss(); err == nil {
		t.Error("nothing is lost any more, and that was accepted")
	}
}

// noted waits until the database has noted that telemetry has readings.
func noted(t *testing.T, url string) {
	t.Helper()
	eventually(t, "the database notes that there are readings", func() bool {
		return sqlColumn[int64](t, url, "select count(*) from flush_watermarks where lane = 3 and last_index > 0")[0] == 1
	})
}

// empty empties telemetry. Every node loses its connections, and so looks for the readings before
// it writes again: those that the tests publish are received in the past, and would pass for ones
// that were there.
func (c *testCluster) empty(s *pgtest.Server, url string) {
	c.t.Helper()
	s.Exec(c.t, url, "truncate telemetry")
	if err := s.Stop(); err != nil {
		c.t.Fatal(err)
	}
	for _, n := range c.nodes {
		eventually(c.t, "the node notices that the database is away", func() bool { return errors.Is(n.db.Health(), store.ErrUnavailable) })
	}
	if err := s.Restart(); err != nil {
		c.t.Fatal(err)
	}
}

// TestEmptiedTableIsRefilled with all that the logs still have, although the watermarks are whole.
func TestEmptiedTableIsRefilled(t *testing.T) {
	t.Parallel()
	c, s, url := newDatabaseCluster(t, 3, 2)
	a, b := c.publisher(0), c.publisher(1)
	a.publish(5)
	b.publish(2)
	b.publishLate(2)
	c.flushed(0)
	c.flushed(1)
	noted(t, url)
	c.empty(s, url)
	a.publish(1)
	for id, p := range []*publisher{a, b} {
		eventually(t, "the rows are back", func() bool {
			return sqlColumn[int64](t, url, "select count(*) from telemetry where device_id = $1", p.device)[0] == int64(3*p.acked)
		})
		c.flushed(telemetry.ShardID(id))
		p.once(url)
		p.check(c.nodes[id])
	}
}

// TestABackupPutBackAfterAllEndsTheAlarm: a table that is empty is said to be, flushing waits, and
// goes on by itself when an operator has restored the database as it should be.
func TestABackupPutBackAfterAllEndsTheAlarm(t *testing.T) {
	t.Parallel()
	s := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	url := s.Database(t)
	c := makeTestCluster(t, 1, 1)
	c.flush.Interval, c.retain, c.database = 50*time.Millisecond, time.Millisecond, func(*testNode) string { return url }
	c.start()
	p := c.publisher(0)
	sh, _ := c.nodes[0].host.Shard(0)
	eventually(t, "the log has let go of something", func() bool {
		p.publish(2)
		c.flushed(0)
		return sh.machine.Progress().Kept > 0
	})
	noted(t, url)
	if err := s.Save(); err != nil {
		t.Fatal(err)
	}
	c.empty(s, url)
	p.publish(1)
	eventually(t, "the loss is said", func() bool { return strings.Contains(sh.Status(false).Lost, "timescaledb_pre_restore()") })
	if n := sqlColumn[int64](t, url, "select count(*) from telemetry")[0]; n != 0 {
		t.Errorf("%d rows written into a database that has lost what was before them", n)
	}
	if err := s.FailOver(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the alarm ends", func() bool { return sh.Status(false).Lost == "" })
	c.flushed(0)
	p.once(url)
	p.check(c.nodes[0])
}

// TestLateRowsTakeTheirOwnLane and are in every answer at any moment.
func TestLateRowsTakeTheirOwnLane(t *testing.T) {
	t.Parallel()
	c, _, url := newDatabaseCluster(t, 3, 1)
	p := c.publisher(0)
	for i := range 10 {
		p.publish(2)
		p.publishLate(2)
		p.check(c.nodes[i%3])
	}
	c.flushed(0)
	p.once(url)
	p.check(c.nodes[0])
	lanes := sqlColumn[int64](t, url, "select count(*) from flush_watermarks where last_index > 0 and lane < 2")[0]
	if late := sqlColumn[int64](t, url, "select count(*) from telemetry where time < received - interval '10 minutes'")[0]; lanes != 2 || late != 20*10*3 {
		t.Errorf("%d lanes, %d late rows", lanes, late)
	}
	l := c.awaitLeader(0)
	st := l.status(0)
	if st.Durable != st.Flushed {
		t.Errorf("durable up to %d, flushed up to %d: the late lane holds the log", st.Durable, st.Flushed)
	}
	// A restart finds both lanes where they were.
	for _, n := range c.nodes {
		n.kill()
	}
	for _, n := range c.nodes {
		n.start()
	}
	p.publishLate(1)
	p.publish(1)
	p.check(c.nodes[1])
	c.flushed(0)
	p.once(url)
}

// TestOutageCostsDiskNotMemory: while the database is away, blocks go back to the
// log and marks to disk, and come back as they were.
func TestOutageCostsDiskNotMemory(t *testing.T) {
	t.Parallel()
	c, s, url := newDatabaseCluster(t, 1, 1)
	p := c.publisher(0)
	p.publish(1)
	c.flushed(0)
	sh, _ := c.nodes[0].host.Shard(0)
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
	const keep, live, late = 64, 600, 250 // marks and blocks in memory, blocks that come
	sh.machine.Bound(machine.Memory{DataBytes: 1 << 20, Blocks: keep, Marks: keep})
	p.publish(live)
	p.publishLate(late)
	const marks = 3 * 10 * (live + late) // of six bytes
	eventually(t, "marks are on disk", func() bool { return sh.machine.SpilledBytes() >= 6*(marks-keep) })
	if err := sh.snapshot(sh.raft); err != nil { // reads them back
		t.Fatal(err)
	}
	if err := s.Restart(); err != nil {
		t.Fatal(err)
	}
	c.flushed(0)
	p.once(url)
	p.check(c.nodes[0])
}

// TestEveryChangeOfAnAttributeIsARow, with the time of the message or put that made it, also
// when the database is away meanwhile.
func TestEveryChangeOfAnAttributeIsARow(t *testing.T) {
	t.Parallel()
	c, s, url := newDatabaseCluster(t, 3, 1)
	p := c.publisher(0)
	var want []string
	told := func(i int, attribute, value string) {
		want = append(want, fmt.Sprintf("%d %s=%s", i, attribute, value))
	}
	// Messages of one block; those without readings say nothing but their attributes.
	say := func(from int, firmware ...string) {
		p.seq++
		var ms []telemetry.Message
		for i, f := range firmware {
			m := message(p.device, epoch2026+int64(from+i)*second, []float64{20, 40}[:(from+i)%3]...)
			m.Attributes = []telemetry.Attribute{{Key: "firmware", Value: f}, {Key: "model", Value: "x1"}}
			ms = append(ms, m)
		}
		p.send(encode(t, block.Header{Origin: "n7.0000000f", Epoch: 1, Seq: p.seq, Shard: p.id}, ms...))
	}
	put := func(i int, list ...telemetry.Attribute) {
		t.Helper()
		change := attributes.Put{Device: p.device, Received: epoch2026 + int64(i)*second, Attributes: list}
		if _, err := c.nodes[0].router.PutAttributes(t.Context(), device.ID{}, change); err != nil {
			t.Fatal(err)
		}
	}
	check := func() {
		t.Helper()
		const sql = `select extract(epoch from changed)::bigint - $2 || ' ' || attribute || '=' || coalesce(value, '-')
			from device_changes where device_id = $1 order by changed, position, attribute`
		var got []string
		eventually(t, "all changes are there", func() bool {
			got = sqlColumn[string](t, url, sql, p.device, epoch2026/second)
			return len(got) >= len(want)
		})
		c.flushed(0)
		if got = sqlColumn[string](t, url, sql, p.device, epoch2026/second); !slices.Equal(got, want) {
			t.Fatalf("the history is\n%q, want\n%q", got, want)
		}
	}
	say(0, "1", "2", "3", "3", "2")
	told(0, "firmware", "1")
	told(0, "model", "x1")
	told(1, "firmware", "2")
	told(2, "firmware", "3")
	told(4, "firmware", "2")
	check()
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
	say(6, "2", "4")
	say(9, "5") // without readings
	put(10, telemetry.Attribute{Key: "firmware", Value: "5"}, telemetry.Attribute{Key: "site", Value: "a"})
	put(11, telemetry.Attribute{Key: "firmware", Value: "5"}, telemetry.Attribute{Key: "site", Value: "a"})
	say(12, "6", "5")
	told(7, "firmware", "4")
	told(9, "firmware", "5")
	told(10, "model", "-")
	told(10, "site", "a")
	told(12, "firmware", "6")
	told(12, "model", "x1")
	told(13, "firmware", "5")
	if err := s.Restart(); err != nil {
		t.Fatal(err)
	}
	check()
	c.sameDigests(0)
}

// publishLate sends blocks of messages that were measured a day earlier.
func (p *publisher) publishLate(blocks int) {
	p.c.t.Helper()
	for range blocks {
		p.seq++
		var ms []telemetry.Message
		for range 10 {
			m := p.message(len(ms))
			m.Received = m.Time + 24*3600*second
			ms = append(ms, m)
		}
		p.received = max(p.received, ms[9].Received)
		p.send(encode(p.c.t, block.Header{Origin: "n7.0000000f", Epoch: 1, Seq: p.seq, Shard: p.id}, ms...))
		p.acked += len(ms)
	}
}

// TestWhatNoStandbyHasStaysInTheLog: PostgreSQL stops to wait for its synchronous standby when the
// client does, and shows the rows. The log must not let go of them: the primary dies, and the
// standby never had them.
func TestWhatNoStandbyHasStaysInTheLog(t *testing.T) {
	t.Parallel()
	s := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	url := s.Database(t)
	standby := s.Standby(t, true)
	either := strings.Replace(url, s.Addr(), s.Addr()+","+standby.Addr(), 1) + "&target_session_attrs=read-write"
	c := makeTestCluster(t, 3, 1)
	c.flush.Interval, c.retain, c.database = 50*time.Millisecond, time.Millisecond, func(*testNode) string { return either }
	c.start()
	p := c.publisher(0)
	p.publish(5)
	c.flushed(0)
	if err := standby.Kill(); err != nil {
		t.Fatal(err)
	}
	before := p.acked
	rows := func() int64 {
		return sqlColumn[int64](t, url, "select count(*) from telemetry where device_id = $1", p.device)[0]
	}
	turn := 0
	cancelWaits := func() int { // a timeout's way, and that of an administrator
		turn++
		how := []string{"pg_cancel_backend", "pg_terminate_backend"}[turn%2]
		return len(sqlColumn[bool](t, s.URL("postgres"), "select "+how+"(pid) from pg_stat_activity where wait_event = 'SyncRep'"))
	}
	l := c.awaitLeader(0)
	p.publish(5)
	eventually(t, "a flush waits", func() bool { return cancelWaits() > 0 })
	l.kill() // its successor finds rows that nobody told it of
	l.start()
	waits := 0
	eventually(t, "the primary shows the rows, and waits for its standby again and again", func() bool {
		waits += cancelWaits()
		return rows() > int64(3*before) && waits >= 5
	})
	l = c.awaitLeader(0) // it may be handed back to who was killed
	if l.status(0).PendingMessages == 0 {
		t.Error("the log takes for stored what only the primary has")
	}
	p.check(c.nodes[0])
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := standby.Restart(); err != nil {
		t.Fatal(err)
	}
	standby.Promote(t)
	url = strings.Replace(url, s.Addr(), standby.Addr(), 1)
	p.publish(2)
	c.flushed(0)
	p.once(url)
	p.check(c.nodes[1])
}
