package postgres

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/store"
)

// owned is native as the manual sets it up: a role that is no superuser owns the database.
func owned(t *testing.T) (admin, owner string) {
	t.Helper()
	admin = native(t)
	createRole(t, admin, "sluice_owner")
	ask[int](t, admin, "alter database "+one[string](t, admin, "select current_database()::text")+" owner to sluice_owner")
	ask[int](t, admin, "grant create on schema public to sluice_owner")
	return admin, asRole(t, admin, "sluice_owner")
}

// alarmsAt checks as the keeper does, with a memory of its own.
func alarmsAt(t *testing.T, db *DB, m *monitor, now time.Time) string {
	t.Helper()
	c, err := db.acquire(t.Context(), db.reads)
	if err != nil {
		t.Fatal(err)
	}
	alarms, err := db.findAlarms(t.Context(), c, m, now)
	db.release(c, db.reads, err)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(alarm.Texts(alarms), "\n")
}

func wantRestoreMode(t *testing.T, what string, err error) {
	t.Helper()
	if !errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), "timescaledb_post_restore()") {
		t.Fatalf("%s in restore mode: %v", what, err)
	}
}

// session runs statements in one connection, which stays open until the test ends.
func session(t *testing.T, url string, statements ...string) *pgx.Conn {
	t.Helper()
	c, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close(t.Context()) })
	for _, sql := range statements {
		if _, err := c.Exec(t.Context(), sql); err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
	}
	return c
}

// The single session of wasm changes its mode under an open connection, as a pooler's may.
func TestSessionInRestoreModeIsRefused(t *testing.T) {
	t.Parallel()
	url := wasm(t)
	cfg := config(url)
	cfg.Conns = 1
	db := open(t, cfg)
	first, second := fleet(5, 0, 40, 3, 3, t0), fleet(5, 40, 90, 3, 3, t0+hour)
	write(t, db, first)
	ask[int](t, url, "set timescaledb.restoring = on")
	wantRestoreMode(t, "write", db.Write(t.Context(), second))
	wantRestoreMode(t, "health", db.Health())
	wantRestoreMode(t, "migration", Migrate(t.Context(), quiet(), cfg))
	ask[int](t, url, "set timescaledb.restoring = off")
	eventually(t, "rows go in", func() bool { return db.Write(t.Context(), second) == nil })
	if got, _ := read(t, db, 5, all("sensor-00001")); !samePoints(got, points("sensor-00001", first, second)) {
		t.Errorf("%d readings", len(got))
	}
}

func TestRestoreModeMakesTheDatabaseUnavailable(t *testing.T) {
	admin, url := owned(t)
	reader, writer, idle := open(t, config(url)), open(t, config(url)), open(t, config(url))
	first, second := fleet(5, 0, 40, 3, 3, t0), fleet(5, 40, 90, 3, 3, t0+hour)
	write(t, writer, first)
	read(t, reader, 5, all("sensor-00001"))
	read(t, idle, 5, all("sensor-00001"))
	ask[bool](t, admin, "select timescaledb_pre_restore()")
	wantRestoreMode(t, "write", writer.Write(t.Context(), second))
	_, _, err := reader.Read(t.Context(), 5, all("sensor-00001"))
	wantRestoreMode(t, "read", err)
	late := open(t, config(url))
	wantRestoreMode(t, "write of a new node", late.Write(t.Context(), second))
	eventually(t, "an idle node notices", func() bool { return idle.Health() != nil })
	wantRestoreMode(t, "health", idle.Health())
	ask[bool](t, admin, "select timescaledb_post_restore()")
	eventually(t, "rows go in", func() bool { return late.Write(t.Context(), second) == nil })
	if n := one[int](t, url, "select count(*)::int from telemetry"); n != len(first.Rows)+len(second.Rows) {
		t.Errorf("%d readings", n)
	}
}

func TestUnloadedTimescaleMakesTheDatabaseUnavailable(t *testing.T) {
	url := native(t)
	write(t, open(t, config(url)), fleet(5, 0, 40, 3, 3, t0))
	ask[int](t, url, "alter database "+one[string](t, url, "select current_database()::text")+" set timescaledb.disable_load = on")
	err := open(t, config(url)).Write(t.Context(), fleet(5, 40, 90, 3, 3, t0+hour))
	if !errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), "shared_preload_libraries") {
		t.Errorf("write: %v", err)
	}
}

// The remedy is the manual's.
func TestRowsInTheParentTableRaiseAnAlarm(t *testing.T) {
	admin, url := owned(t)
	db := open(t, config(url))
	b := fleet(5, 0, 40, 3, 3, t0)
	write(t, db, b)
	if got := alarmsAt(t, db, &monitor{}, time.Now()); got != "" {
		t.Fatalf("alarms of a healthy database: %s", got)
	}
	session(t, admin, "create temp table copies as select * from telemetry", "set timescaledb.restoring = on",
		"insert into telemetry select * from copies", // stored again meanwhile
		"insert into telemetry select time + interval '1 hour', device_id, sensor, value, score, received, quality from copies")
	eventually(t, "the alarm", func() bool { return slices.Contains(db.Alarms(), strandedAlarm) })
	if v := testutil.ToFloat64(db.m.stranded); v != 1 {
		t.Errorf("the metric is %v", v)
	}
	manual, err := os.ReadFile("../../docs/reference/old-databases.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(manual), "## Readings in the parent table")
	session(t, admin, section[strings.Index(section, "begin;"):strings.Index(section, "commit;")]+"commit")
	if n := one[int](t, url, "select count(*)::int from telemetry"); n != 2*len(b.Rows) {
		t.Errorf("%d readings, want %d", n, 2*len(b.Rows))
	}
	if got := alarmsAt(t, db, &monitor{}, time.Now()); got != "" {
		t.Errorf("alarms after the remedy: %s", got)
	}
}

func TestJobStates(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		job   job
		known time.Duration
		want  string
	}{
		{name: "new"},
		{name: "never started", known: time.Hour, want: jobOverdue},
		{name: "due soon", job: job{Late: new(-time.Minute)}},
		{name: "just due", job: job{Late: new(time.Second)}},
		{name: "long due", job: job{Late: new(time.Hour)}, want: jobOverdue},
		{name: "running", job: job{Started: new(30 * time.Minute), Running: true}},
		{name: "stuck", job: job{Started: new(2 * time.Hour), Running: true}, want: jobOverdue},
		{name: "killed by a restart", job: job{Started: new(6 * time.Minute)}},
		{name: "killed and not started again", job: job{Started: new(30 * time.Minute)}, want: jobOverdue},
		{name: "failed", job: job{Failures: 1, Code: "22012"}, want: jobFailing},
		{name: "met a lock", job: job{Failures: 1, Code: codeLockTimeout}},
		{name: "keeps meeting a lock", job: job{Failures: 3, Code: codeLockTimeout}, want: jobFailing},
	} {
		c.job.Scheduled = true
		if got, alarm := c.job.state(c.known); got != c.want || (alarm == "") != (got == "") {
			t.Errorf("%s: %q (%s), want %q", c.name, got, alarm, c.want)
		}
	}
}

func TestJobsThatDoNotRunRaiseAlarms(t *testing.T) {
	t.Parallel()
	url := timescale(t) // without a scheduler
	cfg := config(url)
	cfg.Conns, cfg.CompressAfter = 1, 7*day
	db := open(t, cfg)
	write(t, db, fleet(5, 0, 40, 3, 3, t0))
	id := one[int](t, url, "select job_id from timescaledb_information.jobs where proc_name = 'policy_compression' and hypertable_name = 'telemetry'")
	ask[int](t, url, "select job_id from alter_job($1, scheduled => false)", id)
	ask[string](t, url, "select remove_continuous_aggregate_policy('telemetry_1h')::text")
	var m monitor
	alarmsAt(t, db, &m, time.Now())
	got := alarmsAt(t, db, &m, time.Now().Add(time.Hour))
	for _, want := range []string{"start_background_workers()", fmt.Sprintf("alter_job(%d, scheduled => true)", id), "policy_refresh_continuous_aggregate of telemetry_1h is missing"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in:\n%s", want, got)
		}
	}
	for _, state := range []string{jobPaused, jobMissing} {
		if v := testutil.ToFloat64(db.m.unhealthyJobs.WithLabelValues(state)); v != 1 {
			t.Errorf("%v jobs are %s", v, state)
		}
	}
}

func TestSchedulerAndFailingJobAreNoticed(t *testing.T) {
	admin, url := owned(t)
	db := open(t, config(url))
	write(t, db, fleet(5, 0, 40, 3, 3, time.Now().UnixMicro()-24*hour))
	var m monitor
	var got string
	defer func() { t.Logf("last alarms: %s", got) }()
	alarms := func(want string) func() bool {
		return func() bool {
			time.Sleep(200 * time.Millisecond) // leave the CPU to the jobs
			got = alarmsAt(t, db, &m, time.Now())
			return strings.Contains(got, want) && (got == "") == (want == "")
		}
	}
	eventually(t, "the scheduler is missed", alarms(schedulerAlarm))
	minutes := one[string](t, url, "select format('%I.%I', materialization_hypertable_schema, materialization_hypertable_name) from timescaledb_information.continuous_aggregates where view_name = 'telemetry_1m'")
	session(t, admin, "set timescaledb.restoring = on", "alter table "+minutes+" add constraint impossible check (count < 0)")
	ask[bool](t, admin, "select _timescaledb_functions.start_background_workers()")
	eventually(t, "the job fails", alarms("of telemetry_1m) is failing: new row"))
	session(t, admin, "set timescaledb.restoring = on", "alter table "+minutes+" drop constraint impossible")
	ask[int](t, url, "select a.job_id from timescaledb_information.jobs j, alter_job(j.job_id, next_start => now()) a where j.job_id >= 1000")
	ask[bool](t, admin, "select _timescaledb_functions.restart_background_workers()") // it reads the new times
	eventually(t, "no alarm is left", alarms(""))
}

// A dump holds a share lock on every table while compression and retention are due. The two policies can also deadlock with each other.
func TestJobsBesideADumpDoNotBlockQueries(t *testing.T) {
	admin, url := owned(t)
	cfg := config(url)
	cfg.CompressAfter, cfg.Retention = 7*day, 60*day
	db := open(t, cfg)
	now := time.Now().UnixMicro()
	expired, old := fleet(5, 0, 40, 3, 3, now-90*24*hour), fleet(5, 40, 90, 3, 3, now-30*24*hour)
	read(t, db, 5, all("sensor-00001")) // creates the schema and its jobs
	// TimescaleDB's launcher can start the scheduler of a new database at any time.
	const schedule = "select a.job_id from timescaledb_information.jobs j, alter_job(j.job_id, next_start => now() + interval '%d hours') a where j.job_id >= 1000"
	ask[int](t, url, fmt.Sprintf(schedule, 1))
	write(t, db, expired)
	write(t, db, old)
	session(t, admin, "begin isolation level repeatable read", "lock table telemetry in access share mode")
	ask[int](t, url, fmt.Sprintf(schedule, 0))
	ask[bool](t, admin, "select _timescaledb_functions.restart_background_workers()")
	canDelete := parseRelease(one[string](t, url, selectRelease)) >= releaseDeleteAfterCompression
	eventually(t, "the jobs have had their turn", func() bool {
		if got, _ := read(t, db, 5, all("sensor-00001")); !samePoints(got, points("sensor-00001", expired, old)) {
			t.Fatalf("%d readings", len(got))
		}
		return one[int64](t, url, "select count(*) from timescaledb_information.job_errors where proc_name = 'policy_retention' and sqlerrcode in ('55P03', '40P01')") > 0 &&
			(!canDelete || one[int64](t, url, "select count(*) from timescaledb_information.chunks where hypertable_name = 'telemetry' and is_compressed") > 0)
	})
}
