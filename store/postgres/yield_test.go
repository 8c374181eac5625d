package postgres

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/store"
)

const compressAll = `call sluice_compress(0, '{"until": "infinity"}')`

func countIn(t *testing.T, c *pgx.Conn) (n int) {
	t.Helper()
	if err := c.QueryRow(t.Context(), "select count(*) from telemetry").Scan(&n); err != nil {
		t.Fatal(err)
	}
	return n
}

// endSession returns once the server has released the locks of a session.
func endSession(t *testing.T, url string, c *pgx.Conn) {
	t.Helper()
	pid := c.PgConn().PID()
	c.Close(t.Context())
	eventually(t, "the session has ended", func() bool {
		return one[int](t, url, "select count(*) from pg_stat_activity where pid = $1", pid) == 0
	})
}

func TestNoJobRewritesBatches(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	cfg := windowed(url)
	cfg.CompressAfter = time.Hour
	cfg.Chunk = time.Hour
	f := &flushes{t: t, db: open(t, cfg)}
	start := store.HourOf(time.Now().UnixMicro()) - 5*hour
	f.addWindow(messages(batchRowsMin, start)...)
	f.addWindow(messages(batchRowsMin, start+500_000)...)
	const files = "select relfilenode from pg_class where relnamespace = '_timescaledb_internal'::regnamespace and relkind = 'r' and relname ~ 'compress.*chunk|chunk_compress' order by 1"
	before := ask[uint32](t, url, files)
	report := session(t, url, "begin isolation level repeatable read", "select 1")
	ask[int](t, url, compressAll)
	runJobs(t, url, "compression")
	if after := ask[uint32](t, url, files); len(before) == 0 || !slices.Equal(before, after) {
		t.Errorf("the files of the batches are %v, and were %v", after, before)
	}
	if got, want := countIn(t, report), 2*batchRowsMin*1200; got != want {
		t.Errorf("an older snapshot has %d readings, want %d", got, want)
	}
	f.check(url)
}

func TestCompressionWaitsForReportsAndDumps(t *testing.T) {
	t.Parallel()
	for name, first := range map[string]string{
		"report": "table telemetry_complete",
		"dump":   "select set_config('application_name', 'pg_dump', false)",
	} {
		t.Run(name, func(t *testing.T) {
			url := ownedDatabase(t)
			pastHours(t, url)
			reader := session(t, url, "begin isolation level repeatable read", first)
			ask[int](t, url, compressAll)
			// A step that began before the reader.
			const step = "select sluice_run_step(name, chunk, period, 'compress')::text from sluice_chunks() where name = 'telemetry' limit 1"
			if done, n := one[string](t, url, step), countIn(t, reader); done != "false" || n != 12*1200 {
				t.Errorf("the step returned %s, and the snapshot has %d readings, want false and %d", done, n, 12*1200)
			}
			endSession(t, url, reader)
			ask[int](t, url, compressAll)
			if n := heapRows(t, url, "telemetry"); n > 0 {
				t.Errorf("%d rows are uncompressed after the reader has ended", n)
			}
		})
	}
}

func TestUnnoticedDumpCannotLockItsTables(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	_, start := pastHours(t, url)
	lock := one[string](t, url, "select 'lock ' || string_agg(tablename, ', ') || ' in access share mode' from pg_tables where schemaname = 'public'")
	maintain(t, url, start+2*hour)
	const codeUndefinedTable = "42P01"
	if _, err := session(t, url, "begin").Exec(t.Context(), lock); sqlState(err) != codeUndefinedTable {
		t.Errorf("locking the tables of an older snapshot: %v", err)
	}
}

func TestRowsBesideBatchesAreCompressedWithoutLossOrResidue(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	f, start := batchedHours(t, url)
	f.add(fleet(5, 0, 0, 3000, 1, start+7))
	var got []store.Point
	compress := fmt.Sprintf("select sluice_run_step(name, chunk, period, 'compress') from sluice_chunks() where period @> timestamptz '%s'", timeText(start))
	err := f.db.snapshot(t.Context(), func(ctx context.Context, c *conn, cluster string) (err error) {
		if _, err := f.db.readWatermarks(ctx, c, cluster, 5); err != nil {
			return err
		}
		ask[bool](t, url, compress)
		got, err = f.db.selectPoints(ctx, c, all("sensor-02000"))
		return err
	})
	if err != nil || len(got) != 4 {
		t.Errorf("a query beside the compression has %d readings, want 4: %v", len(got), err)
	}
	eventually(t, "the space of the rows is released", func() bool {
		ask[int](t, url, "vacuum telemetry")
		ask[int](t, url, compressAll)
		return one[int](t, url, "select max(pg_total_relation_size(c)) from show_chunks('telemetry') c") < 100_000
	})
}

func TestJobRestoresTheLockTimeoutOfItsOwner(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	openOne(t, adaptive(url))
	session(t, url, "alter role current_user in database "+one[string](t, url, "select current_database()::text")+" reset all")
	session(t, url, "call sluice_compress(1, null)")
	if got := one[string](t, url, "show lock_timeout"); got != jobLockTimeout {
		t.Errorf("got %s, want %s", got, jobLockTimeout)
	}
}
