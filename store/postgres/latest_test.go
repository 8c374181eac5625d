package postgres

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	selectLatest   = "select concat_ws(' ', device_id, sensor, time, value, text, status) from telemetry_latest order by device_id, sensor"
	selectExpected = `select distinct on (device_id, sensor) concat_ws(' ', device_id, sensor, time, value, text, status) from (
			select device_id, sensor, time, value, null as text, 'good' as status, quality from telemetry
			union all select device_id, sensor, time, value, text, status, quality from telemetry_marked
		) t where quality & 2 = 0 order by device_id, sensor, time desc`
)

func checkLatest(t *testing.T, url, when string) {
	t.Helper()
	if got, want := ask[string](t, url, selectLatest), ask[string](t, url, selectExpected); !slices.Equal(got, want) || len(want) == 0 {
		t.Fatalf("%s: got\n%s\nwant\n%s", when, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func finishScan(t testing.TB, db *DB) {
	t.Helper()
	for more := true; more; {
		var err error
		if more, err = db.scanStep(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// rowsRead counts the rows that a query reads from the tables, including compressed batches and rows that it discards.
func rowsRead(t *testing.T, url, sql string) int {
	t.Helper()
	type node struct {
		Relation string  `json:"Relation Name"`
		Rows     float64 `json:"Actual Rows"`
		Removed  float64 `json:"Rows Removed by Filter"`
		Loops    float64 `json:"Actual Loops"`
		Plans    []node
	}
	var plans []struct{ Plan node }
	if err := json.Unmarshal([]byte(one[string](t, url, "explain (analyze, format json) "+sql)), &plans); err != nil {
		t.Fatal(err)
	}
	var count func(n node) float64
	count = func(n node) (rows float64) {
		if n.Relation != "" {
			rows = (n.Rows + n.Removed) * n.Loops
		}
		for _, child := range n.Plans {
			rows += count(child)
		}
		return rows
	}
	return int(count(plans[0].Plan))
}

func TestLatestFollowsEveryChange(t *testing.T) {
	t.Parallel()
	s := server(t)
	url := s.Database(t)
	f := &flushes{t: t, db: withoutKeeper(t, windowed(url))}
	s.Exec(t, url, "insert into telemetry values ('2020-01-01Z', 'earlier', 'rpm', 1, 0, now(), 0), ('2019-01-01Z', 'earlier', 'rpm', 2, 0, now(), 0)",
		"insert into telemetry_marked values ('2021-01-01Z', 'earlier', 'mode', null, 'idle', 'good', now(), 32)",
		"alter table telemetry add constraint plausible check (value < 1000)")
	f.add(fleet(5, 0, 0, 8, 3, t0))
	checkLatest(t, url, "before the scan")
	finishScan(t, f.db)
	const days = 24 * hour
	single := func(device string, key telemetry.Key, at int64, value float64) *telemetry.Batch {
		b := &telemetry.Batch{Shard: 5, Term: 3, Devices: []string{device}}
		addReading(b, 0, key, at, value)
		return b
	}
	battery := telemetry.Key{Sensor: "battery"}
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []struct {
		name string
		do   func()
	}{
		{"the scan", func() {}},
		{"within the lease", func() { f.add(fleet(5, 0, 0, 8, 1, t0+hour)) }},
		{"after the lease", func() { f.add(fleet(5, 0, 0, 4, 1, t0+9*days)) }},
		{"after an exact bound", func() { f.add(fleet(5, 0, 0, 3, 1, t0+9*days+1)) }},
		{"late readings", func() { f.addLate(t0 + 3*days) }},
		{"a window", func() { f.addWindow(fleet(5, 0, 0, 2, 8, t0+12*days)) }},
		{"a text", func() { f.add(single("sensor-00001", stateKey("battery", "charging"), t0+13*days, 1)) }},
		{"a number after a text", func() { f.add(single("sensor-00001", battery, t0+14*days, 7)) }},
		{"the future", func() {
			b := single("sensor-00001", battery, t0+20*days, 8)
			b.Rows[0].Quality = telemetry.QualityFuture
			f.add(b)
		}},
		{"a dead letter", func() { f.add(single("sensor-00002", battery, t0+30*days, 5000)) }},
		{"the replay of a new series", func() {
			f.add(single("refused", battery, t0, 5000))
			s.Exec(t, url, "alter table telemetry drop constraint plausible", "delete from sluice_series where device_id = 'refused'")
			must(f.db.ReplayDeadLetter(t.Context(), one[int64](t, url, "select max(id) from dead_letters")))
		}},
		{"a deleted range", func() {
			must(f.db.DeleteRanges(t.Context(), 5, []telemetry.RangeDeletion{
				{Device: "sensor-00000", Sensor: "battery", Index: 1, From: t0 + 5*days, To: t0 + 99*days, Received: t0 + 99*days},
			}))
		}},
		{"a deleted device that returns", func() {
			must(f.db.Delete(t.Context(), 5, []telemetry.Deletion{{Device: "sensor-00001", Index: 2, Received: t0 + 99*days}}, 2))
			if n := one[int](t, url, "select count(*) from sluice_series where device_id = 'sensor-00001'"); n != 0 {
				t.Errorf("%d series of the deleted device are listed", n)
			}
			f.add(single("sensor-00001", battery, t0+days, 9))
		}},
		{"a refill", func() {
			s.Exec(t, url, "delete from telemetry where device_id = 'sensor-00003'", "delete from sluice_series where device_id = 'sensor-00003'")
			f.resend(fleet(5, 0, 0, 8, 3, t0))
		}},
	} {
		step.do()
		checkLatest(t, url, step.name)
	}
}

func TestScanRepairsTheListAfterWritesOfEarlierReleases(t *testing.T) {
	t.Parallel()
	url := plainServer(t).Database(t)
	db := withoutKeeper(t, config(url))
	write(t, db, fleet(5, 0, 1, 2, 2, t0))
	write(t, db, fleet(5, 1, 2, 2, 2, t0+48*hour))
	ask[int](t, url, "insert into telemetry values ('2026-06-01Z', 'sensor-00000', 'battery', 1, 0, now(), 0)")
	ask[int](t, url, "delete from telemetry where device_id = 'sensor-00001' and time > '2026-01-25'")
	checkLatest(t, url, "before the scan")
	eventually(t, "the scan is complete", func() bool {
		db.completeSeries(time.Now())
		return one[int](t, url, "select count(*) from sluice_series_scan where before = '-infinity'") == 1
	})
	checkLatest(t, url, "after the scan")
}

func TestLatestReadsAFewRowsPerSeries(t *testing.T) {
	t.Parallel()
	url := server(t).Database(t)
	f := &flushes{t: t, db: withoutKeeper(t, windowed(url))}
	finishScan(t, f.db)
	if f.db.hasAggregates() { // a job would compress the old chunks at any moment
		ask[string](t, url, "select alter_job(job_id, scheduled => false)::text from timescaledb_information.jobs where job_id >= 1000")
	}
	start := store.HourOf(time.Now().Add(-30 * day).UnixMicro())
	for week := range int64(4) {
		b := fleet(5, 0, 0, 10, 200, start+week*7*24*hour)
		if week == 0 {
			addReading(b, 0, telemetry.Key{Sensor: "rare"}, start, 1)
		}
		f.addWindow(b)
	}
	for _, compress := range []bool{false, f.db.hasAggregates()} {
		if compress {
			ask[string](t, url, "select compress_chunk(c)::text from show_chunks('telemetry') c")
		}
		ask[int](t, url, "analyze")
		checkLatest(t, url, fmt.Sprint("compressed: ", compress))
		limit := 41 * 10
		if compress {
			limit += 41 * 2 * 200 // TimescaleDB may unpack the latest batch, and the next one to look for an equal time
		}
		if n := rowsRead(t, url, "select value from telemetry_latest"); n > limit {
			t.Errorf("compressed %t: 41 series read %d of 32,001 rows, want at most %d", compress, n, limit)
		}
	}
}

// The bounds of a series date from its first flush, so a plan that sorts the readings between them reads all later flushes.
func TestLatestReadsAFewRowsPerSeriesWithinALease(t *testing.T) {
	t.Parallel()
	for _, age := range []time.Duration{3 * time.Hour, 30 * day} {
		t.Run(age.String(), func(t *testing.T) {
			t.Parallel()
			url := server(t).Database(t)
			f := &flushes{t: t, db: withoutKeeper(t, config(url))}
			finishScan(t, f.db)
			start := store.HourOf(time.Now().Add(-age).UnixMicro())
			const devices, messages, flushCount = 50, 20, 25
			for i := range int64(flushCount) {
				f.add(fleet(5, 0, 0, devices, messages, start+i*messages*time.Second.Microseconds()))
			}
			ask[int](t, url, "analyze")
			checkLatest(t, url, "after the flushes")
			const limit = 200 * 11
			if n := rowsRead(t, url, "select value from telemetry_latest"); n > limit {
				t.Errorf("200 series read %d of 100,000 rows, want at most %d", n, limit)
			}
		})
	}
}

func TestMostReadingsDoNotWriteTheirSeries(t *testing.T) {
	var l leases
	written, readings := 0, 0
	for at := t0; at < t0+240*hour; at += hour {
		b, changes := fleet(5, 0, 0, 500, 1, at), seriesChanges{}
		changes.addBatch(b, l.of(5, time.Now()), true)
		changes.remember()
		written += len(changes)
		readings += len(b.Rows)
	}
	if written*100 > readings*2 {
		t.Errorf("%d readings wrote %d series, want at most 2%%", readings, written)
	}
}

func TestLatestLeavesAUsersViewOfThatName(t *testing.T) {
	t.Parallel()
	url := plainServer(t).Database(t)
	migrateAs(t, url, plainTables, 0, 31)
	ask[int](t, url, "create view telemetry_latest as select 42 as mine")
	write(t, open(t, config(url)), fleet(5, 0, 1, 1, 1, t0))
	if mine, ours := one[int](t, url, "select mine from telemetry_latest"), one[int](t, url, "select count(*) from sluice_latest"); mine != 42 || ours != 4 {
		t.Errorf("the user's view has %d and sluice_latest %d rows, want 42 and 4", mine, ours)
	}
}
