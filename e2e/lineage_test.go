package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/telemetry"
)

// lineageRig is one node on a real database, with devices d0, d1, ... that send the values 0, 1, ...
type lineageRig struct {
	t    *testing.T
	pg   *pgtest.Server
	url  string
	base int64 // time of the value 0, in milliseconds
}

func newLineageRig(t *testing.T) *lineageRig {
	pg := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	return &lineageRig{t: t, pg: pg, url: pg.Database(t), base: time.Now().Add(-time.Minute).UnixMilli()}
}

func (r *lineageRig) options(o *devcluster.Options) {
	o.Nodes, o.Shards, o.Database, o.FlushInterval = 1, 2, r.url, 100*time.Millisecond
}

// send returns when the readings are in the database.
func (r *lineageRig) send(n *devcluster.Node, devices, from, to int) {
	r.t.Helper()
	var lines strings.Builder
	for d := range devices {
		for i := from; i < to; i++ {
			fmt.Fprintf(&lines, `{"device_id":"d%d","timestamp":%d,"sensors":{"v":%d},"metadata":{"step":"%[3]d"}}`+"\n", d, r.base+int64(i), i)
		}
	}
	post(r.t, n, lines.String())
	testenv.Eventually(r.t, "all is flushed", func() bool { return totalsOf(r.t, n).Pending == 0 })
}

func (r *lineageRig) count(from string) (n int) {
	r.t.Helper()
	conn, err := pgx.Connect(r.t.Context(), r.url)
	if err != nil {
		r.t.Fatal(err)
	}
	defer conn.Close(r.t.Context())
	if err := conn.QueryRow(r.t.Context(), "select count(*) from "+from).Scan(&n); err != nil {
		r.t.Fatal(err)
	}
	return n
}

func (r *lineageRig) want(want int, from string) {
	r.t.Helper()
	if got := r.count(from); got != want {
		r.t.Errorf("%d rows in %s, want %d", got, from, want)
	}
}

func TestQueryIsCompleteOrFailsAfterAFailoverToBeforeAResize(t *testing.T) {
	t.Parallel()
	const devices = 12
	r := newLineageRig(t)
	n := testcluster.Start(t, r.options).Nodes()[0]
	r.send(n, devices, 0, 10)
	if err := r.pg.Save(); err != nil {
		t.Fatal(err)
	}
	r.send(n, devices, 10, 20)
	succeeds(t, n, "shards", "resize", "5")
	r.send(n, devices, 20, 30)
	if err := r.pg.FailOver(); err != nil {
		t.Fatal(err)
	}
	for d := range devices {
		testenv.Eventually(t, "the query succeeds", func() error {
			got, err := readings(t.Context(), n, fmt.Sprintf("d%d", d))
			if err == nil && len(got) != 30 {
				t.Fatalf("d%d: an answer has %d of 30 readings", d, len(got))
			}
			return err
		})
	}
}

func TestRestoredClusterOwnsWhatItsDatabaseHas(t *testing.T) {
	t.Parallel()
	r, repo := newLineageRig(t), newRepository(t)
	c := testcluster.Start(t, r.options)
	n := c.Nodes()[0]
	r.send(n, 2, 0, 5)
	r.pg.Exec(t, r.url, "alter table telemetry add constraint refuse check (value not in (7, 17))")
	wants(t, "finding", shadowHTTP(t, n, "POST", "/api/v1/anomalies", `{"source":"model","device_id":"d1","sensor":"v","opened":"2026-12-01T00:10:00Z","severity":4,"cause":"worn"}`), "HTTP 200")
	r.send(n, 2, 5, 10)
	repo.run(t, n, "create")
	r.send(n, 2, 10, 20)
	killAll(t, c)
	if err := r.pg.Save(); err != nil {
		t.Fatal(err)
	}

	n = standby(t, r.options).Nodes()[0]
	restored := repo.run(t, n, "restore")
	wants(t, "the restore", restored, "the database is ahead of the backup")
	r.send(n, 2, 20, 25)
	wants(t, "the losses", succeeds(t, n, "shards", "accept-loss", "--all"), "was restored up to entry")
	// The database loses every trace of the restored cluster, and continues from the old one's watermarks.
	if err := r.pg.FailOver(); err != nil {
		t.Fatal(err)
	}
	r.send(n, 2, 25, 30)
	r.want(2*28, "telemetry")
	st, err := status(t, n)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range st.Shards {
		if s.Lost != "" {
			t.Errorf("false alarm: %s", s.Lost)
		}
	}
	r.want(1, "anomalies where found_by = 'model'")
	r.want(1, "anomalies where found_by = 'model' and cluster = '"+st.ClusterID+"'")

	succeeds(t, n, "device", "delete", "d0", "--data", "--confirm")
	for _, table := range []string{"telemetry", "telemetry_marked", "devices", "device_changes", "dead_letters", "dead_messages", "anomalies"} {
		testenv.Eventually(t, table+" has nothing of d0", func() bool { return r.count(table+" where device_id = 'd0'") == 0 })
	}
	r.pg.Exec(t, r.url, "alter table telemetry drop constraint refuse")
	wants(t, "replay", succeeds(t, n, "deadletter", "replay", "--all"), "2 stored")
	r.want(30, "telemetry")
}

func TestDeletedReadingsThatOnlyTheDatabaseHadDoNotReturn(t *testing.T) {
	t.Parallel()
	r, repo := newLineageRig(t), newRepository(t)
	c := testcluster.Start(t, r.options)
	r.send(c.Nodes()[0], 2, 0, 5)
	repo.run(t, c.Nodes()[0], "create")
	r.send(c.Nodes()[0], 2, 5, 10)
	killAll(t, c)
	n := standby(t, r.options).Nodes()[0]
	repo.run(t, n, "restore")
	r.send(n, 1, -1, 0) // the shard has claimed the database when this is flushed
	succeeds(t, n, "device", "delete", "d0", "--data", "--confirm")
	testenv.Eventually(t, "its rows are gone", func() bool { return r.count("telemetry where device_id = 'd0'") == 0 })
	say(t, exec.CommandContext(t.Context(), binary, "device", "register", "d0", "--token", "--api", n.URL()))
	r.send(n, 2, 0, 11)
	r.want(0, "telemetry where device_id = 'd0' and value < 10")
	r.want(11, "telemetry where device_id = 'd1'")
}

func TestNewClusterOnAnOldDatabaseStoresResentReadingsOnce(t *testing.T) {
	t.Parallel()
	r := newLineageRig(t)
	c := testcluster.Start(t, r.options)
	r.send(c.Nodes()[0], 4, 0, 10)
	killAll(t, c)
	r.send(testcluster.Start(t, r.options).Nodes()[0], 4, 5, 15)
	r.want(4*15, "telemetry")
	r.want(4*15, "device_changes")
}

func TestRecoveredClusterStoresResentReadingsOnce(t *testing.T) {
	t.Parallel()
	r := newLineageRig(t)
	c := testcluster.Start(t, r.options, func(o *devcluster.Options) { o.Nodes, o.Shards = 3, 1 })
	survivor, other := c.Nodes()[0], c.Nodes()[1]
	r.send(survivor, 1, 0, 10)
	if err := survivor.Kill(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the others have a leader", func() error {
		st, err := status(t, other)
		if err != nil {
			return err
		}
		return testenv.Expect(st.Shards[0].Leader != "" && st.Shards[0].Leader != telemetry.NodeID(survivor.ID))
	})
	r.send(other, 1, 10, 20)
	killAll(t, c)
	say(t, recovery(t, survivor, nil, "--confirm"))
	if err := survivor.Start(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the shard answers", func() bool { _, err := readings(t.Context(), survivor, "d0"); return err == nil })
	r.send(survivor, 1, 0, 21)
	r.want(21, "telemetry")
	if st, err := status(t, survivor); err != nil || st.Shards[0].Lost != "" {
		t.Errorf("the operator has confirmed the recovery, but the status is %+v, %v", st.Shards, err)
	}
}
