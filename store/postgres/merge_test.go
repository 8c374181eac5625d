package postgres

import (
	"slices"
	"testing"
	"time"
)

const (
	selectChunkCount = "select count(*) from show_chunks('telemetry')"
	selectCopies     = `select count(*) from pg_class where relkind = 'r' and relname ~ '^(pg_temp_|sluice_long_changes)'`
)

// compressedHours writes the first hours of a past day into compressed chunks of an hour.
func compressedHours(t *testing.T, url string, hours int64) (f *flushes, start int64) {
	t.Helper()
	f = &flushes{t: t, db: open(t, adaptive(url))}
	setRate(t, f.db, 100_000)
	start = time.Now().Add(-3 * day).Truncate(day).UnixMicro()
	for h := range hours {
		at := start + h*hour
		ask[bool](t, url, "select sluice_create_chunk('telemetry', $1, $2)", at, at+hour)
		f.add(fleet(5, 0, 0, 300, 2, at))
	}
	maintain(t, url, start+(hours+1)*hour)
	return f, start
}

func TestMergeResumesAfterALockTimeout(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	f, _ := compressedHours(t, url, 3)
	report := session(t, url, "begin", "select max(value) from telemetry")
	chunks := one[string](t, url, "select array(select show_chunks('telemetry'))::text")
	_, err := session(t, url, "set lock_timeout = 100").Exec(t.Context(), "call merge_chunks_concurrently('"+chunks+"')")
	if sqlState(err) != codeLockTimeout || one[int](t, url, selectCopies) == 0 {
		t.Fatalf("the merge was not interrupted after its copy: %v", err)
	}
	ask[int](t, url, compressAll)
	if n := one[int](t, url, selectCopies); n > 0 {
		t.Errorf("%d copies are left while the report runs", n)
	}
	endSession(t, url, report)
	ask[int](t, url, compressAll)
	if n := one[int](t, url, selectChunkCount); n != 1 {
		t.Errorf("the day has %d chunks, want 1", n)
	}
	f.check(url)
}

func TestMergeKeepsOverlappingBatchesInOrder(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	_, start := compressedHours(t, url, 4)
	insert := `insert into telemetry select t, 'overlapping', 's', 1, 0, t, 0
		from generate_series(1, 20) i, lateral (select timestamptz '` + timeText(start+2*hour) + `' + i * interval '1 minute') r(t)`
	session(t, url, "select sluice_set_batches('telemetry', true)", "set timescaledb.enable_direct_compress_insert = on", insert, insert)
	report := session(t, url, "begin isolation level repeatable read", "select 1")
	ask[int](t, url, compressAll)
	times := ask[time.Time](t, url, "select time from telemetry where device_id = 'overlapping' and sensor = 's' order by time")
	if n := one[int](t, url, selectChunkCount); n != 2 || len(times) != 40 || !slices.IsSortedFunc(times, time.Time.Compare) {
		t.Errorf("%d chunks, want 2, with the times %v", n, times)
	}
	if got, want := countIn(t, report), 4*2400+40; got != want {
		t.Errorf("an older snapshot has %d readings, want %d", got, want)
	}
}
