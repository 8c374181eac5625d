package shard

import (
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/testing/pgtest"
)

// copies holds back every COPY into a database, inside the server.
type copies struct {
	t    *testing.T
	url  string
	lock *pgx.Conn
}

func holdCopies(t *testing.T, s *pgtest.Server, url string) copies {
	t.Helper()
	s.Exec(t, url, "create function wait() returns trigger language plpgsql set lock_timeout = 0 as $$ begin perform pg_advisory_xact_lock_shared(1); return new; end $$",
		"create trigger wait before insert on telemetry for each row execute function wait()")
	lock, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := lock.Exec(t.Context(), "select pg_advisory_lock(1)"); err != nil {
		t.Fatal(err)
	}
	return copies{t, url, lock}
}

// another waits for a COPY at work in the server that none of these processes runs, and
// returns all that do one.
func (c copies) another(than []int32) (pids []int32) {
	c.t.Helper()
	eventually(c.t, "the server copies", func() bool {
		pids = sqlColumn[int32](c.t, c.url, "select pid from pg_stat_activity where query like 'copy telemetry%' and state = 'active' and wait_event = 'advisory'")
		return slices.ContainsFunc(pids, func(pid int32) bool { return !slices.Contains(than, pid) })
	})
	return pids
}

func (c copies) letGo() {
	c.t.Helper()
	if err := c.lock.Close(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
}

// TestLeadershipChangesDuringACopy: the old leader goes on copying beside the new one, or
// dies in the middle of it, and every row is there once.
func TestLeadershipChangesDuringACopy(t *testing.T) {
	t.Run("handed over", func(t *testing.T) {
		changeWhileCopying(t, 2, func(n *testNode) {
			// Another node becomes the preferred one. After a mere transfer, it could hand back before it has flushed.
			others := slices.DeleteFunc(n.c.peers(), func(peer string) bool { return peer == n.peer })
			n.c.place(append(others, n.peer), nil)
		})
	})
	t.Run("died", func(t *testing.T) { changeWhileCopying(t, 1, (*testNode).kill) })
}

// changeWhileCopying takes the leadership from a node, so that least COPYs are at work at
// the same time.
func changeWhileCopying(t *testing.T, least int, from func(*testNode)) {
	c, s, url := newDatabaseCluster(t, 3, 1)
	p := c.publisher(0)
	p.publish(3)
	c.flushed(0)
	held := holdCopies(t, s, url)
	p.publish(20)
	first := held.another(nil)
	old := c.awaitLeader(0)
	eventually(t, "somebody else leads", func() bool {
		now := c.leader(0)
		if now == old {
			from(old)
		}
		return now != nil && now != old
	})
	p.publish(2)
	if both := held.another(first); len(both) < least {
		t.Errorf("%d COPYs at the same time, want %d", len(both), least)
	}
	held.letGo()
	c.flushed(0)
	p.once(url)
	for _, n := range c.nodes {
		if n.mux != nil {
			p.check(n)
		}
	}
}
