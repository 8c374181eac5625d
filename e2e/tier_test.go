package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	repos "github.com/sluice-iot/sluice/internal/features/backup"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/s3test"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/store/bucket"
)

// tierStart is a Monday, on which partitions begin.
var tierStart = time.Now().UTC().Truncate(7*24*time.Hour).AddDate(0, 0, -21)

func tierDate(day int) string { return tierStart.AddDate(0, 0, day).Format(time.DateOnly) }

const tierDevices = 20

// tierDay has a message every 15 minutes from each device. The mean temperature of a day is its number plus 11.5.
func tierDay(day int, offset time.Duration) string {
	var lines strings.Builder
	for i := range 96 {
		at := tierStart.AddDate(0, 0, day).Add(time.Duration(i)*15*time.Minute + offset)
		for d := range tierDevices {
			fmt.Fprintf(&lines, `{"device_id":"pump-%d","timestamp":%d,"metadata":{"site":%q},"sensors":{"temperature":%d,"flow":%d,"mode":"m%d"}}`+"\n",
				d, at.Unix(), []string{"Köln", "Oslo"}[d%2], day+i/4, d+i%7, i%3)
		}
	}
	return lines.String()
}

const fillerRows = 17_000

// tierFiller pushes the other messages of one device out of its deduplication window.
func tierFiller() string {
	var lines strings.Builder
	for i := range int64(fillerRows) {
		fmt.Fprintf(&lines, `{"device_id":"pump-3","timestamp":%d,"sensors":{"flow":1}}`+"\n", tierStart.AddDate(0, 0, 4).Unix()+i)
	}
	return lines.String()
}

// tiered is a cluster whose readings move to a bucket within seconds.
type tiered struct {
	*devcluster.Cluster
	dir, database string
	objects       *bucket.S3
}

func startTiered(t *testing.T, server *s3test.Server, withDatabase bool, change ...func(*devcluster.Options)) *tiered {
	t.Helper()
	c := &tiered{}
	if withDatabase {
		options := pgtest.Options{Programs: os.Getenv("MODEL_TIMESCALE")}
		if options.FromTemplate = options.Programs == ""; !options.FromTemplate {
			options.Settings = []string{"shared_preload_libraries = timescaledb", "timescaledb.telemetry_level = off", "max_worker_processes = 24"}
		}
		c.database = pgtest.Start(t, options).Database(t)
	}
	c.Cluster = testcluster.Start(t, append([]func(*devcluster.Options){func(o *devcluster.Options) {
		c.dir, o.Database, o.Shards, o.FlushInterval = o.Dir, c.database, 2, 500*time.Millisecond
		o.Environ = append(server.Environ(), "SLUICE_STORE_LOCAL_RETENTION=1s", "SLUICE_ARCHIVE_ERASE_AFTER=0s")
	}}, change...)...)
	c.objects = bucketOf(t, server)
	return c
}

func bucketOf(t *testing.T, server *s3test.Server) *bucket.S3 {
	objects, err := bucket.New(bucket.Config{Endpoint: server.URL, Bucket: s3test.Bucket, Region: "us-east-1", AccessKey: "key", SecretKey: "secret"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(objects.Close)
	return objects
}

func copyObjects(t *testing.T, from, to repos.Objects) {
	keys, err := from.List(t.Context(), "")
	for _, key := range keys {
		var b bytes.Buffer
		err = errors.Join(err, from.Get(t.Context(), key, &b), to.Put(t.Context(), key, &b, int64(b.Len())))
	}
	if err != nil || len(keys) == 0 {
		t.Fatalf("copy %d objects: %v", len(keys), err)
	}
}

func (c *tiered) total(t *testing.T, name string) (sum float64) {
	for _, n := range c.Nodes() {
		sum += metric(t, n, name)
	}
	return sum
}

// awaitTiered waits until the bucket has so many rows, and the store none.
func (c *tiered) awaitTiered(t *testing.T, rows int) {
	t.Helper()
	awaitFlushed(t, c.Cluster)
	testenv.Eventually(t, fmt.Sprint(rows, " rows are in the tier alone"), func() bool {
		var local float64
		if c.database == "" {
			local = c.total(t, "sluice_parquet_rows")
		} else {
			conn, err := pgx.Connect(t.Context(), c.database)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close(t.Context())
			if conn.QueryRow(t.Context(), "select (select count(*) from telemetry) + count(*) from telemetry_marked").Scan(&local) != nil {
				return false
			}
		}
		return local == 0 && c.total(t, "sluice_tier_rows") == float64(rows)
	})
}

func (c *tiered) repeats(t *testing.T) uint64 {
	awaitFlushed(t, c.Cluster)
	ledger, err := clientOf(t, c.Nodes()[0]).Ledger(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return ledger.Totals.Repeats
}

func (c *tiered) keys(t *testing.T) []string {
	keys, err := c.objects.List(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

// tierAnswers returns the sorted output of each kind of query.
func tierAnswers(t *testing.T, n *devcluster.Node) map[string][]string {
	t.Helper()
	period, answers := " --from "+tierDate(0)+" --to "+tierDate(5), map[string][]string{}
	for _, command := range []string{
		"query pump-3 --limit 0 --include text",
		"query pump-3 --order desc --limit 7",
		"query pump-3 --step 1h --limit 0",
		"query pump-3 --step 7m --limit 33",
		"query pump-3 --step 1d --agg first,twa" + period,
		`query --where attributes.site!="" --step 1d --by site` + period,
		"promql sum(avg_over_time(temperature[1d])) --step 12h" + period,
		"export --include text" + period,
		"forecast pump-3 --sensor temperature --horizon 6h --at " + tierDate(4),
	} {
		stdout, stderr, code := try(t, append(strings.Fields(command), "--api", n.URL())...)
		if code != 0 {
			t.Fatalf("%s: %s", command, stderr)
		}
		answers[command] = slices.Sorted(strings.Lines(stdout))
	}
	return answers
}

func TestTieredReadingsGiveTheSameAnswers(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) { compareTiered(t, "files") })
}

func TestTieredReadingsGiveTheSameAnswersWithADatabase(t *testing.T) {
	t.Parallel()
	compareTiered(t, "database")
}

func compareTiered(t *testing.T, kind string) {
	const dayRows = 3 * 96 * tierDevices
	server := s3test.Start(t)
	refuse := s3test.Refuse("", http.StatusForbidden, "AccessDenied")
	server.Inject(refuse)
	c := startTiered(t, server, kind == "database")
	n := c.Nodes()[1]
	for day := range 4 {
		post(t, n, tierDay(day, 0))
	}
	post(t, n, tierFiller())
	want := tierAnswers(t, n)
	compare := func(when string) {
		t.Helper()
		for command, got := range tierAnswers(t, n) {
			if len(got) < 3 || !slices.Equal(got, want[command]) {
				t.Errorf("%s: %s gives %.600s\nwant %.600s", when, command, fmt.Sprint(got), fmt.Sprint(want[command]))
			}
		}
	}
	testenv.Eventually(t, "an alarm names the cause", func() error {
		status, err := clientOf(t, n).Status(t.Context())
		if err != nil {
			return err
		}
		return testenv.Expect(strings.Contains(fmt.Sprint(status.Alarms), "s3:DeleteObject"))
	})
	server.Inject(nil)
	compare("while rows move")
	c.awaitTiered(t, 4*dayRows+fillerRows)

	server.Inject(refuse)
	for _, node := range c.Nodes() {
		if err := os.RemoveAll(filepath.Join(node.Data, "cache")); err != nil {
			t.Fatal(err)
		}
	}
	fails(t, n, "AccessDenied", "export", "--from", tierDate(0), "--output", filepath.Join(t.TempDir(), "all.csv"))
	fails(t, n, "AccessDenied", "promql", "sum(flow)", "--at", tierDate(2))
	if post(t, n, tierDay(0, 0)).Applied == 0 {
		t.Fatal("the resent readings have not reached the store")
	}
	post(t, n, `{"device_id":"new","sensors":{"flow":1234}}`)
	awaitFlushed(t, c.Cluster)
	wants(t, "recent readings", succeeds(t, n, "query", "new", "pump-3", "--from", "-1h"), "1234")
	checkRecentWithoutBucket(t, n)
	succeeds(t, n, "device", "delete", "new", "--data", "--confirm")
	server.Inject(nil)
	compare("beside resent readings")

	post(t, n, tierDay(1, time.Second)) // late
	want = tierAnswers(t, n)
	c.awaitTiered(t, 5*dayRows+fillerRows)
	for _, node := range c.Nodes() {
		if err := errors.Join(node.Kill(), node.Start()); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	compare("after kill -9")
	repeats, resent := c.repeats(t), post(t, n, tierDay(2, 0)).Applied
	if found := c.repeats(t) - repeats; found == 0 || found != 3*uint64(resent) {
		t.Errorf("the flush found %d readings of %d resent messages in the tier", found, resent)
	}

	repo := newRepository(t)
	repo.run(t, n, "create")
	server.Inject(s3test.Refuse(http.MethodPut, http.StatusForbidden, "AccessDenied"))
	succeeds(t, n, "device", "delete", "pump-4", "--data", "--confirm")
	succeeds(t, n, "device", "delete-readings", "pump-5", "--sensor", "flow", "--from", tierDate(2), "--to", tierDate(3), "--confirm")
	left := 5*dayRows + fillerRows - 5*3*96 - 96
	if got := len(tierAnswers(t, n)["export --include text --from "+tierDate(0)+" --to "+tierDate(5)]) - 1; got != left {
		t.Errorf("%d readings right after the deletions, want %d", got, left)
	}
	testenv.Eventually(t, "the bucket is listed", func() bool { return strings.Contains(succeeds(t, n, "device", "deleted"), "bucket") })
	server.Inject(nil)
	c.awaitTiered(t, left)
	awaitErased(t, n, "pump-4")
	if kind == "files" {
		c.verifyBackup(t, server, repo)
	}
}

func (c *tiered) verifyBackup(t *testing.T, server *s3test.Server, repo *repository) {
	t.Helper()
	verify := func(succeeds bool, want string, flags ...string) {
		t.Helper()
		cmd := testcluster.Command(t, slices.Concat([]string{"backup", "verify", repo.where}, repo.flags, flags)...)
		cmd.Env = append(os.Environ(), server.Environ()...)
		if out, err := cmd.CombinedOutput(); (err == nil) != succeeds || !regexp.MustCompile(want).Match(out) {
			t.Errorf("got %v, want %q in:\n%s", err, want, out)
		}
	}
	config := "--config=" + filepath.Join(c.dir, "n0.yaml")
	verify(false, "cannot be checked")
	verify(true, `with 0 rows\n.* [1-9]\d* were rewritten`, config)
	key := slices.Min(c.keys(t))
	if err := c.objects.Remove(t.Context(), key); err != nil {
		t.Fatal(err)
	}
	verify(false, "missing from the bucket.*"+key, config)
}

// checkRecentWithoutBucket adds a device whose ID lies between those of the tier, so that only the objects can tell that it is new.
func checkRecentWithoutBucket(t *testing.T, n *devcluster.Node) {
	t.Helper()
	const id = "pump-3x"
	var lines strings.Builder
	for age := 12 * time.Hour; age > 0; age -= 10 * time.Minute {
		at := time.Now().Add(-age).Unix()
		fmt.Fprintf(&lines, `{"device_id":%q,"timestamp":%d,"sensors":{"flow":77,"mode":"step %d"}}`+"\n", id, at, age/time.Hour%2)
	}
	post(t, n, lines.String())
	for _, aggregate := range []string{"twa", "increase", "avg --fill null", "avg --fill linear"} {
		args := strings.Fields("query " + id + " --from 1h --step 10m --api " + n.URL() + " --agg " + aggregate)
		if stdout, stderr, code := try(t, args...); code != 0 || !strings.Contains(stdout, "flow") || strings.Contains(stderr, "tier") {
			t.Errorf("%s: exit code %d, want rows without a warning:\n%s%s", aggregate, code, stdout, stderr)
		}
	}
	stdout, stderr, code := try(t, "query", id, "pump-3", "--from", "1h", "--step", "10m", "--agg", "twa", "--api", n.URL())
	if code != 0 || !strings.Contains(stdout, "77") || !strings.Contains(stderr, "device pump-3: the result for") {
		t.Errorf("exit code %d, want rows and a warning about the starting values of pump-3:\n%s%s", code, stdout, stderr)
	}
	wants(t, "PromQL", succeeds(t, n, "promql", "min_over_time(flow[1h]) or flow"), "77")
	succeeds(t, n, "device", "delete", id, "--data", "--confirm")
}
