package postgres

import (
	"sync"
	"testing"
	"time"
)

const (
	selectAggregateJob   = "select job_id from timescaledb_information.jobs where proc_name = 'sluice_aggregate'"
	selectAggregateRetry = "select retry_period from timescaledb_information.jobs where proc_name = 'sluice_aggregate'"
)

func TestExpiryContinuesSoonAfterAConcurrentRefresh(t *testing.T) {
	admin, url := owned(t)
	f := &flushes{t: t, db: open(t, adaptive(url))}
	f.add(fleet(5, 0, 0, 20, 5, time.Now().Add(-20*day).UnixMicro()))
	id := one[int](t, url, selectAggregateJob)
	session(t, url, "select alter_job(job_id, next_start => now() + '1 day') from timescaledb_information.jobs where job_id >= 1000")

	hours := one[string](t, url, "select sluice_materialized('telemetry_1h')::text")
	blocker := session(t, admin, "begin", "lock table "+hours+" in exclusive mode")
	refresher := session(t, url, "set lock_timeout = 0")
	pid := refresher.PgConn().PID()
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() {
		_, err := refresher.Exec(t.Context(), "call refresh_continuous_aggregate('telemetry_1h', null, now())")
		if err != nil {
			t.Errorf("manual refresh: %v", err)
		}
	})
	eventually(t, "the refresh waits", func() bool {
		return one[int](t, admin, "select cardinality(pg_blocking_pids($1))", pid) > 0
	})

	ask[bool](t, admin, "select _timescaledb_functions.start_background_workers()")
	eventually(t, "the scheduler runs", func() bool { return ask[bool](t, url, selectScheduler)[0] })
	if ask[bool](t, url, "select sluice_prepare_rule('10 days')")[0] {
		t.Fatal("the rule may remove readings before their refresh")
	}
	eventually(t, "the job meets the refresh", func() bool {
		return one[int](t, url, "select count(*) from timescaledb_information.job_errors where job_id = $1 and sqlerrcode = $2", id, codeLockTimeout) > 0
	})
	if got := alarmsAt(t, f.db, &monitor{}, time.Now()); got != "" {
		t.Errorf("alarms beside a refresh: %s", got)
	}

	if _, err := blocker.Exec(t.Context(), "commit"); err != nil {
		t.Fatal(err)
	}
	wg.Wait()
	if n, err := f.db.ApplyRules(t.Context(), expiryAfter(10*day)); n != 400 || err != nil {
		t.Fatalf("%d readings have expired, want 400: %v", n, err)
	}
	if got := one[int](t, url, selectHourly); got != 400 {
		t.Errorf("the hours count %d readings, want 400", got)
	}
}

func TestOnlyTheDefaultRetryPeriodIsReplaced(t *testing.T) {
	t.Parallel()
	url := timescale(t)
	cfg := config(url)
	cfg.Conns = 1
	migrate := func() time.Duration {
		t.Helper()
		if err := Migrate(t.Context(), quiet(), cfg); err != nil {
			t.Fatal(err)
		}
		return one[time.Duration](t, url, selectAggregateRetry)
	}
	if got := migrate(); got != 15*time.Second {
		t.Errorf("a new job is retried after %v, want 15s", got)
	}
	id := one[int](t, url, selectAggregateJob)
	for before, want := range map[string]time.Duration{"5 minutes": 15 * time.Second, "2 minutes": 2 * time.Minute} {
		ask[int](t, url, "select job_id from alter_job($1, retry_period => $2::text::interval)", id, before)
		if got := migrate(); got != want {
			t.Errorf("a retry period of %s became %v, want %v", before, got, want)
		}
	}
}

func TestFrequentRetriesDoNotAdvanceTheAlarm(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		job  job
		want string
	}{
		{"a refresh of ten minutes", job{Proc: aggregateProc, Failures: 9, Code: codeLockTimeout, Failing: new(10 * time.Minute)}, ""},
		{"a lock that stays", job{Proc: aggregateProc, Failures: 12, Code: codeLockTimeout, Failing: new(16 * time.Minute)}, jobFailing},
		{"another error", job{Proc: aggregateProc, Failures: 1, Code: "22012", Failing: new(time.Second)}, jobFailing},
		{"a policy", job{Proc: refreshProc, Failures: 3, Code: codeLockTimeout, Failing: new(3 * time.Minute)}, jobFailing},
	} {
		c.job.Scheduled = true
		if got, text := c.job.state(0); got != c.want {
			t.Errorf("%s: state %q (%s), want %q", c.name, got, text, c.want)
		}
	}
}
