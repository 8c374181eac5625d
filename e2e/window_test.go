package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// distantWindow returns a batch window with which shard 0 has no turn for a quarter of an hour.
func distantWindow() time.Duration {
	for length := time.Hour; ; length -= 8 * time.Second {
		period := length * 7 / 8
		if time.Until(time.Now().Truncate(period).Add(period)) > 15*time.Minute {
			return length
		}
	}
}

func windowCluster(t *testing.T, length time.Duration, shards uint32) (c *devcluster.Cluster, url string) {
	url = pgtest.Start(t, pgtest.Options{FromTemplate: true}).Database(t)
	return testcluster.Start(t, withShards(shards), func(o *devcluster.Options) {
		o.Database = url
		o.FlushInterval = 300 * time.Millisecond
		o.Environ = []string{"SLUICE_STORE_BATCH_WINDOW=" + length.String(), "SLUICE_FLUSH_ROWS_MAX=1000"}
	}), url
}

func sqlHolds(t *testing.T, url, condition string, args ...any) (holds bool) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	if err := conn.QueryRow(t.Context(), "select ("+condition+") is true", args...).Scan(&holds); err != nil {
		t.Fatal(err)
	}
	return holds
}

func TestBatchWindowDelaysOnlySQL(t *testing.T) {
	t.Parallel()
	const devices, rounds = 100, 45
	c, url := windowCluster(t, distantWindow(), 1)
	n := c.Nodes()[0]
	succeeds(t, n, "feed", "create", "reader")
	succeeds(t, n, "feed", "create", "replay")
	awaitFlushed(t, c)
	first := time.Now().Add(-5 * time.Minute).Unix()
	line := func(device, round, value int) string {
		return fmt.Sprintf(`{"device_id":"w-%d","timestamp":%d,"sensors":{"n":%d},"metadata":{"site":"a"}}`+"\n", device, first+int64(5*round), value)
	}
	for round := range rounds {
		var lines strings.Builder
		for device := range devices {
			lines.WriteString(line(device, round, 1))
		}
		post(t, n, lines.String())
	}
	post(t, n, line(7, 0, 1)+line(7, 0, 1000)) // a duplicate from before the deduplication window, and a second value
	acknowledged := time.Now()
	const readings, sum = devices*rounds + 1, devices*rounds + 1000

	check := func(consumer string) {
		t.Helper()
		records := 0
		testenv.Eventually(t, "the feed has all readings", func() bool {
			records += strings.Count(succeeds(t, n, "feed", "read", consumer, "--commit"), "\n")
			return records >= readings
		})
		rows := strings.Count(succeeds(t, n, "query", "w-7", "--from", "1h", "--format", "csv"), "\n") - 1
		if records != readings || rows != rounds+1 {
			t.Errorf("%d records and %d readings of w-7, want %d and %d", records, rows, readings, rounds+1)
		}
		for _, functions := range []string{"count,sum", "count,sum,p95"} { // by the database, and by a scan
			got := succeeds(t, n, "query", "--by", "site", "--sensor", "n", "--from", "1h", "--step", "all", "--agg", functions, "--format", "csv")
			wants(t, functions, got, fmt.Sprintf(",%d,%d", readings, sum))
		}
	}
	check("reader")
	if sqlHolds(t, url, "(select count(*) > 1000 from telemetry) or (select until >= $1 from telemetry_complete)", acknowledged) {
		t.Error("the database has the window before its turn, or claims to")
	}

	for _, node := range c.Nodes() {
		if err := node.Kill(); err != nil {
			t.Fatal(err)
		}
	}
	for _, node := range c.Nodes() {
		if err := node.Start(); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	everybodyVotes(t, n)
	succeeds(t, n, "shards", "resize", "2") // ends the window
	testenv.Eventually(t, "SQL is complete", func() bool { return sqlHolds(t, url, "select until >= $1 from telemetry_complete", acknowledged) })
	if !sqlHolds(t, url, "select count(*) = $1 and sum(value) = $2 from telemetry", readings, sum) {
		t.Error("the database is said to be complete, but has other readings")
	}
	check("replay")
}

func TestBatchWindowStoresEveryRowOnceAfterAKill(t *testing.T) {
	t.Parallel()
	c, url := windowCluster(t, 2*time.Second, 3)
	fleet, stop := publish(t, c)
	flushes(t, c)
	victim := c.Nodes()[1]
	if err := victim.Kill(); err != nil {
		t.Fatal(err)
	}
	goesOn(t, fleet)
	flushes(t, c)
	if err := victim.Start(); err != nil {
		t.Fatal(err)
	}
	everybodyVotes(t, victim)
	stop()
	judge(t, c, fleet)
	awaitFlushed(t, c)
	judgeDatabase(t, url, fleet)
	ledgerAddsUp(t, c, fleet)
}
