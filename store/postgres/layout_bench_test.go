package postgres

import (
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/telemetry"
)

// These benchmarks are make bench-layout. One session does all the work, and the figures are its CPU time, so they tolerate
// a busy machine. The WAL is that of the whole server.

const (
	schemaOfVersion11 = 25
	benchWindow       = 15 * time.Minute
	windowsPerDay     = int(day / benchWindow)
)

// meter is a session of a superuser in a database without background jobs.
type meter struct {
	*testing.B
	conn   *pgx.Conn
	start  int64 // of a past day
	random *rand.Rand
}

func newMeter(b *testing.B, schema int, chunk time.Duration) *meter {
	url := native(b)
	db, err := forOnce(b.Context(), quiet(), config(url))
	m := &meter{B: b, start: time.Now().Add(-4 * day).Truncate(day).UnixMicro(), random: rand.New(rand.NewPCG(1, 2))}
	m.must(err)
	defer db.end()
	m.must(db.migrateTo(b.Context(), schema))
	m.conn, err = pgx.Connect(b.Context(), url)
	m.must(err)
	b.Cleanup(func() { m.conn.Close(b.Context()) })
	m.exec("set max_parallel_workers_per_gather = 0; set max_parallel_maintenance_workers = 0; set jit = off; set work_mem = '64MB'",
		"select add_compression_policy('telemetry', interval '7 days')",
		"alter table telemetry set (autovacuum_enabled = off); alter table device_changes set (autovacuum_enabled = off)",
		fmt.Sprintf("select sluice_set_layout(name, '%s', false, false) from unnest('{telemetry, device_changes}'::text[]) name", chunk),
		"select sluice_set_batches('telemetry', true)")
	b.ReportMetric(0, "ns/op")
	return m
}

func (m *meter) must(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

func (m *meter) exec(statements ...string) {
	m.Helper()
	for _, sql := range statements {
		_, err := m.conn.Exec(m.Context(), sql)
		m.must(err)
	}
}

func (m *meter) number(expression string) (n float64) {
	m.Helper()
	m.must(m.conn.QueryRow(m.Context(), "select ("+expression+")::float8").Scan(&n))
	return n
}

// cpu returns microseconds. The kernel updates the counter when the process sleeps.
func (m *meter) cpu() float64 {
	return m.number("select split_part(pg_read_file('/proc/self/schedstat'), ' ', 1) from pg_sleep(0.001)") / 1e3
}

// cost reports the CPU time and WAL of some work, divided by n.
func (m *meter) cost(name string, n int, work func()) {
	const position = "pg_current_wal_insert_lsn() - '0/0'"
	cpu, wal := m.cpu(), m.number(position)
	work()
	m.ReportMetric((m.cpu()-cpu)/float64(n), name+"-us")
	m.ReportMetric((m.number(position)-wal)/float64(n), name+"-WAL")
}

// query reports the lowest CPU time of several runs.
func (m *meter) query(name, sql string) {
	best := math.Inf(1)
	for range 9 {
		before := m.cpu()
		m.exec(sql)
		best = min(best, m.cpu()-before)
	}
	m.ReportMetric(best/1e3, name+"-ms")
}

func (m *meter) copy(sql string, source io.Reader) {
	_, err := m.conn.PgConn().CopyFrom(m.Context(), source, sql)
	m.must(err)
}

// readings returns some messages of each device, with one decimal and receive times in microseconds.
func (m *meter) readings(devices, messages int, after, interval time.Duration) *rowReader {
	b := fleet(0, 0, 1, devices, messages, 0)
	for i := range b.Rows {
		r := &b.Rows[i]
		r.Time = m.start + after.Microseconds() + int64(i%messages)*interval.Microseconds() + int64(r.Device%1000)*1000
		r.Received = r.Time + m.random.Int64N(16_000)
		r.Value = math.Round(200+10*math.Sin(float64(r.Time)/9e7+float64(r.Device))+4*m.random.Float64()) / 10
		r.Score = float32(math.Floor(math.Pow(m.random.Float64(), 8)*64) / 256)
	}
	return &rowReader{parts: []rowRange{{b, 0, len(b.Rows), nil}}}
}

// windows writes a day, with a checkpoint after each window.
func (m *meter) windows(devices int, interval time.Duration, batches bool) {
	for w := range windowsPerDay {
		m.exec("begin")
		if batches {
			m.exec(fmt.Sprintf(beginBatches, false))
		}
		m.copy(copyTelemetry, m.readings(devices, int(benchWindow/interval), time.Duration(w)*benchWindow, interval))
		m.exec("commit", "checkpoint")
	}
}

func (m *meter) hourOf(h int) string { return "'" + timeText(m.start+int64(h)*hour) + "'" }

func (m *meter) refresh(view string, h int) {
	m.exec(fmt.Sprintf(`call refresh_continuous_aggregate('%s', %s, %s, options => '{"buckets_per_batch": 0}')`, view, m.hourOf(h), m.hourOf(h+1)))
}

// BenchmarkLayoutOfADay follows a day with a batch window, in the layout of version 1.1 and in the present ones.
func BenchmarkLayoutOfADay(b *testing.B) {
	for _, c := range []struct {
		interval, chunk time.Duration
		devices, schema int
		batches         bool
	}{
		{10 * time.Second, time.Hour, 60, schemaOfVersion11, true},
		{10 * time.Second, day, 60, schemaVersion, true},
		{time.Minute, time.Hour, 150, schemaOfVersion11, true},
		{time.Minute, day, 150, schemaVersion, false},
		{time.Minute, time.Hour, 150, schemaVersion, false},
		{time.Minute, time.Hour, 150, schemaVersion, true},
		{15 * time.Minute, time.Hour, 500, schemaOfVersion11, false},
		{15 * time.Minute, day, 500, schemaVersion, false},
	} {
		b.Run(fmt.Sprintf("interval=%v/schema=%d/chunk=%v/batches=%t", c.interval, c.schema, c.chunk, c.batches), func(b *testing.B) {
			m := newMeter(b, c.schema, c.chunk)
			n := c.devices * 4 * int(day/c.interval)
			m.cost("write", n, func() { m.windows(c.devices, c.interval, c.batches) })
			m.cost("jobs", n, func() { m.exec("call sluice_compress(0, null)") })
			m.exec("analyze")
			m.cost("hours", n, func() {
				for h := range 24 {
					m.refresh("telemetry_1h", h)
				}
			})
			m.ReportMetric(m.number("hypertable_size('telemetry')")/float64(n), "disk")
			m.query("device-day", "select * from telemetry where device_id = 'sensor-00010' order by time")
			m.query("fleet-hour", "select sensor, avg(value) from telemetry where time >= "+m.hourOf(12)+" and time < "+m.hourOf(13)+" group by 1")
		})
	}
}

// BenchmarkLayoutOfTheIndex reports the cost per batch of a day whose index has 30 MB. Short batches keep the run cheap.
// To exceed its memory, start the server with shared_buffers = 4MB and debug_io_direct = data.
func BenchmarkLayoutOfTheIndex(b *testing.B) {
	const devices = 1000
	const batches = devices * 4 * windowsPerDay
	for _, chunk := range []time.Duration{time.Hour, day} {
		b.Run(fmt.Sprintf("chunk=%v", chunk), func(b *testing.B) {
			m := newMeter(b, schemaVersion, chunk)
			m.cost("write", batches, func() { m.windows(devices, benchWindow/batchRowsMin, true) })
			m.exec("select pg_stat_force_next_flush()")
			m.ReportMetric(m.number("select sum(idx_blks_read) from pg_statio_all_tables where schemaname = '_timescaledb_internal'")/float64(batches), "pages-read")
			m.ReportMetric(m.number("select index_bytes from hypertable_detailed_size('telemetry')")/1e6, "index-MB")
		})
	}
}

// BenchmarkLayoutOfRows follows an hour of a large fleet without a batch window, beside a plain hypertable. Each message has
// four readings and a changing attribute. LAYOUT_DEVICES sets the size of the fleet.
func BenchmarkLayoutOfRows(b *testing.B) {
	const interval, rounds, roundsPerCheckpoint = 10 * time.Second, 360, 30
	devices, err := strconv.Atoi(os.Getenv("LAYOUT_DEVICES"))
	if err != nil {
		devices = 1000
	}
	n := devices * 4 * rounds
	readings := func(m *meter, after time.Duration) io.Reader { return m.readings(devices, 1, after, interval) }
	changes := func(m *meter, after time.Duration) io.Reader {
		list := make([]telemetry.Change, devices)
		for d := range list {
			list[d] = telemetry.Change{
				Device: fmt.Sprintf("sensor-%05d", d), Attribute: "rssi", Value: strconv.Itoa(m.random.IntN(20) - 80),
				Time: m.start + after.Microseconds() + int64(d%1000)*1000, Position: uint64(after/interval)<<16 + uint64(d),
			}
		}
		return newChangeReader(list)
	}
	for _, c := range []struct {
		table, like, copy, timeColumn, series string
		source                                func(*meter, time.Duration) io.Reader
	}{
		{"plain_readings", "telemetry", copyTelemetry, "time", "sensor", readings},
		{"telemetry", "telemetry", copyTelemetry, "time", "sensor", readings},
		{"plain_changes", "device_changes", copyChanges, "changed", "attribute", changes},
		{"device_changes", "device_changes", copyChanges, "changed", "attribute", changes},
	} {
		b.Run(c.table, func(b *testing.B) {
			m := newMeter(b, schemaVersion, time.Hour)
			if c.table != c.like {
				m.exec(fmt.Sprintf(`create table %[1]s (like %[2]s) with (autovacuum_enabled = off); select create_hypertable('%[1]s', '%[3]s');
					alter table %[1]s set (timescaledb.compress, timescaledb.compress_segmentby = 'device_id, %[4]s', timescaledb.compress_orderby = '%[3]s')`,
					c.table, c.like, c.timeColumn, c.series))
			}
			m.cost("write", n, func() {
				for round := range rounds {
					m.copy(strings.Replace(c.copy, c.like, c.table, 1), c.source(m, time.Duration(round)*interval))
					if round%roundsPerCheckpoint == 0 {
						m.exec("checkpoint")
					}
				}
			})
			m.cost("vacuum", n, func() { m.exec("vacuum analyze " + c.table) })
			if c.table == "telemetry" {
				m.cost("optional-minutes", n, func() { m.refresh("telemetry_1m", 0) })
			}
			m.cost("compress", n, func() { m.exec("select compress_chunk(c) from show_chunks('" + c.table + "') c") })
			if c.table == "telemetry" { // an hourly chunk is compressed before its hour is refreshed
				m.cost("hours", n, func() { m.refresh("telemetry_1h", 0) })
			}
		})
	}
}
