package postgres

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestPublicationOfAllTablesStopsNothing(t *testing.T) {
	for name, database := range map[string]func(testing.TB) string{
		"plain":     func(tb testing.TB) string { return plainServer(tb).Database(tb) },
		"timescale": native,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := database(t)
			createSchemaOfVersion10(t, url)
			ask[int](t, url, "create publication capture for all tables")
			f := &flushes{t: t, db: open(t, adaptive(url))}
			now := time.Now().UnixMicro()
			for _, age := range []int64{500 * hour, 5 * hour, 500*hour - 1, 5*hour - 1} {
				f.add(busy(now - age))
				if f.db.Hypertable() {
					maintain(t, url, now)
					runJobs(t, url, "compression", "retention")
				}
			}
			part := telemetry.RangeDeletion{Device: "sensor-00250", Sensor: "humidity", To: now, Received: now}
			device := telemetry.Deletion{Device: "sensor-00007", Index: 50, At: now, Received: now, Measured: now}
			err := errors.Join(
				f.db.DeleteRanges(t.Context(), 5, []telemetry.RangeDeletion{part}),
				f.db.Delete(t.Context(), 5, []telemetry.Deletion{device}, 50))
			if err != nil {
				t.Fatal(err)
			}
			if got, want := one[int](t, url, "select sum(count) from telemetry_1h"), 4*(1200-4-1); got != want {
				t.Errorf("the hours count %d readings, want %d", got, want)
			}
			const lacking = `select relname::text from pg_class c where relnamespace = 'public'::regnamespace and relkind = 'r'
				and relreplident = 'd' and not exists (select from pg_index where indrelid = c.oid and indisprimary)`
			if tables := ask[string](t, url, lacking); len(tables) > 0 {
				t.Errorf("tables without a replica identity: %q", tables)
			}
		})
	}
}

func TestImportedHistoryReachesTheHoursWithATier(t *testing.T) {
	t.Parallel()
	url := timescale(t)
	cfg := adaptive(url)
	cfg.Conns = 1
	cfg.LocalRetention = day
	f := &flushes{t: t, db: open(t, cfg)}
	const cutoff = hour0 + 1000*hour
	check := func(when string) {
		t.Helper()
		var count int
		var sum float64
		for _, b := range f.batches {
			count += len(b.Rows)
			for _, r := range b.Rows {
				sum += r.Value
			}
		}
		const sql = `select format('%s %s %s', sum(count) - $1, round((sum(avg * count) - $2)::numeric, 3),
			count(*) - count(distinct (time, device_id, sensor))) from telemetry_1h`
		if got := one[string](t, url, sql, count, sum); got != "0 0.000 0" {
			t.Fatalf("%s: surplus readings, sum and buckets: %q", when, got)
		}
	}
	f.add(fleet(5, 0, 0, 3, 50, hour0))
	f.add(fleet(5, 0, 0, 3, 50, hour0+2*hour))
	if periods, _ := exportAll(t, f.db, cutoff); len(periods) > 0 {
		t.Error("a chunk may move before its readings are aggregated")
	}
	ask[int](t, url, "call sluice_aggregate(0, null)")
	runJobs(t, url, "compression")
	periods, _ := exportAll(t, f.db, cutoff)
	if err := f.db.ChangeTier(t.Context(), &tier.Change{Progress: tier.Progress{Horizon: periods[0].To}}); err != nil {
		t.Fatal(err)
	}
	if err := f.db.DropPeriod(t.Context(), periods[0], 1); err != nil {
		t.Fatal(err)
	}
	check("after the move")
	f.add(fleet(5, 0, 0, 5, 7, hour0+minute))
	f.add(fleet(5, 0, 0, 5, 7, hour0-9000*hour))
	f.resend(f.batches[2])
	maintain(t, url, cutoff)
	check("after an import into tiered and earlier hours")
}

func TestImportedHistoryIsCompressedAfterItsAggregation(t *testing.T) {
	t.Parallel()
	url := native(t)
	cfg := adaptive(url)
	cfg.LocalRetention = day
	f := &flushes{t: t, db: open(t, cfg)}
	setRate(t, f.db, 50_000)
	f.add(fleet(5, 0, 0, 3, 50, hour0))
	const due = "select count(*) from sluice_due_chunks(now()) where name = 'telemetry'"
	if n := one[int](t, url, due); n != 0 {
		t.Errorf("%d chunks are due during the import", n)
	}
	ask[int](t, url, "call sluice_aggregate(0, null)")
	if one[int](t, url, due) == 0 {
		t.Error("no chunk is due after the aggregation")
	}
}

func TestShortChunksMoveToTheTierByDay(t *testing.T) {
	t.Parallel()
	url := native(t)
	f := &flushes{t: t, db: open(t, adaptive(url))}
	setRate(t, f.db, 0)
	start := store.HourOf(hour0) / tier.Day * tier.Day
	for h := range int64(10) {
		at := start + 5*h*hour
		ask[bool](t, url, "select sluice_create_chunk('telemetry', $1, $2)", at, at+hour)
		f.add(fleet(5, 0, 0, 3, 1, at))
	}
	periods, _ := exportAll(t, f.db, hour0+1000*hour)
	for _, p := range periods {
		if err := f.db.DropPeriod(t.Context(), p, 0); err != nil {
			t.Fatal(err)
		}
	}
	if left := one[int](t, url, "select count(*) from telemetry"); len(periods) != 2 || left > 0 {
		t.Errorf("two days are %d periods, and %d rows are left", len(periods), left)
	}
}

func TestOwnSchemaGetsAllJobs(t *testing.T) {
	t.Parallel()
	url := native(t)
	session(t, url, "create table devices (id int)", "create schema iot",
		"alter database "+one[string](t, url, "select current_database()::text")+" set search_path = iot")
	f, _ := batchedHours(t, url)
	if alarms := alarmsAt(t, f.db, &monitor{}, time.Now()); strings.Contains(alarms, "missing") {
		t.Fatal(alarms)
	}
	for _, id := range ask[string](t, url, "select job_id::text from timescaledb_information.jobs where job_id >= 1000") {
		session(t, url, "set search_path = pg_catalog", "call public.run_job("+id+")")
	}
	f.check(url)
}
