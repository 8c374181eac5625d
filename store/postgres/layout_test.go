package postgres

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestChunksFollowTheRate(t *testing.T) {
	const week = 7 * day
	for name, c := range map[string]struct {
		table tableLayout
		want  time.Duration
	}{
		"small fleet":                   {tableLayout{Rate: 100, merges: true}, week},
		"medium fleet":                  {tableLayout{Rate: 1000, merges: true}, day},
		"large fleet":                   {tableLayout{Rate: 40_000, merges: true}, time.Hour},
		"batches":                       {tableLayout{Name: "telemetry", merges: true, batches: true, windowed: true}, day},
		"batches and many rows":         {tableLayout{Name: "telemetry", Rate: 40_000, merges: true, batches: true, windowed: true}, time.Hour},
		"attributes at an unknown rate": {tableLayout{Name: "device_changes", merges: true, batches: true, windowed: true}, time.Hour},
		"older TimescaleDB":             {tableLayout{Rate: 400_000}, day},
		"no locks are left":             {tableLayout{Rate: 40_000, merges: true, crowded: true}, week},
	} {
		c.table.ChunkMax = week
		if got := c.table.plannedChunk(); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestOverloadIsToldFromCatchingUp(t *testing.T) {
	for name, c := range map[string]struct {
		first, growth time.Duration
		want          bool
	}{
		"healthy":         {time.Second, time.Millisecond, false},
		"after an outage": {time.Hour, -time.Second, false},
		"overloaded":      {time.Second, time.Second / 3, true},
	} {
		var m lagMeter
		now, lag := time.UnixMicro(t0), c.first
		for range 400 {
			now, lag = now.Add(time.Second), lag+c.growth
			m.observe(&telemetry.Batch{Rows: []telemetry.Row{{Received: now.Add(-lag).UnixMicro()}}}, now)
		}
		if got := m.growing(now); got != c.want || m.growing(now.Add(2*lagPeriod)) {
			t.Errorf("%s: got %v, want %v until the writes end", name, got, c.want)
		}
	}
}

func adaptive(url string) Config {
	cfg := config(url)
	cfg.CompressAfter = 7 * day
	return cfg
}

// setRate makes the layouts follow a rate of rows per second.
func setRate(t testing.TB, db *DB, rate int) {
	t.Helper()
	err := db.withConn(t.Context(), db.writes, func(ctx context.Context, c *conn, _ string) error {
		if _, err := c.Exec(ctx, "update sluice_layout set rate = $1, rows = 0", rate); err != nil {
			return err
		}
		db.adapter.mu.Lock()
		db.adapter.applied = time.Time{}
		db.adapter.mu.Unlock()
		return db.adapt(ctx, c)
	})
	if err != nil {
		t.Fatal(err)
	}
}

func maintain(t testing.TB, url string, until int64) {
	t.Helper()
	runJobs(t, url, "refresh")
	for _, job := range ownJobs {
		ask[int](t, url, fmt.Sprintf(`call %s(0, '{"until": "%s"}')`, job.proc, timeText(until)))
	}
}

func TestShortChunksAreCompressedEarlyAndHistoryStaysWide(t *testing.T) {
	t.Parallel()
	url := native(t)
	cfg := adaptive(url)
	cfg.Conns, cfg.Columnar = 1, ColumnarNever
	db, now := open(t, cfg), store.HourOf(time.Now().UnixMicro())
	setRate(t, db, 0)
	err := db.change(t.Context(), func(ctx context.Context, c *conn, _ string) error { // as for a clock that was days ahead
		_, err := c.Exec(ctx, "select sluice_create_chunk('telemetry', $1, $2)", now+2*hour, now+100*hour)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	ahead := fleet(6, 0, 1, 1, 1, now+3*hour)
	write(t, db, ahead)
	for range 2 {
		setRate(t, db, 100_000)
	}
	recent, history := mixed(0, 1, now-5*hour), fleet(5, 1, 2, 1, 500, now-90*24*hour)
	for i := range history.Rows {
		history.Rows[i].Time += int64(i%500) * hour
	}
	write(t, db, recent)
	write(t, db, history)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	ask[int](t, url, "call sluice_compress(0, null)")
	const chunks = "select hypertable_name || ' ' || (range_end - range_start) || ' ' || is_compressed from timescaledb_information.chunks group by 1 order by 1"
	want := []string{"telemetry 01:00:00 false", "telemetry 01:00:00 true", "telemetry 7 days true", "telemetry_marked 01:00:00 true"}
	if got := ask[string](t, url, chunks); !slices.Equal(got, want) {
		t.Errorf("chunks: got %q, want %q", got, want)
	}
	checkPages(t, open(t, cfg), withMarked("sensor-00000"), recent, history, ahead)
}

// ownedDatabase returns a native database, as an owner who is no superuser.
func ownedDatabase(t *testing.T) string {
	t.Helper()
	url := native(t)
	ownerRoles.Do(func() {
		createRole(t, url, "columnar_owner")
		createRole(t, url, "columnar_writer")
	})
	ask[int](t, url, "grant create on schema public to columnar_owner")
	return asRole(t, url, "columnar_owner")
}

// asAdmin returns the superuser's URL of an ownedDatabase.
func asAdmin(t *testing.T, url string) string {
	t.Helper()
	return server(t).URL(one[string](t, url, "select current_database()::text"))
}

var ownerRoles sync.Once

// heapRows counts the rows of a table that are not compressed.
func heapRows(t *testing.T, url, table string) (n int) {
	t.Helper()
	for _, chunk := range ask[string](t, url, "select show_chunks($1::text::regclass)::text", table) {
		n += one[int](t, url, "select count(*) from only "+chunk)
	}
	return n
}

// flushes writes batches to shard 5, and remembers them.
type flushes struct {
	t       *testing.T
	db      *DB
	at      uint64
	batches []*telemetry.Batch
}

func (f *flushes) add(b *telemetry.Batch) {
	f.t.Helper()
	b.From, b.To = f.at, f.at+1
	write(f.t, f.db, b)
	f.at++
	f.batches = append(f.batches, b)
}

// resend writes a batch whose rows must all be recognized.
func (f *flushes) resend(b *telemetry.Batch) {
	f.t.Helper()
	again := *b
	again.Refill = true
	f.add(&again)
	again.Rows, again.Changes = nil, nil
}

// busy has a message of 300 devices, each with a text and a changed attribute.
func busy(at int64) *telemetry.Batch {
	b := fleet(5, 0, 0, 300, 1, at)
	for d, id := range b.Devices {
		addReading(b, uint32(d), stateKey("mode", strings.Repeat("x", 1+int(at/minute)%7*9)), at, 1)
		b.Changes = append(b.Changes, telemetry.Change{Device: id, Attribute: "signal", Value: strings.Repeat("6", 1+int(at/minute)%7*9), Time: at, Position: uint64(d)})
	}
	return b
}

// check compares the API's answers and the row counts with the batches.
func (f *flushes) check(url string) {
	f.t.Helper()
	for _, device := range []string{"sensor-00000", "sensor-00007", "sensor-00250"} {
		q := withMarked(device)
		q.Limit = 40
		checkPages(f.t, f.db, q, f.batches...)
		for _, step := range []int64{minute, hour} {
			aggregate(f.t, f.db, store.Aggregate{Device: device, Sensor: "humidity", To: timeMax, StepMicros: step, Limit: 1000}, f.batches...)
		}
	}
	want := 0
	for _, b := range f.batches {
		want += weight(b)
	}
	if got := one[int](f.t, url, "select (select count(*) from telemetry) + (select count(*) from telemetry_marked) + (select count(*) from device_changes)"); got != want {
		f.t.Fatalf("the tables have %d rows, want %d", got, want)
	}
}

func checkAggregates(t *testing.T, url string) {
	t.Helper()
	for _, v := range aggregateViews {
		const columns = "device_id, time, sensor, count, min, max, last_time"
		sql := fmt.Sprintf(`with a as (select %[1]s from %[2]s), b as (select %[1]s from (%[3]s) r(%[4]s))
			select count(*) from ((table a except all table b) union all (table b except all table a)) d`,
			columns, v.Name, bucketsOfReadings(v.Step.Microseconds(), "true"), bucketColumns)
		if n := one[int](t, url, sql); n > 0 {
			t.Fatalf("%d buckets of %s differ from the readings", n, v.Name)
		}
	}
}

// pastHours writes three hourly chunks that ended two hours ago.
func pastHours(t *testing.T, url string) (f *flushes, start int64) {
	t.Helper()
	f, start = &flushes{t: t, db: open(t, adaptive(url))}, store.HourOf(time.Now().UnixMicro())-5*hour
	setRate(t, f.db, 100_000)
	for i := range int64(12) {
		f.add(busy(start + i*15*minute))
	}
	return f, start
}

func TestCompressedChunksFollowDeletionsAndRefusals(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	f, start := pastHours(t, url)
	maintain(t, url, start+2*hour) // the third hour stays as it was written
	ask[int](t, url, "alter table telemetry add check (value < 1000)")
	b := busy(start + 2*hour + 1)
	b.Rows[1100].Value = 5000
	f.add(b)
	if got := ask[string](t, url, "select device_id from dead_letters"); !slices.Equal(got, []string{"sensor-00275"}) {
		t.Errorf("dead letters: %q", got)
	}
	end := start + 4*hour
	err := errors.Join(
		f.db.DeleteRanges(t.Context(), 5, []telemetry.RangeDeletion{{Device: "sensor-00250", Sensor: "humidity", From: start + hour, To: end, Received: end}}),
		f.db.Delete(t.Context(), 5, []telemetry.Deletion{{Device: "sensor-00007", Index: 50, At: end, Received: end, Measured: end}}, 50))
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range f.batches {
		b.Changes = slices.Delete(b.Changes, 7, 8)
		b.Rows = slices.DeleteFunc(b.Rows, func(r telemetry.Row) bool {
			return r.Device == 7 || r.Value == 5000 || r.Device == 250 && b.Sensors[r.Sensor] == "humidity" && r.Time >= start+hour
		})
	}
	f.check(url)
	maintain(t, url, end)
	f.check(url)
	checkAggregates(t, url)
}

func TestRewriteDelaysOnlyTheBatchesOfItsChunk(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	f, start := pastHours(t, url)
	job := session(t, url, "begin", "select sluice_compress_chunk(name, chunk, period) from (select * from sluice_chunks() where name = 'telemetry' order by period limit 1) c")
	late, done := fleet(6, 0, 1, 3, 1, start+5), make(chan error, 1)
	late.Lane = telemetry.LaneLate
	go func() { done <- f.db.Write(t.Context(), late) }()
	for i := range int64(5) {
		f.add(busy(start + 2*hour + 1 + i))
	}
	if len(done) > 0 || f.db.Health() != nil {
		t.Errorf("%d writes ended during the rewrite, health %v", len(done), f.db.Health())
	}
	if _, err := job.Exec(t.Context(), "commit"); errors.Join(err, <-done) != nil {
		t.Fatalf("the late write failed, or the commit: %v", err)
	}
	f.batches = slices.Insert(f.batches, 0, late)
	f.check(url)
}

func TestLoadShortensChunksForAWriterWithoutOwnership(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	if err := Migrate(t.Context(), quiet(), adaptive(url)); err != nil {
		t.Fatal(err)
	}
	cfg := adaptive(asRole(t, url, "columnar_writer"))
	if _, err := session(t, cfg.URL).Exec(t.Context(), "select sluice_count_rows('telemetry', 1)"); sqlState(err) != codePrivilege {
		t.Errorf("a role without privileges reports a rate: %v", err)
	}
	ask[int](t, url, `grant select, insert, update on sluice_schema_version, telemetry, telemetry_marked, telemetry_rollups, telemetry_marked_rollups, telemetry_1m, telemetry_1h,
		device_changes, devices, flush_watermarks to columnar_writer`)
	cfg.ManualMigrations = true
	f, now := &flushes{t: t, db: open(t, cfg)}, time.Now().UnixMicro()
	f.add(busy(now))
	f.add(fleet(5, 0, 0, 1, 1, now+8*hour)) // a clock in another time zone
	f.db.adapter.written[tableReadings].Add(10_000_000)
	f.db.followRate()
	f.add(busy(now + 1))
	const end = "select range_end - now() from timescaledb_information.chunks where hypertable_name = 'telemetry' and tstzrange(range_start, range_end) @> now()"
	if left := one[time.Duration](t, url, end); left > 2*time.Hour {
		t.Errorf("the current chunk lasts another %v", left)
	}
	f.check(url)
}

func TestShortChunksOfADayAreMerged(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	f := &flushes{t: t, db: open(t, adaptive(url))}
	setRate(t, f.db, 100_000)
	start := time.Now().Add(-3 * day).Truncate(day).UnixMicro()
	for _, h := range []int64{0, 1, 2, 7, 23, 24, 25} { // with gaps, on two days
		at := start + h*hour
		ask[bool](t, url, "select sluice_create_chunk(name, $1, $2) from sluice_layout", at, at+hour)
		f.add(busy(at))
	}
	ask[int](t, url, "call sluice_compress(0, null)")
	const chunks = "select hypertable_name || ' ' || count(*) from timescaledb_information.chunks group by hypertable_name order by 1"
	want := []string{"device_changes 2", "telemetry 2", "telemetry_marked 2"}
	if got := ask[string](t, url, chunks); !slices.Equal(got, want) {
		t.Errorf("chunks: got %q, want %q", got, want)
	}
	f.add(busy(start + 5*hour))
	f.resend(f.batches[3])
	f.check(url)
	checkUserStatements(t, url)
}

func TestLongAttributeValuesDoNotStopTheCompression(t *testing.T) {
	t.Parallel()
	url := timescale(t)
	cfg := adaptive(url)
	cfg.Conns = 1
	f := &flushes{t: t, db: open(t, cfg)}
	var long strings.Builder
	for long.Len() < 16_000 {
		long.WriteString(rand.Text())
	}
	for round := range int64(2) {
		b := busy(t0 + round)
		b.Changes[3].Value = long.String()
		f.add(b)
		ask[int](t, url, "call sluice_compress(0, null)")
	}
	const counts = "select count(*) || ' ' || count(*) filter (where value = $1) from device_changes"
	got := one[string](t, url, counts, long.String())
	if plain := heapRows(t, url, "device_changes"); got != "600 2" || plain != 2 {
		t.Errorf("rows and long values: got %s with %d uncompressed, want 600 2 with 2", got, plain)
	}
}

func TestBucketsAreRightWithoutPrivateCatalogs(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	f, start := pastHours(t, url)
	if got := f.db.catalogs(); !got.invalidations || !got.batches {
		t.Errorf("this version's catalogs are not used: %+v", got)
	}
	maintain(t, url, start+4*hour)
	f.add(busy(start + 1))
	f.db.mu.Lock()
	f.db.readable = catalogs{}
	f.db.mu.Unlock()
	f.check(url)
}

func TestUntestedVersionGetsANotice(t *testing.T) {
	for version, want := range map[string]int{"": 0, testedVersions[0]: 0, "2.99.0": 1} {
		db := &DB{version: version}
		if got := db.Notices(); len(got) != want || want > 0 && !strings.Contains(got[0], version) {
			t.Errorf("version %q: got %q, want %d notices", version, got, want)
		}
	}
}
