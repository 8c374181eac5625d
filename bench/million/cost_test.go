package million

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/usage"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
)

// TestDatabaseCost is make bench-database. The previous release, the default mode and the batch window store the same fleet in
// databases of their own: at the same time if there are three servers. All jobs that would ever process those rows then run
// at once, so that a short run has the cost of their whole life.
func TestDatabaseCost(t *testing.T) {
	urls := strings.Fields(os.Getenv("COST_DATABASE"))
	if len(urls) == 0 {
		t.Skip("run by make bench-database")
	}
	binaries := filepath.SplitList(os.Getenv("COST_BINARIES"))
	modes := []struct {
		name, binary string
		window       time.Duration
	}{{"before", binaries[0], 0}, {"rows", binaries[1], 0}, {"window", binaries[1], setting(t, "COST_WINDOW", time.ParseDuration)}}
	runs := make([]costRun, len(modes))
	t.Run("mode", func(t *testing.T) {
		for i, mode := range modes {
			t.Run(mode.name, func(t *testing.T) {
				if len(urls) == len(modes) {
					t.Parallel()
				}
				runs[i].start(t, urls[i%len(urls)], mode.binary, mode.window)
			})
		}
	})
	if t.Failed() || slices.ContainsFunc(runs, func(c costRun) bool { return c.run == nil }) {
		return
	}
	fmt.Printf("\n%-62s %10s %10s %6s %10s %6s\n", "", "before", "rows", "ratio", "window", "ratio")
	for i, before := range runs[0].figures {
		rows, window := runs[1].figures[i].value, runs[2].figures[i].value
		fmt.Printf("%-62s %10.1f %10.1f %6.2f %10.1f %6.2f\n", before.name, before.value, rows, rows/before.value, window, window/before.value)
	}
}

func setting[T any](t *testing.T, name string, parse func(string) (T, error)) T {
	value, err := parse(os.Getenv(name))
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return value
}

func (c *costRun) start(t *testing.T, url, binary string, window time.Duration) {
	c.t = t
	server, err := pgtest.Connect(url)
	c.must(err)
	cfg := &Config{
		Devices: setting(t, "COST_DEVICES", strconv.Atoi), GatewayDevices: 1000, Batch: 100, Window: 16,
		Interval: setting(t, "COST_INTERVAL", time.ParseDuration), Duration: setting(t, "COST_DURATION", time.ParseDuration),
		Database: server.Database(t), DatabaseRestart: "false", BatchWindow: window, Sample: 20, Patience: 20*time.Minute + window,
		Setup: bench.Setup{Shards: uint32(setting(t, "COST_SHARDS", strconv.Atoi)), Seed: 1, Binary: binary, Progress: io.Discard},
	}
	c.run = &run{cfg: cfg, available: func() (resources, error) { return available(os.TempDir()) }}
	c.db, err = openDatabase(t.Context(), cfg)
	c.must(err)
	c.must(c.with(t.Context(), cfg.shape(), c.measure))
}

type costFigure struct {
	name  string
	value float64
}

type costRun struct {
	*run
	t       *testing.T
	conn    *pgx.Conn
	figures []costFigure
}

func (c *costRun) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *costRun) add(name string, value float64) {
	fmt.Printf("%s: %s: %.2f\n", c.t.Name(), name, value)
	c.figures = append(c.figures, costFigure{name, value})
}

func (c *costRun) number(sql string) (n float64) {
	c.t.Helper()
	c.must(c.conn.QueryRow(c.t.Context(), sql).Scan(&n))
	return n
}

func (c *costRun) exec(sql string) {
	c.t.Helper()
	_, err := c.conn.Exec(c.t.Context(), sql)
	c.must(err)
}

const (
	selectSize = "select pg_database_size(current_database())"
	selectWAL  = "select pg_current_wal_lsn() - '0/0'"
)

// cost returns the server's CPU time in microseconds and its WAL bytes for some work, up to the next checkpoint.
func (c *costRun) cost(work func()) (cpu, wal float64) {
	before, position := usage.ServerCPU(c.conn), c.number(selectWAL)
	work()
	c.exec("checkpoint")
	return float64((usage.ServerCPU(c.conn) - before).Microseconds()), c.number(selectWAL) - position
}

func (c *costRun) measure(ctx context.Context) (err error) {
	c.conn, err = pgx.Connect(ctx, c.cfg.Database)
	c.must(err)
	defer c.conn.Close(ctx)
	if usage.ServerCPU(c.conn) == 0 {
		return errors.New("the server's processes are not visible on this machine")
	}
	cpu, wal := c.cost(func() { c.ingest(ctx) })
	c.verify(ctx)
	readings := float64(c.fleet.count().acked) * float64(len(sensors))
	c.add("million readings", readings/1e6)
	c.add("CPU during ingest, us per reading", cpu/readings)
	c.add("WAL during ingest, B per reading", wal/readings)
	c.add("disk after ingest, B per reading", c.number(selectSize)/readings)
	c.read(ctx, "before the jobs")
	jobsCPU, jobsWAL, peak := 0.0, 0.0, c.watchDisk(ctx)
	for _, job := range c.jobs() {
		cpu, wal := c.cost(func() { c.exec(job) })
		fmt.Printf("%s: %.2f us and %.1f B of WAL per reading: %.80s\n", c.t.Name(), cpu/readings, wal/readings, job)
		jobsCPU, jobsWAL = jobsCPU+cpu, jobsWAL+wal
	}
	tables, all := peak()
	c.add("CPU with all jobs, us per reading", (cpu+jobsCPU)/readings)
	c.add("WAL with all jobs, B per reading", (wal+jobsWAL)/readings)
	c.add("peak disk, B per reading", tables/readings)
	c.add("peak disk with temporary files, B per reading", all/readings)
	c.add("disk after the jobs, B per reading", c.number(selectSize)/readings)
	for _, table := range []string{"telemetry", "device_changes", "telemetry_1m"} {
		c.add("of which "+table, c.number("select hypertable_size('"+table+"')")/readings)
	}
	c.verify(ctx)
	if counted := c.number("select sum(count) from telemetry_1h"); counted != readings {
		return fmt.Errorf("the hours count %.0f of %.0f readings", counted, readings)
	}
	c.read(ctx, "after the jobs")
	return nil
}

// ingest returns when the messages of the configured duration are stored, however long a slow database takes.
func (c *costRun) ingest(ctx context.Context) {
	want := int64(c.fleet.rate() * c.cfg.Duration.Seconds())
	c.must(sleep(ctx, c.cfg.Duration))
	c.must(c.await(ctx, "send", func() bool { return c.fleet.count().sent >= want }))
	c.add("memory of all nodes, MiB", float64(c.memory.Load())/(1<<20))
	c.fleet.drain()
	c.must(c.await(ctx, "flush", func() bool { return c.fleet.running.Load() == 0 && c.unflushed(ctx) == 0 }))
	c.exec("select alter_job(job_id, scheduled => false) from timescaledb_information.jobs where job_id >= 1000")
	c.must(c.await(ctx, "wait for running jobs", func() bool {
		return c.number("select count(*) from pg_stat_activity where application_name ~ '\\[[0-9]+]$' and datname = current_database()") == 0
	}))
}

func (c *costRun) verify(ctx context.Context) {
	audit, err := c.audit(ctx)
	c.must(err)
	for _, check := range append(audit.checks(), audit.Tables.check()) {
		if !check.Passed {
			c.t.Fatalf("%s: %s", check.Name, check.Detail)
		}
	}
}

// jobs lists the statements that aggregate, compress and merge all rows, in the order of their schedules. Compressing the hours
// is left out: a short run has far too many of them.
func (c *costRun) jobs() []string {
	until := func(d time.Duration) string {
		return fmt.Sprintf(`(0, '{"until": "%s"}')`, time.Now().Add(d).Format(time.RFC3339))
	}
	const period = `, now() - interval '1 day', now() + interval '2 hours', options => '{"buckets_per_batch": 0}')`
	list := []string{"call sluice_compress" + until(time.Hour), "call sluice_aggregate" + until(time.Hour)}
	paused := c.number("select count(to_regclass('sluice_refresh'))") > 0 && c.number("select minutes_paused::int from sluice_refresh") > 0
	if c.cfg.BatchWindow == 0 && !paused {
		list = append(list, "call refresh_continuous_aggregate('telemetry_1m'"+period)
	}
	// A chunk without rows is left alone, because compress_chunk would sort its batches.
	return append(list,
		"call refresh_continuous_aggregate('telemetry_1h'"+period,
		"call sluice_compress"+until(72*time.Hour),
		"select compress_chunk(c) from unnest('{telemetry, device_changes, telemetry_1m}'::regclass[]) t, show_chunks(t) c "+
			"where _timescaledb_functions.chunk_status(c) & 9 <> 1")
}

// watchDisk samples the size of the database, and that with temporary files, until its result is called.
func (c *costRun) watchDisk(ctx context.Context) (peak func() (tables, all float64)) {
	ctx, stop := context.WithCancel(ctx)
	var tables, all float64
	var wg sync.WaitGroup
	wg.Go(func() {
		for sleep(ctx, time.Second) == nil {
			var size, temporary float64
			if c.db.query(ctx, selectSize+", coalesce(sum(size), 0) from pg_ls_tmpdir()", &size, &temporary) == nil {
				tables, all = max(tables, size), max(all, size+temporary)
			}
		}
	})
	return func() (float64, float64) {
		stop()
		wg.Wait()
		return tables, all
	}
}

func (c *costRun) read(ctx context.Context, when string) {
	median := func(name string, n int, query func(i int)) {
		times := make([]float64, n)
		for i := range times {
			began := time.Now()
			query(i)
			times[i] = time.Since(began).Seconds() * 1e3
		}
		slices.Sort(times)
		c.add(name+" "+when+", ms", times[n/2])
	}
	end := c.fleet.start.Add(c.cfg.Duration)
	since := func(d time.Duration) string { return " time > '" + end.Add(-d).Format(time.RFC3339) + "'" }
	median("SQL, a device's last day", 21, func(i int) {
		c.exec("select * from telemetry where device_id = '" + deviceID(c.fleet.seed, i) + "' and" + since(24*time.Hour) + " order by time")
	})
	median("API, a device's last day", 21, func(i int) {
		for _, err := range c.clients[0].Readings(ctx, client.ReadingsQuery{Device: deviceID(c.fleet.seed, 100+i), From: end.Add(-24 * time.Hour)}) {
			c.must(err)
		}
	})
	median("SQL, the fleet's last five minutes", 3, func(int) {
		c.exec("select sensor, avg(value), max(value) from telemetry where" + since(5*time.Minute) + " group by 1")
	})
	began := time.Now()
	query := client.PromQLQuery{Expr: "avg(avg_over_time(temperature[5m]))", At: end}
	if _, err := c.clients[0].PromQL(ctx, query); err != nil {
		fmt.Println(err)
		c.add("PromQL, the fleet's last five minutes "+when+", ms", math.NaN())
		return
	}
	c.add("PromQL, the fleet's last five minutes "+when+", ms", time.Since(began).Seconds()*1e3)
}
