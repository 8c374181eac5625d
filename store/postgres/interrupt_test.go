package postgres

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
)

const (
	selectDigest = "select count(*) || ' ' || sum(hashtext(t::text)) from telemetry t"
	// selectUnfinished counts the work that the jobs have left.
	selectUnfinished = `select (select count(*) from sluice_due_chunks(now())) + (select count(*) from sluice_due_days(now()))
		+ (select count(*) from sluice_stale_hours) + (` + selectCopies + `)
		+ abs((select count(*) from telemetry) - (select sum(count) from telemetry_1h))`
	// selectWorking finds a job that is changing a chunk. With $1, it must be merging.
	selectWorking = `select exists (select from pg_locks join pg_stat_activity using (pid)
		where application_name ~ '^User-Defined Action' and locktype = 'relation' and mode in ('ExclusiveLock', 'ShareRowExclusiveLock')
		group by pid having not $1 or count(*) filter (where mode = 'ExclusiveLock') > 5)`
)

// jobsRig is a server whose scheduler runs the jobs every second.
type jobsRig struct {
	*flushes
	programs, url string
	server        *pgtest.Server
	digest        string // of the readings so far
	dumps         int    // that have succeeded
}

// TestScheduledJobsSurviveInterruptions is make test-jobs. Each round gives the jobs a day of work, and interrupts them at a
// random moment while a dashboard reads. No query may fail or differ, a dump must restore to the same rows, and the jobs
// must finish by themselves.
func TestScheduledJobsSurviveInterruptions(t *testing.T) {
	r := &jobsRig{programs: os.Getenv("JOBS_TIMESCALE")}
	if r.programs == "" {
		t.Skip("run by make test-jobs")
	}
	seed, err := strconv.ParseUint(os.Getenv("JOBS_SEED"), 10, 64)
	if err != nil {
		t.Fatalf("JOBS_SEED: %v", err)
	}
	random := rand.New(rand.NewPCG(seed, 0))
	r.server = pgtest.Start(t, pgtest.Options{Programs: r.programs, Settings: []string{
		"shared_preload_libraries = timescaledb", "timescaledb.telemetry_level = off", "max_worker_processes = 32", "jit = off",
	}})
	r.url = r.server.URL("postgres")
	cfg := adaptive(r.url)
	cfg.MinuteRetention = 100 * day
	r.flushes = &flushes{t: t, db: openOne(t, cfg)}
	r.schedule("schedule_interval => interval '1 second', retry_period => interval '1 second'")
	faults := []struct {
		name   string
		inject func()
	}{{"slow query", r.slowQuery}, {"report", r.report}, {"dump", r.dump}, {"cancel", r.cancel}}
	for round, choice := range random.Perm(2 * len(faults)) {
		fault, merging := faults[choice/2], choice%2 == 1
		t.Logf("%s, merging: %t", fault.name, merging)
		r.round(round, merging, time.Duration(random.IntN(40))*time.Millisecond, fault.inject)
	}
	// Only once, because the scheduler waits five minutes after a job has crashed.
	r.round(2*len(faults), seed%2 == 1, 0, func() { r.must(errors.Join(r.server.Kill(), r.server.Restart())) })
	if r.dumps == 0 {
		t.Error("no dump has succeeded")
	}
	checkAggregates(t, r.url)
}

func (r *jobsRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *jobsRig) schedule(arguments string) {
	session(r.t, r.url, "select alter_job(job_id, "+arguments+") from timescaledb_information.jobs where proc_name ~ '^sluice|refresh'").Close(r.t.Context())
}

// addDay writes six hours with rows, overlapping batches in every other round, and late readings.
func (r *jobsRig) addDay(round int) {
	start := time.Now().Add(-time.Duration(20-round) * day).Truncate(day).UnixMicro()
	for h := range int64(6) {
		at := start + h*hour
		ask[bool](r.t, r.url, "select sluice_create_chunk('telemetry', $1, $2)", at, at+hour)
		r.add(fleet(5, 0, 0, 100, 8, at))
	}
	if round%2 == 1 {
		insert := fmt.Sprintf(`insert into telemetry select timestamptz '%s' + random() * interval '6 hours', 'fast', 's', i, 0, now(), 0
			from generate_series(1, 600) i`, timeText(start))
		session(r.t, r.url, "select sluice_set_batches('telemetry', false)", "set timescaledb.enable_direct_compress_insert = on", insert, insert).Close(r.t.Context())
	}
	r.addLate(start - min(int64(round), 1)*24*hour + int64(1+round)*minute)
	r.digest = one[string](r.t, r.url, selectDigest)
}

func (r *jobsRig) round(round int, merging bool, delay time.Duration, fault func()) {
	ctx, stop := context.WithTimeout(r.t.Context(), 12*time.Minute)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	// Compression waits for a dump, so all of it lies ahead when the observer changes its name.
	observer := session(r.t, r.url, "set application_name = pg_dump")
	defer observer.Close(ctx)
	r.addDay(round)
	want := one[int](r.t, r.url, selectDashboard)
	wg.Go(func() { r.dashboard(ctx, want) })
	_, err := observer.Exec(ctx, "reset application_name")
	r.must(err)
	for found := false; !found; time.Sleep(3 * time.Millisecond) {
		r.must(observer.QueryRow(ctx, selectWorking, merging).Scan(&found))
	}
	time.Sleep(delay)
	fault()
	for !r.finished(ctx) {
		r.must(retry.Sleep(ctx, 2*time.Second))
	}
	if got := one[string](r.t, r.url, selectDigest); got != r.digest {
		r.t.Fatalf("the readings are %s after the jobs, and were %s", got, r.digest)
	}
}

// finished treats an error as unfinished work, because the lists of the job can name a chunk that it has just dropped.
func (r *jobsRig) finished(ctx context.Context) bool {
	c := session(r.t, r.url)
	defer c.Close(ctx)
	var left int
	err := c.QueryRow(ctx, selectUnfinished).Scan(&left)
	if err != nil {
		r.t.Log(err)
	}
	return err == nil && left == 0
}

const selectDashboard = "select count(*) from (select from telemetry where device_id = 'sensor-00003' order by time desc) r"

func (r *jobsRig) dashboard(ctx context.Context, want int) {
	for retry.Sleep(ctx, time.Second) == nil {
		c, err := pgx.Connect(ctx, r.url)
		if err != nil {
			continue // the server restarts
		}
		for err == nil && retry.Sleep(ctx, 200*time.Millisecond) == nil {
			var got int
			err = c.QueryRow(ctx, selectDashboard, pgx.QueryExecModeSimpleProtocol).Scan(&got)
			if code := sqlState(err); err == nil && got != want || code != "" && !strings.HasPrefix(code, "57") {
				r.t.Errorf("the dashboard has %d readings, want %d: %v", got, want, err)
			}
		}
		c.Close(ctx)
	}
}

// slowQuery outlasts the five seconds for which a compression tries to truncate its chunk.
func (r *jobsRig) slowQuery() {
	session(r.t, r.url, "begin", selectDashboard, "select pg_sleep(7)", "commit")
}

func (r *jobsRig) report() {
	c := session(r.t, r.url, "begin isolation level repeatable read", "lock telemetry_complete in access share mode", "select pg_sleep(3)")
	defer c.Close(r.t.Context())
	var got string
	if err := c.QueryRow(r.t.Context(), selectDigest).Scan(&got); got != r.digest {
		r.t.Errorf("the report has %s, want %s: %v", got, r.digest, err)
	}
}

func (r *jobsRig) cancel() {
	ask[bool](r.t, r.url, `select pg_cancel_backend(pid) from pg_stat_activity where application_name ~ '\[\d+]$'`)
}

func (r *jobsRig) dump() {
	run := func(program string, args ...string) ([]byte, error) {
		return exec.CommandContext(r.t.Context(), filepath.Join(r.programs, program), args...).CombinedOutput()
	}
	file := filepath.Join(r.t.TempDir(), "dump")
	if out, err := run("pg_dump", "-Fc", "-Z0", "-f", file, r.url); err != nil {
		r.t.Logf("the dump has failed, which is permitted: %.120s", out)
		return
	}
	r.dumps++
	session(r.t, r.url, "create database restored")
	url := r.server.URL("restored")
	session(r.t, url, "create extension timescaledb", "select timescaledb_pre_restore()")
	if out, err := run("pg_restore", "-d", url, file); err != nil {
		r.t.Fatalf("pg_restore: %s", out)
	}
	session(r.t, url, "select timescaledb_post_restore()")
	if got := one[string](r.t, url, selectDigest); got != r.digest {
		r.t.Errorf("the restored dump has %s, want %s", got, r.digest)
	}
	session(r.t, r.url, "drop database restored with (force)")
}
