package postgres

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/window"
	"github.com/sluice-iot/sluice/telemetry"
)

func windowed(url string) Config {
	cfg := adaptive(url)
	cfg.BatchWindow = 15 * time.Minute
	return cfg
}

// newWindow returns a flush with a run for each batch.
func (f *flushes) newWindow(batches ...*telemetry.Batch) *window.Flush {
	f.t.Helper()
	buffer := window.NewBuffer(f.t.TempDir())
	head := &telemetry.Batch{Shard: 5, Term: 3, From: f.at, To: f.at, Updates: batches[0].Updates}
	for _, b := range batches {
		slices.SortStableFunc(b.Rows, func(x, y telemetry.Row) int { return cmp.Compare(x.Device, y.Device) })
		b.From = head.To
		head.To++
		b.To = head.To
		if err := buffer.Append(b); err != nil {
			f.t.Fatal(err)
		}
	}
	return &window.Flush{Head: head, Runs: buffer.Runs(), Since: time.Now(), PartRows: 3000, Prepare: func(*telemetry.Batch) {}}
}

func (f *flushes) addWindow(batches ...*telemetry.Batch) {
	f.t.Helper()
	flush := f.newWindow(batches...)
	if err := f.db.WriteWindow(f.t.Context(), flush); err != nil {
		f.t.Fatal(err)
	}
	f.at = flush.Head.To
	f.batches = append(f.batches, batches...)
}

// messages returns n batches of busy within a minute.
func messages(n int, at int64) (list []*telemetry.Batch) {
	for i := range int64(n) {
		list = append(list, busy(at+i*1_000_000))
	}
	return list
}

// addLate writes readings of eight devices in the late lane.
func (f *flushes) addLate(at int64) {
	f.t.Helper()
	have, err := f.db.Watermarks(f.t.Context(), 5)
	if err != nil {
		f.t.Fatal(err)
	}
	from := have.To[telemetry.LaneLate]
	b := fleet(5, from, from+1, 8, 1, at)
	b.Lane = telemetry.LaneLate
	write(f.t, f.db, b)
	f.batches = slices.Insert(f.batches, 0, b) // the last one has the live watermark
}

func TestWindowOutlastsACopyThatStopsReading(t *testing.T) {
	t.Parallel()
	url := plainServer(t).Database(t)
	cfg := windowed(url)
	cfg.NetworkTimeout = time.Second
	f := &flushes{t: t, db: open(t, cfg)}
	start := store.HourOf(time.Now().UnixMicro())
	f.addWindow(busy(start))
	ask[int](t, url, "create function stall() returns trigger language plpgsql as 'begin perform pg_sleep(4); return null; end'")
	ask[int](t, url, "create trigger stall before insert on telemetry for each statement execute function stall()")
	flush := f.newWindow(fleet(5, 0, 0, 3000, 10, start+minute))
	flush.PartRows = 1_000_000
	if err := f.db.WriteWindow(t.Context(), flush); err != nil {
		t.Fatal(err)
	}
}

func TestWindowIsStoredWholeOrNotAtAll(t *testing.T) {
	t.Parallel()
	url := server(t).Database(t)
	f := &flushes{t: t, db: open(t, windowed(url))}
	start := store.HourOf(time.Now().UnixMicro())
	f.addWindow(messages(batchRowsMin, start)...)

	flush := f.newWindow(messages(batchRowsMin, start+minute)...)
	flush.Prepare = func(part *telemetry.Batch) {
		if part.Devices[0] != "sensor-00000" { // after the first part, the next leader writes
			ask[int](t, url, "update flush_watermarks set term = 4 where lane = 0")
		}
	}
	mismatch(t, f.db.WriteWindow(t.Context(), flush))
	ask[int](t, url, "update flush_watermarks set term = 3 where lane = 0")
	f.check(url)

	ask[int](t, url, "alter table telemetry add check (value < 1000)")
	list := append(messages(batchRowsMin, start+minute), fleet(5, 0, 0, 300, 1, start))
	list[2].Rows[1100].Value = 5000
	resent := list[batchRowsMin]
	for i := range resent.Rows {
		resent.Rows[i].Again = true
	}
	f.addWindow(list...)
	resent.Rows = nil
	list[2].Rows = slices.DeleteFunc(list[2].Rows, func(r telemetry.Row) bool { return r.Value == 5000 })
	if got := ask[string](t, url, "select device_id from dead_letters"); !slices.Equal(got, []string{"sensor-00275"}) {
		t.Errorf("dead letters: %q", got)
	}
	f.check(url)
}

func TestQueriesDoNotWaitForAWindow(t *testing.T) {
	t.Parallel()
	url := native(t)
	f := &flushes{t: t, db: open(t, windowed(url))}
	start := store.HourOf(time.Now().UnixMicro())
	f.add(busy(start)) // the window adds the first batches to this chunk, and creates the one before
	flush := f.newWindow(append(messages(batchRowsMin, start-minute), messages(batchRowsMin, start+minute)...)...)
	flush.PartRows = 12_000
	flush.Prepare = func(*telemetry.Batch) { f.check(url) }
	if err := f.db.WriteWindow(t.Context(), flush); err != nil {
		t.Fatal(err)
	}
}

// batchedHours writes two windows with overlapping times into each of two hours, which ended three hours ago.
func batchedHours(t *testing.T, url string) (f *flushes, start int64) {
	t.Helper()
	f = &flushes{t: t, db: open(t, windowed(url))}
	start = store.HourOf(time.Now().UnixMicro()) - 5*hour
	for _, at := range []int64{start, start + 500_000, start + hour + minute, start + hour + minute + 500_000} {
		f.addWindow(messages(batchRowsMin, at)...)
	}
	return f, start
}

func TestBatchesAreExactAtEveryStage(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	f, start := batchedHours(t, url)
	f.addWindow(busy(start + 7)) // slow series
	for table, want := range map[string]int{"telemetry": 1200, "telemetry_marked": 300, "device_changes": 300} {
		if got := heapRows(t, url, table); got != want {
			t.Errorf("%s has %d uncompressed rows, want only the %d of the slow series", table, got, want)
		}
	}
	for _, until := range []int64{start, start + 3*hour, start + 72*hour} {
		maintain(t, url, until)
		f.resend(f.batches[2])
		f.check(url)
		checkAggregates(t, url)
		checkUserStatements(t, url)
	}
	if n := heapRows(t, url, "telemetry"); n > 0 {
		t.Errorf("%d rows are uncompressed", n)
	}
	if n := one[int](t, url, "select count(*) from show_chunks('telemetry_1m')"); n > 0 {
		t.Errorf("minutes are materialized in %d chunks", n)
	}
}

func TestLateReadingsRecomputeOnlyTheirDevices(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	f, start := batchedHours(t, url)
	maintain(t, url, start+3*hour)
	hours := one[string](t, url, "select sluice_materialized('telemetry_1h')::text")
	refreshed := one[int](t, url, "select max(xmin::text::bigint) from "+ask[string](t, url, "select show_chunks($1::text::regclass)::text", hours)[0])
	f.addLate(start + 9)
	f.check(url)
	maintain(t, url, start+3*hour)
	checkAggregates(t, url)
	if n := one[int](t, url, "select count(*) from "+hours+" where xmin::text::bigint > $1 and time = $2", refreshed, clamp(start)); n != 8*4 {
		t.Errorf("%d buckets were recomputed, want those of 8 devices", n)
	}

	f.addLate(start + 2*hour) // after the last materialized hour
	maintain(t, url, start+3*hour)
	f.addWindow(busy(start + 3*hour))
	maintain(t, url, start+3*hour)
	checkAggregates(t, url)
}

func TestAggregateOfAUserGetsLateReadings(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	f, start := batchedHours(t, url)
	maintain(t, url, start+3*hour)
	check := func(when string) {
		t.Helper()
		ask[int](t, url, "call refresh_continuous_aggregate('mine', null, null)")
		if n := one[int](t, url, "select (select count(*) from telemetry) - sum(count) from mine"); n != 0 {
			t.Errorf("%s: the aggregate lacks %d readings", when, n)
		}
	}
	ask[int](t, url, "create materialized view mine with (timescaledb.continuous) as select time_bucket('1 hour', time), count(*) from telemetry group by 1")
	f.addLate(start + 9)
	check("just after its creation")
	f.addWindow(messages(batchRowsMin, start+hour+5*minute)...)
	check("after batches")
	at := "'" + timeText(start) + "'"
	session(t, url, "set timescaledb.skip_cagg_invalidation = on", "insert into telemetry values ("+at+", 'racing', 's', 1, 0, now(), 0)",
		"select sluice_mark_stale(array["+at+"]::timestamptz[], '{racing}')")
	maintain(t, url, start+3*hour)
	check("after a flush that began before its creation")
}

func TestBatchWindowCanBeTurnedOnAndOff(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	f, start := pastHours(t, url)
	maintain(t, url, start)
	for i, cfg := range []Config{windowed(url), adaptive(url)} {
		f.db.Close()
		f.db = open(t, cfg)
		before := heapRows(t, url, "telemetry")
		f.addWindow(messages(batchRowsMin, start+2*hour+int64(1+i)*minute)...)
		if got, want := heapRows(t, url, "telemetry")-before, i*batchRowsMin*1200; got != want {
			t.Errorf("window %v: %d uncompressed rows were added, want %d", cfg.BatchWindow, got, want)
		}
		f.addLate(start + 9 + int64(i))
		f.add(busy(start + hour + 9 + int64(i)))
		maintain(t, url, start)
		f.check(url)
		checkAggregates(t, url)
	}
}

func TestCustomTablesGetRowsAndANotice(t *testing.T) {
	t.Parallel()
	for reason, change := range map[string]string{
		"trigger":     "create trigger own before update on telemetry for each row execute function suppress_redundant_updates_trigger()",
		"settings":    "alter table telemetry set (timescaledb.compress_orderby = 'time desc')",
		"publication": "create publication capture for all tables",
	} {
		url := native(t)
		f := &flushes{t: t, db: open(t, windowed(url))}
		setRate(t, f.db, 0)
		ask[int](t, url, change)
		setRate(t, f.db, 0)
		f.addWindow(messages(batchRowsMin, store.HourOf(time.Now().UnixMicro()))...)
		notices := strings.Join(f.db.Notices(), "\n")
		if n := heapRows(t, url, "telemetry"); n != batchRowsMin*1200 || !strings.Contains(notices, reason) {
			t.Errorf("%s: %d uncompressed rows, and the notices %q", reason, n, notices)
		}
	}
}

func TestOnlyOrderedSeriesSkipTheSortOfTheServer(t *testing.T) {
	b := fleet(1, 0, 1, 3, 10, hour0+hour-7_000_000)
	divide := func() (batches, others []rowRange) {
		return divideSeries([]rowRange{{b, 0, len(b.Rows), nil}}, tableReadings, time.Hour, func(rows []telemetry.Row) bool { return len(rows) >= batchRowsMin })
	}
	batches, others := divide()
	if in, out := countRows(batches, tableReadings), countRows(others, tableReadings); in != 12*7 || out != 12*3 || !inBatchOrder(batches) {
		t.Errorf("%d rows in batches and %d others, want 84 ordered ones and the 36 of the next hour", in, out)
	}
	if inBatchOrder(append(batches, batches...)) {
		t.Error("two shards count as ordered")
	}
	b.Rows[42].Time -= minute
	if batches, _ = divide(); inBatchOrder(batches) {
		t.Error("a series with a step back counts as ordered")
	}
}

func TestCompletenessNeedsEveryShard(t *testing.T) {
	t.Parallel()
	url := server(t).Database(t)
	db := open(t, config(url))
	write(t, db, fleet(0, 0, 7, 1, 1, t0))
	note := func(shard telemetry.ShardID, shards uint32, second int64, index uint64) error {
		return db.NoteComplete(t.Context(), shard, shards, time.Unix(second, 0), telemetry.Watermarks{To: [telemetry.Lanes]uint64{index}})
	}
	check := func(when string, err error, want int) {
		t.Helper()
		if got := one[int](t, url, "select coalesce(extract(epoch from until)::int, 0) from telemetry_complete"); got != want || err != nil {
			t.Errorf("%s: complete until %d, want %d: %v", when, got, want, err)
		}
	}
	check("one of two shards", note(0, 2, 200, 7), 0)
	check("both shards", note(1, 2, 100, 0), 100)
	if err := note(1, 2, 300, 1); !errors.Is(err, store.ErrBehind) {
		t.Errorf("a note ahead of the database: %v", err)
	}
	check("after a merge of the shards", note(0, 1, 400, 7), 400)
	ask[int](t, url, "update flush_watermarks set last_index = 0")
	check("after a loss of rows", nil, 0)
}

func TestIntervalDecidesWhetherBatchesAreLong(t *testing.T) {
	for _, c := range []struct {
		window, interval time.Duration
		rows             int
		want             bool
	}{
		{15 * time.Minute, 10 * time.Second, 79, true},
		{15 * time.Minute, 10 * time.Second, 7, true}, // a shortened window
		{15 * time.Minute, 10 * time.Second, 1, false},
		{15 * time.Minute, time.Minute, 13, false},
		{time.Hour, time.Minute, 52, true},
	} {
		db := &DB{cfg: Config{BatchWindow: c.window}}
		if got := db.fillsBatches(c.rows, int64(c.rows-1)*c.interval.Microseconds()); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestBatchesGetIndexedDailyChunksBesideOlderNodes(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	f := &flushes{t: t, db: openOne(t, windowed(url))}
	if notices := strings.Join(f.db.Notices(), "\n"); !strings.Contains(notices, "GRANT CREATE") {
		t.Errorf("notices without the privilege: %q", notices)
	}
	session(t, asAdmin(t, url), "grant create on schema _timescaledb_internal to columnar_owner")
	f.db.followRate()
	session(t, url, "select sluice_set_layout('telemetry', '1 hour', false, true)")
	f.addWindow(messages(batchRowsMin, store.HourOf(time.Now().UnixMicro())+minute)...)
	f.db.followRate()
	const layout = `select concat_ws(', ', rate, upper(period) - lower(period), (select count(brin) from sluice_batch_tables('epoch')))
		from sluice_layout join sluice_chunks() using (name) where name = 'telemetry'`
	if got := one[string](t, url, layout); got != "0, 1 day, 1" {
		t.Errorf("rate, chunk and indexes: got %q, want 0, 1 day, 1", got)
	}
}

func TestSlowSeriesGetBatchesOnlyOnRequest(t *testing.T) {
	t.Parallel()
	for mode, want := range map[ColumnarMode]int{ColumnarAuto: 200, ColumnarAlways: 0} {
		cfg := windowed(native(t))
		cfg.Columnar = mode
		f := &flushes{t: t, db: open(t, cfg)}
		start := store.HourOf(time.Now().UnixMicro()) - hour
		var list []*telemetry.Batch
		for m := range int64(10) {
			list = append(list, fleet(5, 0, 0, 5, 1, start+m*minute))
		}
		f.addWindow(list...)
		if got := heapRows(t, cfg.URL, "telemetry"); got != want {
			t.Errorf("%s: %d uncompressed rows, want %d", mode, got, want)
		}
	}
}
