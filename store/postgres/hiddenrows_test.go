package postgres

import (
	"fmt"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/store"
)

// awaitWaiters returns when some sessions of the database wait for a lock.
func awaitWaiters(t *testing.T, url string, n int) {
	t.Helper()
	eventually(t, "the writers wait for a lock", func() bool {
		return one[int](t, url, "select count(*) from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'") >= n
	})
}

func TestWindowsThatMeetAtANewChunkHideNoRows(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	slow := &flushes{t: t, db: open(t, windowed(url))}
	fast := &flushes{t: t, db: open(t, windowed(url))}
	start := store.HourOf(time.Now().UnixMicro())
	eventually(t, "both nodes write batches", func() bool {
		return slow.db.layouts()[tableReadings].Columnar && fast.db.layouts()[tableReadings].Columnar
	})
	lock := session(t, url, "begin", "lock table telemetry_marked in share mode")

	done := make(chan error, 2)
	rows := slow.newWindow(busy(start))
	go func() { done <- slow.db.WriteWindow(t.Context(), rows) }()
	awaitWaiters(t, url, 1)
	list := messages(batchRowsMin, start+minute)
	batches := fast.newWindow(list...)
	batches.Head.Shard = 6
	go func() { done <- fast.db.WriteWindow(t.Context(), batches) }()
	awaitWaiters(t, url, 2)
	if _, err := lock.Exec(t.Context(), "commit"); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	for table, each := range map[string]int{"telemetry": 1200, "telemetry_marked": 300, "device_changes": 300} {
		if got, want := one[int](t, url, "select count(*) from "+table), each*(1+batchRowsMin); got != want {
			t.Errorf("%s shows %d of %d rows", table, got, want)
		}
	}
}

func TestHiddenRowsAndTheirBucketsAreRepaired(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	db := open(t, windowed(url))
	eventually(t, "the table takes batches", func() bool { return db.layouts()[tableReadings].Columnar })
	start := store.HourOf(time.Now().UnixMicro()) - 5*hour
	insert := func(device string) string {
		return fmt.Sprintf("insert into telemetry (time, device_id, sensor, value, score, received, quality) "+
			"select timestamptz '%s' + n * interval '1s', '%s', 'level', n, 0, now(), 0 from generate_series(1, 20) n", timeText(start), device)
	}
	creator := session(t, url, "begin", insert("tank"))
	waiter := session(t, url, "set timescaledb.enable_direct_compress_insert = on")
	done := make(chan error)
	go func() {
		_, err := waiter.Exec(t.Context(), insert("pump"))
		done <- err
	}()
	awaitWaiters(t, url, 1)
	if _, err := creator.Exec(t.Context(), "commit"); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	runJobs(t, url, "refresh")
	t.Logf("%d of 40 rows are visible before the repair", one[int](t, url, "select count(*) from telemetry"))

	if err := db.revealRows(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := one[int](t, url, "select count(*) from telemetry"); got != 40 {
		t.Errorf("%d of 40 rows are visible", got)
	}
	maintain(t, url, start)
	checkAggregates(t, url)
}

func TestBucketsThatLackRevealedRowsAreRepaired(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	db := open(t, windowed(url))
	eventually(t, "the table takes batches", func() bool { return db.layouts()[tableReadings].Columnar })
	start := store.HourOf(time.Now().UnixMicro()) - 5*hour
	insert := fmt.Sprintf("insert into telemetry (time, device_id, sensor, value, score, received, quality) "+
		"select timestamptz '%s' + random() * interval '1h', 'tank', 'level', 1, 0, now(), 0 from generate_series(1, 20)", timeText(start))
	session(t, url, insert)
	runJobs(t, url, "refresh")
	session(t, url, "set timescaledb.skip_cagg_invalidation = on", insert, fmt.Sprintf("insert into sluice_suspect_hours values ('%s')", timeText(start)))

	if err := db.recountHours(t.Context()); err != nil {
		t.Fatal(err)
	}
	if left := one[int](t, url, "select count(*) from sluice_suspect_hours"); left != 0 {
		t.Errorf("%d hours remain to be compared", left)
	}
	maintain(t, url, start)
	checkAggregates(t, url)
}
