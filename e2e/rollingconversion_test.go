package e2e

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/bench/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// The history has a message per device and minute, each with a number, a text and a changed attribute.
const (
	conversionDevices = 20
	conversionMinutes = 180
	conversionTexts   = 5
	conversionShards  = 6
)

// conversionRelease is version 1.0. Later releases write no chunks that need a conversion.
const conversionRelease = "6e5ed1a"

// conversionTimescale must be installed, beside any later version. The jobs of version 1.0 fail on TimescaleDB 2.29.
const conversionTimescale = "2.28.3"

// conversionTables are the tables that version 1.0 compresses without segments.
var conversionTables = []string{"telemetry", "telemetry_marked", "device_changes"}

const (
	selectUnsegmentedTables = `select count(distinct hypertable) from timescaledb_information.chunk_compression_settings
		where coalesce(segmentby, '') = '' and hypertable::text in (select name from sluice_layout)`
	selectProtected = `select exists (select from pg_db_role_setting s join pg_database d on d.oid = s.setdatabase
		where datname = current_database() and 'timescaledb.enable_bulk_decompression=off' = any(setconfig))`
)

// conversionDrill is a rolling upgrade on a TimescaleDB that version 1.0 fills with batches without segments.
type conversionDrill struct {
	*rolling
	conn    *pgx.Conn
	history string            // JSON lines
	digests map[string]string // of the history as version 1.0 has stored it, by table
}

// testRollbackAfterConversion converts the chunks beside nodes of version 1.0, which then read and write the new layout.
func testRollbackAfterConversion(t *testing.T) {
	d := startConversionDrill(t)
	d.afterRoll = func() {
		d.awaitConversion()
		d.useHistory()
	}
	d.upAndBack()
	d.finish()
	d.judgeTables()
}

// testFinishBeforeConversion stands for a large database, whose conversion outlasts the upgrade.
func testFinishBeforeConversion(t *testing.T) {
	d := startConversionDrill(t)
	d.scheduleConversion("1 hour")
	d.afterRoll = func() {
		d.awaitValue(selectUnsegmentedTables, len(conversionTables))
		d.awaitValue(selectProtected, true)
		d.useHistory()
	}
	d.upAndBack()
	d.finish()
	d.awaitBatches()
	flushes(t, d.c)
	d.scheduleConversion("0")
	d.awaitConversion()
	d.useHistory()
	d.judgeTables()
}

func startConversionDrill(t *testing.T) *conversionDrill {
	url := conversionDatabase(t)
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	d := &conversionDrill{
		rolling: startIdleRolling(t, conversionRelease, conversionShards, []string{"SLUICE_STORE_COLUMNAR=always"}, url),
		conn:    conn,
		history: conversionHistory(),
		digests: map[string]string{},
	}
	d.awaitBatches() // past hours get batches only if the tables are empty until then
	for _, n := range d.c.Nodes() {
		testenv.Eventually(t, n.ID+" knows the layout", func() bool {
			return strings.Contains(shadowHTTP(t, n, "GET", "/metrics", ""), `chunk_seconds{table="telemetry_marked"} 3600`)
		})
	}
	post(t, d.c.Nodes()[0], d.history)
	awaitFlushed(t, d.c)
	for _, rows := range []string{"telemetry", "telemetry_marked", "device_changes where attribute = 'tool'"} {
		d.awaitValue("select count(*) from "+rows, conversionDevices*conversionMinutes)
	}
	for _, table := range conversionTables {
		d.digests[table] = d.digest(table)
	}
	d.awaitValue(selectUnsegmentedTables, len(conversionTables))
	d.startFleet(conversionShards)
	flushes(t, d.c)
	return d
}

func conversionDatabase(t *testing.T) string {
	address := os.Getenv("UPGRADE_DATABASE")
	if address == "" {
		t.Skip("DATABASE names no TimescaleDB")
	}
	server, err := pgtest.Connect(address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	url := server.Database(t)
	server.Exec(t, url, "create extension timescaledb version '"+conversionTimescale+"'")
	return url
}

func conversionHistory() string {
	const message = `{"device_id":"past-%d","timestamp":%d,"backfill":true,"sensors":{"rpm":%d,"mode":%q},"metadata":{"tool":%[4]q}}` + "\n"
	began := time.Now().Add(-6 * time.Hour).Unix()
	var lines strings.Builder
	for minute := range conversionMinutes {
		for device := range conversionDevices {
			text := strings.Repeat("x", (device+minute)%conversionTexts*11+1)
			fmt.Fprintf(&lines, message, device, began+60*int64(minute), minute, text)
		}
	}
	return lines.String()
}

// awaitValue waits until a query of one value returns want.
func (d *conversionDrill) awaitValue(query string, want any) {
	d.t.Helper()
	var last string
	testenv.Eventually(d.t, fmt.Sprintf("%s returns %v", query, want), func() bool {
		var got string
		if err := d.conn.QueryRow(d.t.Context(), "select ("+query+")::text").Scan(&got); err != nil {
			got = err.Error()
		}
		if got != fmt.Sprint(want) && got != last {
			d.t.Logf("%.60s: waiting for %v, got %s", query, want, got)
		}
		last = got
		return got == fmt.Sprint(want)
	})
}

func (d *conversionDrill) exec(statement string, args ...any) {
	d.t.Helper()
	if _, err := d.conn.Exec(d.t.Context(), statement, args...); err != nil {
		d.t.Fatalf("%s: %v", statement, err)
	}
}

func (d *conversionDrill) digest(table string) (digest string) {
	d.t.Helper()
	query := "select count(*) || ' ' || sum(hashtext(t::text)) from " + table + " t where device_id like 'past-%'"
	if err := d.conn.QueryRow(d.t.Context(), query).Scan(&digest); err != nil {
		d.t.Fatalf("%s: %v", query, err)
	}
	return digest
}

func (d *conversionDrill) awaitBatches() {
	d.awaitValue("select bool_and(columnar) from sluice_layout", true)
}

func (d *conversionDrill) scheduleConversion(delay string) {
	d.exec(`select alter_job(job_id, next_start => now() + $1::text::interval)
		from timescaledb_information.jobs where proc_name = 'sluice_compress'`, delay)
}

func (d *conversionDrill) awaitConversion() {
	d.awaitValue("select sum(unsafe_chunks) from sluice_layout", 0)
	d.awaitValue(selectUnsegmentedTables, 0)
	d.awaitValue("select bool_and(converted is not null) from sluice_conversions", true)
	d.awaitValue(selectProtected, false)
}

// useHistory sends the history again, which flushes must find in the database, and queries it through every node.
func (d *conversionDrill) useHistory() {
	const count = conversionDevices / conversionTexts * conversionMinutes // of the devices with the same tool
	totals := fmt.Sprintf(",rpm,%d,%d\n", count, count*(conversionMinutes-1)/2)
	post(d.t, d.c.Nodes()[1], d.history)
	flushes(d.t, d.c)
	for _, n := range d.c.Nodes() {
		out := stdoutOf(d.t, n, strings.Fields("query --by tool --sensor rpm --from 24h --step all --agg count,sum --format csv")...)
		if strings.Count(out+"\n", totals) != conversionTexts {
			d.t.Errorf("%s: want %d groups with %q, got\n%s", n.ID, conversionTexts, totals, out)
		}
		// A node of version 1.0 can report paused jobs once, if the migration resumes them during its check.
		testenv.Eventually(d.t, n.ID+" has no alarm about the database", func() error {
			st, err := status(d.t, n)
			if err != nil {
				return err
			}
			return testenv.Expect(!strings.Contains(fmt.Sprint(st.Alarms), "database: "))
		})
	}
}

// judgeTables ends the load, and wants every reading once in the API, in SQL and in copies of the tables.
func (d *conversionDrill) judgeTables() {
	t := d.t
	d.judge()
	awaitFlushed(t, d.c)
	for _, err := range wrongInDatabase(t.Context(), d.conn, d.fleet) {
		t.Error(err)
	}
	for table, want := range d.digests {
		d.exec(fmt.Sprintf("create table copied_%s as table %[1]s", table))
		for _, name := range []string{table, "copied_" + table} {
			if got := d.digest(name); got != want {
				t.Errorf("count and digest of the history in %s: %s, want %s", name, got, want)
			}
		}
	}
	d.awaitValue("select sum(count) from telemetry_1h where sensor = 'rpm'", conversionDevices*conversionMinutes)
	for _, n := range d.c.Nodes() {
		for line := range strings.Lines(logOf(t, n)) {
			// Class 42 is a statement that does not fit the schema.
			if strings.Contains(line, "SQLSTATE 42") {
				t.Errorf("%s: %s", n.ID, line)
			}
		}
	}
	d.wantShortWaits()
}
