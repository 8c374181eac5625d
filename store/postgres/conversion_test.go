package postgres

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
)

// schemaOfVersion10 is the schema that version 1.0 creates.
const schemaOfVersion10 = 21

func createSchemaOfVersion10(tb testing.TB, url string) {
	tb.Helper()
	db, err := forOnce(tb.Context(), quiet(), config(url))
	if err != nil {
		tb.Fatal(err)
	}
	defer db.end()
	if err := db.migrateTo(tb.Context(), schemaOfVersion10); err != nil {
		tb.Fatal(err)
	}
}

// unsegmented fills three hours as version 1.0 does for a large fleet with few texts, and returns the digests of the tables.
func unsegmented(t *testing.T, url string) []string {
	t.Helper()
	createSchemaOfVersion10(t, url)
	const source = ` from generate_series(0, 17) i, generate_series(1, 40) d, repeat('x', (d + i) % 5 * 11 + 1) txt,
		lateral (select timestamptz '2026-01-05 00:00Z' + i * interval '10 minutes', d || repeat('-hall', d % 7)) r(t, id)`
	for _, sql := range []string{
		"do $$ begin perform sluice_set_layout(name, '1 hour', name <> 'telemetry_marked', false) from (table sluice_layout order by name) l; end $$",
		"insert into telemetry select t, id, 'rpm', d * i, 0, t, 0" + source,
		"insert into telemetry_marked select t, id, 'mode', null, txt, 'good', t, 32" + source,
		"insert into device_changes select id, 'signal', txt, t, i" + source,
		"select count(compress_chunk(c)) from sluice_layout, show_chunks(name::regclass) c",
	} {
		ask[int](t, url, sql)
	}
	return tableDigests(t, url)
}

func tableDigests(t *testing.T, url string) (digests []string) {
	t.Helper()
	for _, table := range tableNames {
		digests = append(digests, one[string](t, url, "select count(*) || ' ' || sum(hashtext(t::text)) from "+table+" t"))
	}
	return digests
}

const selectProtection = `select (select sum(unsafe_chunks) from sluice_layout) || ' unsafe, protected ' || exists (
	select from pg_db_role_setting s join pg_database d on d.oid = s.setdatabase
	where datname = current_database() and setrole = 0 and 'timescaledb.enable_bulk_decompression=off' = any(setconfig))`

func TestDatabaseOfVersion10IsProtectedAndConverted(t *testing.T) {
	t.Parallel()
	url := timescale(t)
	want := unsegmented(t, url)
	if err := Migrate(t.Context(), quiet(), adaptive(url)); err != nil {
		t.Fatal(err)
	}
	if got := one[string](t, url, selectProtection); got != "9 unsafe, protected true" {
		t.Fatalf("after the migration: %s", got)
	}
	if hasNative(t) { // the single session of WebAssembly never reads the database's settings again
		checkCopies(t, url)
	}
	// The job is interrupted between the two steps of a chunk.
	ask[string](t, url, "select sluice_convert_chunk(name, chunk, period, false)::text from (select * from sluice_chunks() limit 1) c")
	ask[int](t, url, "call sluice_compress(0, null)")
	if got := one[string](t, url, selectProtection); got != "0 unsafe, protected false" {
		t.Errorf("after the job: %s", got)
	}
	tables := one[int](t, url, "select 3 - sluice_text_is_safe()::int") // device_changes may need no conversion
	if got := one[int](t, url, "select sum(rows) from sluice_conversions where converted is not null"); got != tables*18*40 {
		t.Errorf("%d rows were verified, want all", got)
	}
	if got := tableDigests(t, url); !slices.Equal(got, want) {
		t.Errorf("digests: got %q, want %q", got, want)
	}
	for _, table := range tableNames {
		if n := heapRows(t, url, table); n > 0 {
			t.Errorf("%s has %d uncompressed rows", table, n)
		}
	}
	checkCopies(t, url)
}

// A node of version 1.0 reads the layout and then checks the jobs. The migration can commit between the two.
func TestVersion10ChecksTheJobsAfterTheMigration(t *testing.T) {
	t.Parallel()
	url := timescale(t)
	unsegmented(t, url)
	if err := Migrate(t.Context(), quiet(), adaptive(url)); err != nil {
		t.Fatal(err)
	}
	const selectBehind = `select coalesce(aggregated_before < now() - $1::interval - interval '1 hour' or sluice_oldest_mark() < now() - $1::interval, false)
		or exists (select from sluice_unsorted(now() - $1::interval) p where lower(p) >= created) from sluice_layout where name = 'telemetry'`
	if got := ask[bool](t, url, selectBehind, 3*time.Hour); !slices.Equal(got, []bool{false}) {
		t.Errorf("the jobs are behind: got %v, want [false]", got)
	}
}

func TestConversionThatChangesRowsIsRolledBack(t *testing.T) {
	t.Parallel()
	url := native(t)
	want := unsegmented(t, url)
	if err := Migrate(t.Context(), quiet(), adaptive(url)); err != nil {
		t.Fatal(err)
	}
	ask[int](t, url, `create or replace function sluice_compress_chunk(target text, chunk regclass, period tstzrange) returns void
		language plpgsql as $$ begin
			if target <> 'device_changes' then execute format('update %s set device_id = upper(device_id)', chunk); end if;
		end $$`)
	const codeDataCorrupted = "XX001"
	if _, err := session(t, url).Exec(t.Context(), "call sluice_compress(0, null)"); sqlState(err) != codeDataCorrupted {
		t.Errorf("the job returned %v", err)
	}
	if got := tableDigests(t, url); !slices.Equal(got, want) {
		t.Errorf("digests: got %q, want %q", got, want)
	}
}

func TestMissingProtectionIsAnAlarm(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t) // the role owns the tables, but not the database
	unsegmented(t, url)
	db := open(t, adaptive(url))
	unprotected := func() (found bool) {
		setRate(t, db, 0)
		err := db.withConn(t.Context(), db.reads, func(ctx context.Context, c *conn, _ string) error {
			alarms, err := db.findAlarms(ctx, c, &monitor{}, time.Now())
			found = slices.ContainsFunc(alarms, func(a alarm.Alarm) bool { return a.Code == alarm.DatabaseUnprotected })
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return found
	}
	if !unprotected() {
		t.Error("no alarm before the conversion")
	}
	ask[int](t, url, "call sluice_compress(0, null)")
	if unprotected() {
		t.Error("an alarm after the conversion")
	}
}
