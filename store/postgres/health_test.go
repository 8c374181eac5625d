package postgres

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/sluice-iot/sluice/internal/testing/pgtest"
)

// observed is a DB with its metrics.
type observed struct {
	*DB
	registry *prometheus.Registry
}

func openObserved(t *testing.T, cfg Config) observed {
	t.Helper()
	registry := prometheus.NewRegistry()
	db, err := Open(quiet(), registry, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return observed{db, registry}
}

// wantHealth checks that the health names a cause, or none for "", and that the metric agrees.
func (o observed) wantHealth(t *testing.T, cause string) {
	t.Helper()
	err := o.Health()
	if (err == nil) != (cause == "") || err != nil && !strings.Contains(err.Error(), cause) {
		t.Fatalf("health: got %v, want %q", err, cause)
	}
	families, failed := o.registry.Gather()
	if failed != nil {
		t.Fatal(failed)
	}
	for _, f := range families {
		if f.GetName() == "sluice_postgres_up" && (f.GetMetric()[0].GetGauge().GetValue() == 1) == (err == nil) {
			return
		}
	}
	t.Fatalf("sluice_postgres_up disagrees with the health %v", err)
}

func TestReadOnlyServerIsUnhealthyAndAnswersQueries(t *testing.T) {
	t.Parallel()
	s := server(t)
	url := s.Database(t)
	alter := "alter database " + one[string](t, url, "select current_database()::text")
	db := openObserved(t, config(url))
	first, second := fleet(1, 0, 1, 2, 3, t0), fleet(1, 1, 2, 2, 3, t0+hour)
	write(t, db.DB, first)
	s.Exec(t, url, alter+" set default_transaction_read_only = on",
		"select pg_terminate_backend(pid, 30000) from pg_stat_activity where datname = current_database() and application_name = 'sluice'")
	eventually(t, "a write is refused", func() bool { return sqlState(db.Write(t.Context(), second)) == codeReadOnly })
	started := openObserved(t, config(url)) // it writes nothing
	for range 10 {
		if err := db.Write(t.Context(), second); sqlState(err) != codeReadOnly {
			t.Fatalf("write: %v", err)
		}
		for _, node := range []observed{db, started} {
			if got, _ := read(t, node.DB, 1, all("sensor-00001")); len(got) != 12 {
				t.Fatalf("%d readings, want 12", len(got))
			}
			node.wantHealth(t, "disk space")
		}
	}
	s.Exec(t, url, "set default_transaction_read_only = off", alter+" reset default_transaction_read_only")
	started.Readmit()
	eventually(t, "the write succeeds", func() bool { return db.Write(t.Context(), second) == nil })
	db.Readmit()
	eventually(t, "both are healthy", func() bool { return db.Health() == nil && started.Health() == nil })
	db.wantHealth(t, "")
}

func TestServerThatReturnsAsAStandbyIsLeft(t *testing.T) {
	t.Parallel()
	s := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	url := s.Database(t)
	db := open(t, config(url))
	write(t, db, fleet(1, 0, 1, 1, 1, t0))
	s.Exec(t, url, "copy (select) to program 'touch standby.signal'")
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
	if err := s.Restart(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the standby is named", func() bool {
		err := db.Write(t.Context(), fleet(1, 1, 2, 1, 1, t0+hour))
		return err != nil && strings.Contains(err.Error(), "is a standby")
	})
}

func TestIdleNodeNoticesLostPrivileges(t *testing.T) {
	t.Parallel()
	s := plainServer(t)
	url := s.Database(t)
	createRole(t, url, "health_owner")
	s.Exec(t, url, "grant create on schema public to health_owner")
	db := openObserved(t, config(asRole(t, url, "health_owner")))
	write(t, db.DB, fleet(1, 0, 1, 1, 1, t0))
	s.Exec(t, url, "revoke insert on telemetry from health_owner")
	db.probe()
	db.wantHealth(t, "INSERT on telemetry")
	read(t, db.DB, 1, all("sensor-00000"))
	s.Exec(t, url, "grant insert on telemetry to health_owner")
	eventually(t, "healthy", func() bool {
		db.probe()
		return db.Health() == nil
	})
}

func TestFullDiskOutlastsSmallWritesAndNewConnections(t *testing.T) {
	t.Parallel()
	s := plainServer(t)
	url := s.Database(t)
	db := openObserved(t, config(url))
	write(t, db.DB, fleet(1, 0, 1, 1, 1, t0))
	s.Exec(t, url, "create function no_space() returns trigger language plpgsql as $$ begin raise disk_full; end $$",
		"create trigger no_space before insert on telemetry for each row when (new.device_id > 'sensor-00005') execute function no_space()")
	if err := db.Write(t.Context(), fleet(1, 1, 2, 10, 1, t0+hour)); sqlState(err) != codeDiskFull {
		t.Fatalf("write: %v", err)
	}
	_ = db.lost(errOther)
	eventually(t, "a small write succeeds", func() bool { return db.Write(t.Context(), fleet(2, 0, 1, 1, 1, t0+2*hour)) == nil })
	db.wantHealth(t, "disk is full")
}

func TestFailedWritesLapse(t *testing.T) {
	for code, hold := range map[string]time.Duration{
		codeDiskFull: refusalHold, codePrivilege: refusalHold, codeUndefined: refusalHold, codeStatement: failureHold,
	} {
		var h writeHealth
		now := time.UnixMicro(t0)
		h.record(fmt.Errorf("write: %w", &pgconn.PgError{Code: code}), now)
		if during, after := h.at(now.Add(hold)), h.at(now.Add(hold+time.Second)); sqlState(during) != code || after != nil {
			t.Errorf("%s: got %v and then %v, want the error for %v", code, during, after, hold)
		}
	}
}

// withoutKeeper returns a ready DB whose maintenance only the test runs.
func withoutKeeper(t *testing.T, cfg Config) *DB {
	t.Helper()
	db, err := newDB(t.Context(), quiet(), nil, cfg)
	if err != nil {
		t.Fatal(err)
	}
	db.slots, db.writes, db.reads = make(chan struct{}, 2), make(chan struct{}, 1), make(chan struct{}, 1)
	db.changed = make(chan struct{})
	t.Cleanup(func() { _ = db.Close() })
	if err := db.prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	return db
}

func TestBlockedRetentionRaisesAnAlarm(t *testing.T) {
	t.Parallel()
	s := plainServer(t)
	url := s.Database(t)
	cfg := config(url)
	cfg.Retention = 30 * day
	db, now := withoutKeeper(t, cfg), time.Now()
	write(t, db, fleet(1, 0, 1, 1, 1, now.Add(-50*day).UnixMicro()))
	s.Exec(t, url, "alter function telemetry_expire set lock_timeout = '1ms'")
	report, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = report.Close(context.Background()) }()
	if _, err := report.Exec(t.Context(), "begin; select count(*) from telemetry"); err != nil {
		t.Fatal(err)
	}
	for pass, want := range []int{0, 0, 1, 1, 0} {
		if pass == 4 {
			if _, err := report.Exec(t.Context(), "commit"); err != nil {
				t.Fatal(err)
			}
		}
		db.maintain(now.Add(time.Duration(pass) * maintainRetry))
		alarms := db.Alarms()
		if len(alarms) != want || want > 0 && !strings.Contains(alarms[0], "locked") || testutil.ToFloat64(db.m.retentionFailing) != float64(want) {
			t.Fatalf("pass %d: alarms %q, want %d", pass, alarms, want)
		}
	}
}
