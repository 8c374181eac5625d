package postgres

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// hasNative reports whether testDatabase names a server with TimescaleDB.
func hasNative(tb testing.TB) bool {
	tb.Helper()
	url := os.Getenv(testDatabase)
	return url != "" && one[int64](tb, url, "select count(*) from pg_available_extensions where name = 'timescaledb'") > 0
}

// native returns a database of a native TimescaleDB whose jobs run only by runJobs, until a test
// starts the scheduler. It skips the test where there is none.
func native(tb testing.TB) string {
	tb.Helper()
	if !hasNative(tb) {
		leftOut.Add(1)
		tb.Skip("needs a native TimescaleDB with background workers: set " + testDatabase)
	}
	url := server(tb).Database(tb)
	ask[int](tb, url, "create extension if not exists timescaledb")
	ask[bool](tb, url, "select _timescaledb_functions.stop_background_workers()")
	return url
}

// timescale is native if there is one, else wasm.
func timescale(t *testing.T) string {
	t.Helper()
	if hasNative(t) {
		return native(t)
	}
	return wasm(t)
}

// runJobs runs the jobs of some kinds, in that order.
func runJobs(tb testing.TB, url string, kinds ...string) {
	tb.Helper()
	for _, kind := range kinds {
		for _, id := range ask[int](tb, url, "select job_id from timescaledb_information.jobs where job_id >= 1000 and starts_with(proc_name, 'policy_' || $1) order by 1", kind) {
			ask[string](tb, url, "call run_job("+strconv.Itoa(id)+")")
		}
	}
}

// wasm starts TimescaleDB as WebAssembly and returns its URL. It has one
// session: a DB uses one connection, and is closed before anyone else asks.
func wasm(t *testing.T, environment ...string) string {
	t.Helper()
	testenv.Extended(t)
	const dir = "testdata/tsdb"
	if _, err := os.Stat(dir + "/node_modules"); err != nil {
		testenv.Missing(t, "TimescaleDB as WebAssembly is not installed: run deploy/test-deps.sh")
	}
	node, err := exec.LookPath("node")
	if err != nil {
		testenv.Missing(t, "Node.js is not installed: run deploy/test-deps.sh")
	}
	// The optimizing compiler costs more CPU time than it saves in a test.
	cmd := exec.CommandContext(t.Context(), node, "--liftoff-only", "server.mjs")
	cmd.Dir, cmd.Stderr, cmd.Env = dir, os.Stderr, append(os.Environ(), environment...)
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = stdin.Close() // that ends it
		_ = cmd.Wait()
	})
	line, err := bufio.NewReader(stdout).ReadString('\n')
	port, ok := strings.CutPrefix(strings.TrimSpace(line), "listening on ")
	if err != nil || !ok {
		t.Fatalf("server.mjs says %q, %v", line, err)
	}
	// A new connection waits for the statements of all others.
	return fmt.Sprintf("postgres://postgres:x@127.0.0.1:%s/postgres?sslmode=disable&connect_timeout=120", port)
}

// TestTimescaleApacheEdition has no jobs, no columnstore and no continuous aggregates: the nodes
// drop old chunks, the buckets are computed, and one line names what is not there.
func TestTimescaleApacheEdition(t *testing.T) {
	t.Parallel()
	url := wasm(t, "LICENSE=apache")
	ask[int](t, url, "create extension if not exists timescaledb")
	if license := one[string](t, url, "show timescaledb.license"); license != "apache" {
		t.Fatalf("the license is %s", license)
	}
	var log bytes.Buffer
	cfg := config(url)
	cfg.Conns, cfg.Retention, cfg.CompressAfter = 1, 30*day, 7*day
	db, err := Open(slog.New(slog.NewTextHandler(&log, nil)), nil, cfg)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	young, old := hourly(5, 0, 40, now.Add(-10*day).UnixMicro()), hourly(5, 40, 90, now.Add(-60*day).UnixMicro())
	write(t, db, young)
	askAggregates(t, db, young)
	write(t, db, old)
	eventually(t, "the keeper drops the old chunk", func() bool {
		if err := db.lookAfterPartitions(t.Context(), now); err != nil {
			t.Fatal(err)
		}
		got, _ := read(t, db, 5, all("sensor-00007"))
		return samePoints(got, points("sensor-00007", young))
	})
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(log.String(), "level=WARN"); n != 1 || !strings.Contains(log.String(), "Apache edition") {
		t.Errorf("%d warnings: %s", n, &log)
	}
}

func TestTimescaleHoldsAHypertable(t *testing.T) {
	t.Parallel()
	url := timescale(t)
	cfg := config(url)
	cfg.Conns = 1
	db := open(t, cfg)
	const week = 7 * 24 * 3600 * 1_000_000
	first, second := fleet(5, 0, 40, 20, 30, t0), fleet(5, 40, 90, 20, 30, t0+3*week)
	write(t, db, first)
	write(t, db, second)
	if w := mismatch(t, db.Write(t.Context(), second)); w.Have != 90 {
		t.Fatalf("repeated write: %+v", w)
	}
	got, w := read(t, db, 5, all("sensor-00007"))
	if want := points("sensor-00007", first, second); w != 90 || !samePoints(got, want) {
		t.Fatalf("watermark %d, %d points, want 90 and %d", w, len(got), len(want))
	}
	pageAfter := store.Query{Device: "sensor-00007", Sensor: "humidity", From: t0, To: t0 + 4*week, Limit: 10, After: &got[50]}
	if page, _ := read(t, db, 5, pageAfter); len(page) != 10 || page[0].Compare(&got[50]) <= 0 {
		t.Fatalf("page behind %+v begins at %+v", got[50], page)
	}
	if !db.Hypertable() {
		t.Fatal("telemetry is no hypertable")
	}
	if n := one[int64](t, url, "select count(*) from timescaledb_information.chunks where hypertable_name = 'telemetry'"); n != 2 {
		t.Errorf("%d chunks, want 2", n)
	}
	if n := one[int64](t, url, "select count(*) from devices"); n != 20 {
		t.Errorf("%d devices, want 20", n)
	}
	t.Run("refused rows", func(t *testing.T) { timescaleRefusesARow(t, url, db) })
	t.Run("many series", func(t *testing.T) {
		compareScan(t, db, 3)
		ask[string](t, url, "select compress_chunk(c)::text from show_chunks('telemetry') c")
		compareScan(t, db, 3)
	})
}

// TestTimescaleKeepsAggregatesAndPolicies: what the configuration says becomes
// jobs; buckets are exact before a refresh, after it, and while late readings
// wait for the next one.
func TestTimescaleKeepsAggregatesAndPolicies(t *testing.T) {
	t.Parallel()
	url := timescale(t)
	cfg := config(url)
	cfg.Conns, cfg.Retention, cfg.CompressAfter = 1, 90*day, 7*day
	db := open(t, cfg)
	first, second := hourly(5, 0, 40, t0), hourly(5, 40, 90, t0+2*hour+7_000_000)
	write(t, db, first)
	write(t, db, second)
	askAggregates(t, db, first, second)
	refresh := func() {
		for _, v := range aggregateViews {
			ask[string](t, url, "call refresh_continuous_aggregate('"+v.Name+"', null, '2026-03-01Z')")
		}
	}
	refresh()
	q := store.Aggregate{Device: "sensor-00007", From: t0 - hour, To: t0 + 10*hour, StepMicros: hour, Limit: 1000}
	aggregate(t, db, q, first, second)
	if s := db.newStretch(q); s.view != "telemetry_1h" {
		t.Fatalf("the hourly view is not used: %+v", s)
	}
	askAggregates(t, db, first, second)
	late := hourly(5, 90, 95, t0+hour+13_000_000)
	late.Rows = late.Rows[len(late.Rows)-2000:]
	write(t, db, late)
	askAggregates(t, db, first, second, late)
	refresh()
	askAggregates(t, db, first, second, late)

	if got, want := jobs(t, url), []string{
		"policy_compression telemetry 168:00:00", "policy_compression telemetry_1h 24:00:00", "policy_compression telemetry_1m 24:00:00",
		"policy_refresh_continuous_aggregate telemetry_1h 2136:00:00 02:00:00 00:30:00",
		"policy_refresh_continuous_aggregate telemetry_1m 144:00:00 00:02:00 00:01:00", "policy_retention telemetry 2160:00:00",
		"policy_retention telemetry_1m 168:00:00",
	}; !slices.Equal(got, want) {
		t.Errorf("jobs %q, want %q", got, want)
	}
	runJobs(t, url, "compression")
	if n := one[int64](t, url, "select count(*) from timescaledb_information.chunks where hypertable_name = 'telemetry' and is_compressed"); n != 1 {
		t.Errorf("%d compressed chunks, want 1", n)
	}
	if got, _ := read(t, db, 5, all("sensor-00007")); !samePoints(got, points("sensor-00007", first, second, late)) {
		t.Error("readings differ after the compression")
	}
	later := hourly(5, 95, 99, t0+3*hour+17_000_000)
	write(t, db, later) // into the compressed chunk
	askAggregates(t, db, first, second, late, later)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	t.Run("changed", func(t *testing.T) { changePolicies(t, url, cfg) })
}

// TestTimescaleBucketsAreExactDuringARefresh, or after one that was interrupted: it
// has taken the late readings out of the lists of invalidations, and the view lacks them.
func TestTimescaleBucketsAreExactDuringARefresh(t *testing.T) {
	t.Parallel()
	url := timescale(t)
	cfg := config(url)
	cfg.Conns = 1
	db := open(t, cfg)
	first := hourly(5, 0, 40, t0)
	write(t, db, first)
	for _, v := range aggregateViews {
		ask[string](t, url, "call refresh_continuous_aggregate('"+v.Name+"', null, '2026-03-01Z')")
	}
	late := hourly(5, 40, 90, t0+hour+13_000_000)
	write(t, db, late)
	const catalog = "_timescaledb_catalog.continuous_aggs_"
	ask[int](t, url, "insert into "+catalog+`materialization_ranges select mat_hypertable_id, lowest_modified_value, greatest_modified_value
		from `+catalog+"hypertable_invalidation_log join _timescaledb_catalog.continuous_agg on raw_hypertable_id = hypertable_id")
	ask[int](t, url, "delete from "+catalog+"hypertable_invalidation_log")
	askAggregates(t, db, first, late)
}

// TestTimescaleWithoutItsReadings: a dump restored without timescaledb_pre_restore() leaves the
// watermarks whole. What a retention policy has dropped is no such loss, whoever has made it.
func TestTimescaleWithoutItsReadings(t *testing.T) {
	t.Parallel()
	url := timescale(t)
	cfg := config(url)
	cfg.Conns = 1
	db := openUnwatched(t, cfg)
	now := time.Now()
	write(t, db, fleet(5, 0, 40, 3, 3, now.Add(-day).UnixMicro()))
	ask[int](t, url, "select add_retention_policy('telemetry', interval '30 days')")
	look(t, db, now)
	ask[int](t, url, "truncate telemetry")
	for _, step := range []struct {
		after time.Duration
		want  uint64
	}{{31 * day, 40}, {10 * day, 0}} {
		look(t, db, now.Add(step.after))
		if at, err := live(t.Context(), db, 5); err != nil || at != step.want {
			t.Errorf("after %v the watermark is %d, %v; want %d", step.after, at, err, step.want)
		}
	}
}

// jobs lists those of TimescaleDB with their intervals.
func jobs(t *testing.T, url string) []string {
	return ask[string](t, url, `select proc_name || ' ' || hypertable_name || ' ' || case proc_name
			when 'policy_retention' then config ->> 'drop_after' when 'policy_compression' then config ->> 'compress_after'
			else coalesce(config ->> 'start_offset', '-') || ' ' || (config ->> 'end_offset') || ' ' || schedule_interval end
		from timescaledb_information.jobs where job_id >= 1000 and hypertable_name not in ('telemetry_marked', 'device_changes') order by 1`)
}

// changePolicies: whatever the configuration says now is altered in place, and a
// job that is as it should be is left alone.
func changePolicies(t *testing.T, url string, cfg Config) {
	compression := func() int32 {
		return one[int32](t, url, "select job_id from timescaledb_information.jobs where proc_name = 'policy_compression' and hypertable_name = 'telemetry'")
	}
	for _, c := range []struct {
		retention, aggregates, compress, refresh, chunk time.Duration
		jobs                                            []string
		chunks                                          string
	}{
		{0, 400 * day, 14 * day, 0, 7 * day, []string{
			"policy_compression telemetry 336:00:00", "policy_compression telemetry_1h 24:00:00", "policy_compression telemetry_1m 24:00:00",
			"policy_refresh_continuous_aggregate telemetry_1h 9576:00:00 02:00:00 00:30:00",
			"policy_refresh_continuous_aggregate telemetry_1m 9576:00:00 00:02:00 00:01:00",
			"policy_retention telemetry_1h 9600:00:00", "policy_retention telemetry_1m 9600:00:00",
		}, "7 days"},
		{30 * day, 400 * day, 14 * day, time.Hour, day, []string{
			"policy_compression telemetry 336:00:00", "policy_compression telemetry_1h 24:00:00", "policy_compression telemetry_1m 24:00:00",
			"policy_refresh_continuous_aggregate telemetry_1h 696:00:00 02:00:00 01:00:00",
			"policy_refresh_continuous_aggregate telemetry_1m 696:00:00 00:02:00 01:00:00",
			"policy_retention telemetry 720:00:00", "policy_retention telemetry_1h 9600:00:00", "policy_retention telemetry_1m 9600:00:00",
		}, "1 day"},
		{time.Hour, 0, 0, 0, day, []string{ // no shorter than the refresh of the hours allows
			"policy_refresh_continuous_aggregate telemetry_1h 04:30:00 02:00:00 00:30:00",
			"policy_refresh_continuous_aggregate telemetry_1m 04:30:00 00:02:00 00:01:00", "policy_retention telemetry 06:00:00",
			"policy_retention telemetry_1m 168:00:00",
		}, "1 day"},
		{0, 0, 0, 0, 0, []string{
			"policy_refresh_continuous_aggregate telemetry_1h - 02:00:00 00:30:00", "policy_refresh_continuous_aggregate telemetry_1m 144:00:00 00:02:00 00:01:00",
			"policy_retention telemetry_1m 168:00:00",
		}, "7 days"},
	} {
		cfg.Retention, cfg.AggregateRetention, cfg.CompressAfter, cfg.RefreshEvery, cfg.Chunk = c.retention, c.aggregates, c.compress, c.refresh, c.chunk
		var before int32
		for again := range 2 {
			if err := Migrate(t.Context(), quiet(), cfg); err != nil {
				t.Fatal(err)
			}
			if c.compress == 0 {
				break
			}
			if id := compression(); again > 0 && id != before {
				t.Error("a job was made anew although nothing had changed")
			} else {
				before = id
			}
		}
		if got := jobs(t, url); !slices.Equal(got, c.jobs) {
			t.Errorf("jobs %q, want %q", got, c.jobs)
		}
		if got := one[string](t, url, "select time_interval::text from timescaledb_information.dimensions where hypertable_name = 'telemetry'"); got != c.chunks {
			t.Errorf("chunks of %s, want %s", got, c.chunks)
		}
	}
}

// TestTimescaleAnswersWhatOneRetentionHasLeft: buckets come from the aggregates
// where the readings are gone, and from the readings where the aggregates are.
func TestTimescaleAnswersWhatOneRetentionHasLeft(t *testing.T) {
	t.Parallel()
	const week = 7 * 24 * hour
	url := timescale(t)
	cfg := config(url)
	cfg.Conns = 1
	db := open(t, cfg)
	begin := t0 - t0%hour
	old, middle, young := hourly(5, 0, 40, begin), hourly(5, 40, 90, begin+20*week), hourly(5, 90, 95, begin+40*week)
	for _, b := range []*telemetry.Batch{old, middle, young} {
		write(t, db, b)
	}
	refresh := func(from string) {
		for _, v := range aggregateViews {
			ask[string](t, url, "call refresh_continuous_aggregate('"+v.Name+"', "+from+", '2026-11-20Z')")
		}
	}
	askBoth := func(batches ...*telemetry.Batch) {
		t.Helper()
		wantScanTotal(t, db, "sensor-00007", batches...)
		for _, step := range []int64{5 * minute, hour, 24 * hour} {
			q := store.Aggregate{Device: "sensor-00007", From: begin - 24*hour, To: begin + 60*week, StepMicros: step, Limit: 10_000}
			if aggregate(t, db, q, batches...); db.newStretch(q).view == "" {
				t.Fatal("no view is used")
			}
		}
	}
	refresh("null")
	askBoth(old, middle, young)
	ask[string](t, url, "select drop_chunks('telemetry', timestamptz '2026-03-01Z')::text")
	askBoth(old, middle, young)
	refresh("'2026-03-01Z'")
	askBoth(old, middle, young)
	late := hourly(5, 95, 99, begin+20*week+13_000_000)
	write(t, db, late)
	askBoth(old, middle, young, late)
	refresh("'2026-03-01Z'")
	askBoth(old, middle, young, late)
	for _, v := range aggregateViews {
		ask[string](t, url, "select drop_chunks('"+v.Name+"', timestamptz '2026-10-01Z')::text")
	}
	askBoth(middle, young, late)
}

// TestTimescaleLeastPrivilege follows doc.go as TestLeastPrivilege does. The one
// session takes the role of whoever is at work.
func TestTimescaleLeastPrivilege(t *testing.T) {
	t.Parallel()
	url := wasm(t)
	ask[int](t, url, "create extension if not exists timescaledb cascade")
	for _, role := range []string{"sluice_owner", "sluice_writer", "sluice_reader"} {
		ask[int](t, url, "create role "+role+" login")
	}
	ask[int](t, url, "grant create on schema public to sluice_owner")
	ask[int](t, url, "set role sluice_owner")
	cfg := config(url)
	cfg.Conns, cfg.Retention, cfg.CompressAfter = 1, 90*day, 7*day
	if err := Migrate(t.Context(), quiet(), cfg); err != nil {
		t.Fatal(err)
	}
	if got := jobs(t, url); len(got) != 7 {
		t.Errorf("jobs %q", got)
	}
	for _, grant := range grants(t) {
		if !strings.Contains(grant, "telemetry_partition") {
			ask[int](t, url, grant)
		}
	}
	refresh := func() { ask[string](t, url, "call refresh_continuous_aggregate('telemetry_1h', null, '2026-03-01Z')") }
	refresh()
	ask[int](t, url, "set role sluice_writer")
	cfg.ManualMigrations = true
	db := open(t, cfg)
	b := hourly(5, 0, 40, t0)
	b.Updates = []telemetry.DeviceUpdate{{Device: "sensor-00007", FirstSeen: t0, LastSeen: t0, Attributes: []telemetry.Attribute{{Key: "model", Value: "x1"}}}}
	b.Changes = []telemetry.Change{{Device: "sensor-00007", Attribute: "model", Value: "x1", Time: time.Now().UnixMicro()}} // younger than the retention
	b.Anomalies = []telemetry.Anomaly{{ID: "1-1-0", Device: "sensor-00007"}}
	write(t, db, b)
	askAggregates(t, db, b)
	if q := (store.Aggregate{Device: "sensor-00007", To: t0 + 9*hour, StepMicros: hour}); db.newStretch(q).view == "" {
		t.Error("the writer does not use the aggregates")
	}
	if _, err := db.DeadLetters(t.Context(), LetterQuery{Limit: 10}); err != nil {
		t.Error(err)
	}
	if err := db.expireChanges(t.Context(), time.Now()); err != nil {
		t.Error(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	cfg.Retention = 30 * day
	if err := Migrate(t.Context(), quiet(), cfg); err == nil {
		t.Error("who does not own the tables is told that they are up to date")
	}
	ask[int](t, url, "set role sluice_reader")
	for _, table := range []string{"telemetry", "telemetry_1m", "telemetry_1h", "devices", "device_changes", "anomalies"} {
		if n := one[int64](t, url, "select count(*) from "+table); n == 0 {
			t.Errorf("the reader sees nothing in %s", table)
		}
	}
	ask[int](t, url, "set role sluice_owner")
	refresh()
	ask[int](t, url, "reset role")
}

// timescaleRefusesARow: bisection behind savepoints works in a hypertable, whose
// chunks check constraints by themselves.
func timescaleRefusesARow(t *testing.T, url string, db *DB) {
	stored := one[int64](t, url, "select count(*) from telemetry")
	ask[int](t, url, "alter table telemetry add constraint plausible check (value < 1000)")
	b := fleet(1, 0, 2, 50, 20, t0)
	b.Rows[777].Value, b.Rows[2500].Value = 5000, 6000
	write(t, db, b)
	if n := one[int64](t, url, "select count(*) from telemetry"); n != stored+int64(len(b.Rows))-2 {
		t.Errorf("%d rows stored of %d", n-stored, len(b.Rows))
	}
	if n := one[int64](t, url, "select count(*) from dead_letters where reason like '%plausible%' and sqlstate = '23514'"); n != 2 {
		t.Errorf("%d dead letters, want 2", n)
	}
}

// TestTimescaleRandomClockMakesNoEndOfChunks: of a device whose every reading is in
// another week, the chunks stay so few that all readings of any device can be asked
// for. The others are dead letters, which can be replayed once there is room.
func TestTimescaleRandomClockMakesNoEndOfChunks(t *testing.T) {
	t.Parallel()
	url := timescale(t)
	cfg := config(url)
	cfg.Conns = 1
	cfg.StatementTimeout = 10 * time.Minute // one statement creates hundreds of chunks
	db := open(t, cfg)
	const week = 7 * 24 * hour
	good := fleet(5, 0, 1, 3, 3, t0)
	write(t, db, good)
	most := one[int32](t, url, "select current_setting('max_locks_per_transaction')::int * current_setting('max_connections')::int / 8")
	most = min(most, int32(time.Now().Add(aheadMax).UnixMicro()/(15*week))+futureChunksMax)
	odd := &telemetry.Batch{Shard: 5, From: 1, To: 2, Term: 3, Devices: []string{"odd"}, Sensors: []string{"s"}}
	for i := range int64(most) + 50 {
		odd.Rows = append(odd.Rows, telemetry.Row{Time: i * 15 * week, Received: t0, Value: float64(i)})
	}
	now := time.Now().UnixMicro()
	odd.Rows = append(odd.Rows, telemetry.Row{Time: 1, Value: 1}, telemetry.Row{Time: now, Value: 2}, telemetry.Row{Time: now + 40*week, Value: 3})
	write(t, db, odd)
	const chunks = "select count(*) from timescaledb_information.chunks where hypertable_name = 'telemetry'"
	const present = 8 // at most so many of the times are near it
	if n := one[int64](t, url, chunks); n < int64(most) || n > int64(most)+present {
		t.Errorf("%d chunks, want %d and some for the present", n, most)
	}
	letters, err := db.DeadLetters(t.Context(), LetterQuery{To: now + hour, Limit: 1000})
	if err != nil || len(letters) < 50-present || letters[0].Device != "odd" || !strings.Contains(letters[0].Reason, "far from the present") {
		t.Fatalf("%d dead letters: %+v, %v", len(letters), letters[:min(1, len(letters))], err)
	}
	var stops []int64
	db.chunks.forget()
	err = db.withConn(t.Context(), db.writes, func(ctx context.Context, c *conn, _ string) (err error) {
		stops, err = db.stops(ctx, c)
		return err
	})
	if err != nil || len(stops) < int(most)/chunksPerStop {
		t.Errorf("%d stops for %d chunks (error: %v)", len(stops), most, err)
	}
	if got, _ := read(t, db, 5, all("odd")); len(got)+len(letters) != len(odd.Rows) {
		t.Errorf("%d readings and %d letters of %d", len(got), len(letters), len(odd.Rows))
	}
	if got, _ := read(t, db, 5, all("sensor-00001")); !samePoints(got, points("sensor-00001", good)) {
		t.Errorf("another device has %d readings", len(got))
	}
	var refused *RefusedError
	if err := db.ReplayDeadLetter(t.Context(), letters[0].ID); !errors.As(err, &refused) {
		t.Errorf("replayed without room: %v", err)
	}
	ask[string](t, url, "select drop_chunks('telemetry', older_than => timestamptz '2110-01-01Z', newer_than => timestamptz '2100-01-01Z')::text")
	if err := db.ReplayDeadLetter(t.Context(), letters[0].ID); err != nil {
		t.Errorf("replayed with room: %v", err)
	}
}
