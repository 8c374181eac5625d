package postgres

import (
	"context"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// fillHistory inserts readings of four sensors, in the order of time: a daily cycle and noise, with one decimal.
func fillHistory(tb testing.TB, url string, devices int, from, to time.Time, every time.Duration) {
	tb.Helper()
	ask[int](tb, url, `insert into telemetry select t, 'sensor-0000' || d, s, round((20 + 5 * sin(extract(epoch from t)::float8 / 13751 + d) + 0.3 * random())::numeric, 1), 0, t + interval '2 ms', 0
		from generate_series($2::timestamptz, $3, $4::interval) t, generate_series(0, $1 - 1) d, unnest('{battery,humidity,pressure,temperature}'::text[]) s`,
		devices, from, to.Add(-every), every)
}

func openOne(tb testing.TB, cfg Config) *DB {
	tb.Helper()
	cfg.Conns = 1
	db := open(tb, cfg)
	if err := db.awaitReady(context.Background()); err != nil {
		tb.Fatal(err)
	}
	return db
}

// countBuckets is the number of readings in all buckets of a device.
func countBuckets(t *testing.T, db *DB, device string, step int64) (n int) {
	t.Helper()
	eventually(t, "the database is ready", func() bool { return db.Health() == nil }) // a long job blocks the single session of wasm
	got, err := db.Aggregate(t.Context(), 5, store.Aggregate{Device: device, From: math.MinInt64, To: math.MaxInt64, StepMicros: step, Limit: 1_000_000}, nothing)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range got {
		n += int(b.Count)
	}
	return n
}

// bytesPerRow logs the size of each hypertable with its indexes, divided by the number of readings, and returns the sum.
func bytesPerRow(tb testing.TB, url, when string) (sum float64) {
	tb.Helper()
	readings := one[float64](tb, url, "select count(*)::float8 from telemetry")
	for _, table := range []string{"telemetry", "telemetry_1m", "telemetry_1h"} {
		size := one[float64](tb, url, "select hypertable_size($1::text::regclass)::float8", table) / readings
		tb.Logf("%s: %s takes %.1f B per reading", when, table, size)
		sum += size
	}
	for _, query := range ask[string](tb, url, `select format('select %L || count(*) || '' rows of '' || round(%s::numeric / count(*), 1) || '' B'' from (%s) r',
			concat(hypertable_name, ', compressed ', is_compressed, ': '), sum(total_bytes), string_agg(format('select from %I.%I', c.chunk_schema, c.chunk_name), ' union all '))
		from timescaledb_information.chunks c join chunks_detailed_size(format('%I.%I', hypertable_schema, hypertable_name)::regclass) s on s.chunk_name = c.chunk_name
		group by hypertable_name, is_compressed order by 1`) {
		tb.Log(one[string](tb, url, query))
	}
	return sum
}

// Six devices send a message a minute for the last 90 days; the settings are a node's defaults.
func TestHistoryTakesAtMost35BytesPerReading(t *testing.T) {
	url := native(t)
	cfg := config(url)
	cfg.CompressAfter = 7 * day
	db, now := openOne(t, cfg), time.Now().Truncate(time.Minute)
	fillHistory(t, url, 6, now.Add(-90*day), now, time.Minute)
	runJobs(t, url, "refresh", "retention", "compression")
	if size := bytesPerRow(t, url, "new database"); size > 35 {
		t.Errorf("%.1f B per reading", size)
	}
	if n := countBuckets(t, db, "sensor-00001", 30*minute); n != 90*1440*4 {
		t.Errorf("the minutes of a device count %d readings", n)
	}
}

// toVersion10 gives an empty database the aggregates of schema version 10.
func toVersion10(t *testing.T, url string) {
	t.Helper()
	if err := Migrate(t.Context(), quiet(), config(url)); err != nil {
		t.Fatal(err)
	}
	for _, v := range aggregateViews {
		session(t, url, "select remove_retention_policy('"+v.Name+"', if_exists => true)", "alter materialized view "+v.Name+" set (timescaledb.compress = false)",
			"select set_chunk_time_interval('"+v.Name+"', interval '70 days')")
	}
	session(t, url, "alter table sluice_schema_version drop column keep_minutes", "update sluice_schema_version set version = 10")
}

func TestMigrationCompressesAggregatesAndKeepsMinutes(t *testing.T) {
	t.Parallel()
	url := timescale(t)
	toVersion10(t, url)
	now := time.Now().Truncate(time.Hour)
	for _, age := range []time.Duration{80 * day, day} { // in two chunks
		fillHistory(t, url, 2, now.Add(-age), now.Add(-age+21*time.Hour), 10*time.Minute)
	}
	contents := func() (sums []string) {
		for _, v := range aggregateViews {
			sums = append(sums, one[string](t, url, "select count(*) || md5(string_agg(v::text, '' order by time, device_id, sensor)) from "+v.Name+" v"))
		}
		return sums
	}
	for _, v := range aggregateViews {
		ask[string](t, url, "call refresh_continuous_aggregate('"+v.Name+"', null, now() - interval '2 hours')")
	}
	before := contents()
	cfg := config(url)
	cfg.CompressAfter = 7 * day
	db := openOne(t, cfg)
	runJobs(t, url, "refresh", "retention", "compression")
	if after := contents(); !slices.Equal(before, after) {
		t.Errorf("aggregates %v, were %v", after, before)
	}
	const minuteChunks = `select is_compressed from timescaledb_information.chunks c join timescaledb_information.continuous_aggregates a
		on a.materialization_hypertable_name = c.hypertable_name where a.view_name = 'telemetry_1m'`
	if got := ask[bool](t, url, minuteChunks); len(got) < 2 || slices.Contains(got, false) {
		t.Errorf("chunks of minutes are compressed: %v, want all, with the one in use", got)
	}
	readings := countBuckets(t, db, "sensor-00001", minute)
	write(t, db, fleet(5, 0, 40, 2, 1, now.Add(-80*day).UnixMicro()+1)) // late, into compressed minutes
	runJobs(t, url, "refresh")
	if n := one[int](t, url, "select sum(count)::int from telemetry_1m where device_id = 'sensor-00001'"); n != readings+4 {
		t.Errorf("the minutes count %d readings, want %d", n, readings+4)
	}
	cfg.MinuteRetention = 14 * day
	if err := Migrate(t.Context(), quiet(), cfg); err != nil {
		t.Fatal(err)
	}
	if got := jobs(t, url); !slices.Contains(got, "policy_retention telemetry_1m 336:00:00") || strings.Contains(strings.Join(got, ""), "retention telemetry_1h") {
		t.Errorf("jobs with a retention of minutes: %q", got)
	}
}

func TestLongerRetentionBringsMinutesBack(t *testing.T) {
	t.Parallel()
	url := timescale(t)
	cfg := config(url)
	db, now := openOne(t, cfg), time.Now().Truncate(time.Hour)
	fillHistory(t, url, 2, now.Add(-10*day), now.Add(-5*day), day)
	ask[string](t, url, "call refresh_continuous_aggregate('telemetry_1m', null, now() - interval '2 hours')")
	runJobs(t, url, "retention")
	const want, inView = 5 * 4, "select sum(count)::int from telemetry_1m where device_id = 'sensor-00001'"
	if n, left := countBuckets(t, db, "sensor-00001", minute), one[int](t, url, inView); n != want || left >= want {
		t.Fatalf("buckets count %d readings and the view %d, want %d and fewer", n, left, want)
	}
	cfg.MinuteRetention = 60 * day
	if err := Migrate(t.Context(), quiet(), cfg); err != nil {
		t.Fatal(err)
	}
	runJobs(t, url, "refresh")
	if n, all := one[int](t, url, inView), one[int](t, url, "select count(*)::int from telemetry"); n != want || all != 2*want {
		t.Errorf("the view counts %d readings of %d, want %d of %d", n, all, want, 2*want)
	}
}

// Aggregates are all that is left of expired readings.
func TestAggregatesOfExpiredReadingsSurvive(t *testing.T) {
	t.Parallel()
	url := timescale(t)
	cfg := config(url)
	cfg.MinuteRetention = 100 * day // few chunks
	if err := Migrate(t.Context(), quiet(), cfg); err != nil {
		t.Fatal(err)
	}
	now := time.Now().Truncate(time.Hour)
	fillHistory(t, url, 2, now.Add(-14*day), now.Add(-2*day), 3*day)
	runJobs(t, url, "refresh")
	cfg.Retention = 3 * day
	db := openOne(t, cfg)
	runJobs(t, url, "retention")
	check := func(when string) {
		t.Helper()
		for _, step := range []int64{minute, 24 * hour} {
			if n := countBuckets(t, db, "sensor-00001", step); n != 4*4 {
				t.Errorf("%s: buckets of %d us count %d readings, want %d", when, step, n, 4*4)
			}
		}
	}
	check("after the retention")
	write(t, db, fleet(5, 0, 40, 1, 1, now.Add(-14*day+time.Second).UnixMicro()))
	if n := testutil.ToFloat64(db.m.expiredRows); n != 4 {
		t.Errorf("%v readings are reported as expired, want 4", n)
	}
	check("after a late reading of another device")
	if n := countBuckets(t, db, "sensor-00000", hour); n != 4*4 {
		t.Errorf("the device of the late reading has %d", n)
	}
	for i := range uint64(3) { // every dropped chunk exists again, whatever the day of the week
		write(t, db, fleet(5, 40+i, 41+i, 1, 1, now.Add(time.Duration(3*i)*day-11*day+time.Second).UnixMicro()))
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	cfg.Retention = 0
	if err := Migrate(t.Context(), quiet(), cfg); err != nil {
		t.Fatal(err)
	}
	runJobs(t, url, "refresh")
	db = openOne(t, cfg)
	check("without the retention")
}

func TestDeletionLeavesTheAggregatesOfOthersValid(t *testing.T) {
	t.Parallel()
	url := timescale(t)
	cfg := config(url)
	cfg.CompressAfter, cfg.MinuteRetention, cfg.Chunk = time.Hour, 100*day, 2*day
	db, now := openOne(t, cfg), time.Now().Truncate(time.Hour)
	deleted := now.Add(-2*day + 30*time.Minute) // and registered again in the same hour
	fillHistory(t, url, 2, now.Add(-5*day), now.Add(-day), 20*time.Minute)
	runJobs(t, url, "refresh", "compression")
	if err := db.Delete(t.Context(), 5, []telemetry.Deletion{{Device: gone, Index: 9, At: deleted.UnixMicro(), Received: deleted.UnixMicro()}}, 9); err != nil {
		t.Fatal(err)
	}
	if parseRelease(one[string](t, url, selectRelease)) >= releaseSkipInvalidation {
		const invalid = "select coalesce(sum(greatest_modified_value - lowest_modified_value), 0)::bigint from _timescaledb_catalog.continuous_aggs_hypertable_invalidation_log"
		if us := one[int64](t, url, invalid); us > hour {
			t.Errorf("%v of all devices are to be recomputed", time.Duration(us)*time.Microsecond)
		}
	}
	for range 2 {
		for device, want := range map[string]int{gone: (72 - 2) * 4, "sensor-00000": 4 * 72 * 4} {
			if m, h := countBuckets(t, db, device, minute), countBuckets(t, db, device, hour); m != want || h != want {
				t.Errorf("%s: minutes count %d readings and hours %d, want %d", device, m, h, want)
			}
		}
		runJobs(t, url, "refresh")
	}
}

func TestQueryBesideAConversionIsRight(t *testing.T) {
	url := native(t)
	db, b := openOne(t, config(url)), fleet(5, 0, 40, 3, 50, t0)
	write(t, db, b)
	write(t, db, fleet(5, 40, 90, 3, 50, t0+30*24*hour))
	q := store.Query{Device: gone, From: t0, To: t0 + hour, Limit: 1000}
	for _, c := range []struct {
		convert string
		calls   int
	}{
		{"compress_chunk(c) from show_chunks('telemetry', older_than => timestamptz '2026-02-10Z') c", 2},
		{"compress_chunk(c) from show_chunks('telemetry', newer_than => timestamptz '2026-02-10Z') c", 1}, // another chunk
		{"decompress_chunk(c) from show_chunks('telemetry') c", 2},
	} {
		var got []store.Point
		calls := 0
		err := db.snapshot(t.Context(), func(ctx context.Context, conn *conn, cluster string) (err error) {
			if _, err := db.readWatermarks(ctx, conn, cluster, 5); err != nil {
				return err
			}
			if calls++; calls == 1 {
				session(t, url, "select "+c.convert)
			}
			got, err = db.selectPoints(ctx, conn, q)
			return err
		})
		if err != nil || !samePoints(got, points(gone, b)) || calls != c.calls {
			t.Errorf("%s: %d readings in %d attempts, %v", c.convert, len(got), calls, err)
		}
	}
}

// Bursts lie years apart, before 1970 and in the future.
func TestPagesCrossGapsInBothDirections(t *testing.T) {
	t.Parallel()
	db := open(t, config(server(t).Database(t)))
	var batches []*telemetry.Batch
	for i, begin := range []int64{-5e6, t0 - 900*24*hour, t0, t0 + 10*minute, time.Now().UnixMicro() - 5e6, time.Now().UnixMicro() + 100*24*hour} {
		batches = append(batches, fleet(5, uint64(i), uint64(i+1), 2, 70, begin))
		write(t, db, batches[i])
	}
	for _, desc := range []bool{false, true} {
		for _, limit := range []int{33, 10_000} {
			q := all(gone)
			q.Desc, q.Limit = desc, limit
			var got []store.Point
			for page, _ := read(t, db, 5, q); len(page) > 0; page, _ = read(t, db, 5, q) {
				got, q.After = append(got, page...), &page[len(page)-1]
				if len(page) < limit {
					break
				}
			}
			if desc {
				slices.Reverse(got)
			}
			if want := points(gone, batches...); !samePoints(got, want) {
				t.Errorf("descending %t, pages of %d: %d readings, want %d", desc, limit, len(got), len(want))
			}
		}
	}
}

// So many other readings lie between the moments that all three passes are needed.
func TestRepeatsAreFoundAmongManyReadings(t *testing.T) {
	t.Parallel()
	url := server(t).Database(t)
	db, begin := openOne(t, config(url)), time.UnixMicro(t0)
	fillHistory(t, url, 1, begin, begin.Add(time.Hour), 100*time.Millisecond)
	moments := []moment{{"sensor-00000", t0 + 59*minute}, {"sensor-00000", t0 + 1}, {"sensor-00000", t0}, {"sensor-00000", t0 + 9*minute}, {"sensor-00000", t0}}
	want := []int{4, 0, 4, 4, 4}
	for i := range 3000 { // they lower the limit for each moment
		moments, want = append(moments, moment{"other-" + strconv.Itoa(i%10), t0 + int64(i)}), append(want, 0)
	}
	got := make([]int, len(moments))
	err := db.withConn(t.Context(), db.reads, func(ctx context.Context, c *conn, _ string) error {
		return db.eachStored(ctx, c, lookup{}, moments, func(i int, _ string, _ float64) { got[i]++ })
	})
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("readings at the moments: %v, %v; want %v", got[:6], err, want[:6])
	}
}

func TestADatabaseWithARetentionKeepsItsMinutesInTheUpgrade(t *testing.T) {
	t.Parallel()
	url := timescale(t)
	cfg := config(url)
	cfg.Retention = 90 * day
	if err := Migrate(t.Context(), quiet(), cfg); err != nil {
		t.Fatal(err)
	}
	ask[int](t, url, "do $$ begin perform remove_retention_policy('telemetry_1m'); update sluice_schema_version set version = 35; end $$")
	if err := Migrate(t.Context(), quiet(), cfg); err != nil {
		t.Fatal(err)
	}
	if n := one[int](t, url, "select count(*) from timescaledb_information.jobs where proc_name = 'policy_retention'"); n != 1 {
		t.Errorf("%d retention policies, want only that of the readings", n)
	}
}
