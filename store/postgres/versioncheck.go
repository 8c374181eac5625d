package postgres

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/telemetry"
)

// The check of a version writes overlapping compressed batches and plain rows as nodes do, and then runs the kinds of queries that
// have had wrong results in some version.

const (
	checkDevices = 50
	// checkFlushes interleave their times. The last one has a row for each device, which is too few for a batch.
	checkFlushes   = 4
	checkFlushRows = 40
	checkSeries    = (checkFlushes-1)*checkFlushRows + 1 // readings of a device, with the values from 1 on
	checkReady     = 2 * time.Minute
	checkPoll      = 100 * time.Millisecond
)

// versionProbe is a script whose last statement returns one number.
type versionProbe struct {
	name, sql string
	want      int
}

const forceParallel = `set local parallel_setup_cost = 0; set local parallel_tuple_cost = 0; set local min_parallel_table_scan_size = 0;
	set local parallel_leader_participation = off; `

var queryProbes = []versionProbe{
	{"all readings", "select sum(value)::int from telemetry", checkDevices * checkSeries * (checkSeries + 1) / 2},
	{"the readings of a device", "select count(*) from telemetry where device_id = 'device-07' and sensor = 'level'", checkSeries},
	{
		"latest readings", "select sum(value)::int from (select distinct on (device_id, sensor) value from telemetry order by device_id, sensor, time desc) latest",
		checkDevices * checkSeries,
	},
	{"order by time", "select sum(value)::int from (select value from telemetry where device_id = 'device-07' order by time limit 10) first", 55},
	{"a limit", "select count(distinct (time, device_id)) from (select * from telemetry where value + random() > 0 limit 5000) first", 5000},
	{
		"a parallel union below a subquery",
		forceParallel + "select count(*) from (select time from telemetry union all select changed from device_changes) rows where time < (select now())",
		2 * checkDevices * checkSeries,
	},
	{"hourly aggregates", "select sum(count)::int from telemetry_1h", checkDevices * checkSeries},
	{"a copy of texts", "create temporary table copied on commit drop as table device_changes; select sum(value::int) from copied", checkDevices * checkSeries * (checkSeries + 1) / 2},
}

// CheckVersion tests the server's TimescaleDB in a scratch schema, and reports the result of each step. If all pass, it records the
// version in the database, so that nodes write compressed batches to it. The role must own the tables, and may create schemas.
func CheckVersion(ctx context.Context, logger *slog.Logger, cfg Config, report func(step string, err error)) (version string, _ error) {
	db, err := forOnce(ctx, logger, cfg)
	if err != nil {
		return "", err
	}
	defer db.end()
	c, err := db.dial(ctx)
	if err != nil {
		return "", err
	}
	defer db.discard(c)
	if c.version == "" {
		return "", errors.New("TimescaleDB is not installed in this database")
	}
	if err := checkAcceptable(c.version); err != nil {
		return c.version, err
	}
	schema := "sluice_check_" + strings.ToLower(rand.Text()[:8])
	if _, err := c.Exec(ctx, "create schema "+schema); err != nil {
		return c.version, fmt.Errorf("create a scratch schema: %w", err)
	}
	err = checkInSchema(ctx, logger, Config{
		URL: cfg.URL, schema: schema, Cluster: func() string { return "check" }, AcceptedVersion: c.version, Columnar: ColumnarAlways, CompressAfter: 7 * day,
	}, report)
	if _, failed := c.Exec(context.WithoutCancel(ctx), "set client_min_messages = warning; drop schema "+schema+" cascade"); failed != nil {
		err = errors.Join(err, fmt.Errorf("drop the schema %s: %w", schema, failed))
	}
	if err != nil {
		return c.version, err
	}
	if _, err := c.Exec(ctx, "update sluice_schema_version set checked_timescaledb = $1", pgx.QueryExecModeSimpleProtocol, c.version); err != nil {
		return c.version, fmt.Errorf("the checks have passed, but cannot be recorded: run sluice database migrate as the owner of the tables first: %w", err)
	}
	return c.version, nil
}

func checkInSchema(ctx context.Context, logger *slog.Logger, cfg Config, report func(string, error)) error {
	once, err := forOnce(ctx, logger, cfg)
	if err != nil {
		return err
	}
	defer once.end()
	c, err := once.dial(ctx)
	if err != nil {
		return err
	}
	defer once.discard(c)
	if inSchema := (versionProbe{sql: "select count(*) where current_schema() = '" + cfg.schema + "'", want: 1}); inSchema.run(ctx, c) != nil {
		return errors.New("the connection ignores search_path, as a pooler may: connect to the server directly")
	}
	failed := false
	step := func(name string, err error) {
		report(name, err)
		failed = failed || err != nil
	}
	if step("writing compressed batches", writeCheckRows(ctx, logger, cfg, c)); failed {
		return errors.New("this version cannot get compressed batches")
	}
	// A new session has the settings that the migration has made for the database.
	reader, err := once.dial(ctx)
	if err != nil {
		return err
	}
	defer once.discard(reader)
	for _, p := range queryProbes {
		step(p.name, p.run(ctx, reader))
	}
	step("compression", compressCheckRows(ctx, reader))
	for _, p := range queryProbes {
		step(p.name+" after compression", p.run(ctx, reader))
	}
	deletion := versionProbe{sql: "delete from telemetry where device_id = 'device-07' and value > 1; select count(*) from telemetry", want: (checkDevices-1)*checkSeries + 1}
	if step("a deletion", deletion.run(ctx, reader)); failed {
		return errors.New("this version returns wrong results")
	}
	return nil
}

func (p versionProbe) run(ctx context.Context, c *conn) error {
	results, err := c.PgConn().Exec(ctx, p.sql).ReadAll() // the statements share a transaction
	if err != nil {
		return err
	}
	if got := string(results[len(results)-1].Rows[0][0]); got != fmt.Sprint(p.want) {
		return fmt.Errorf("the result is %s instead of %d", got, p.want)
	}
	return nil
}

func writeCheckRows(ctx context.Context, logger *slog.Logger, cfg Config, c *conn) (err error) {
	db, err := Open(logger, nil, cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	for end := time.Now().Add(checkReady); db.Health() != nil || !db.layouts()[tableReadings].Columnar; {
		if time.Now().After(end) || !retry.Wait(ctx, checkPoll) {
			return errors.Join(fmt.Errorf("the tables are not ready: %s", strings.Join(db.obstacles(), "; ")), db.Health())
		}
	}
	start := time.Now().Add(-10 * time.Minute).UnixMicro()
	for flush := range checkFlushes {
		if err := db.Write(ctx, checkBatch(flush, start)); err != nil {
			return err
		}
	}
	compressed := versionProbe{want: 1, sql: `select least(count(*), 1) from timescaledb_information.chunks
		where hypertable_schema = current_schema() and hypertable_name = 'telemetry' and is_compressed`}
	return compressed.run(ctx, c)
}

func checkBatch(flush int, start int64) *telemetry.Batch {
	b := &telemetry.Batch{From: uint64(flush), To: uint64(flush + 1), Term: 1, Sensors: []string{"level"}}
	var values []int
	for i := range checkFlushRows {
		values = append(values, 1+flush+i*(checkFlushes-1))
	}
	if flush == checkFlushes-1 {
		values = []int{checkSeries}
	}
	for d := range uint32(checkDevices) {
		id := fmt.Sprintf("device-%02d", d)
		b.Devices = append(b.Devices, id)
		for _, v := range values {
			at := start + int64(v)*time.Second.Microseconds()
			b.Rows = append(b.Rows, telemetry.Row{Time: at, Received: at, Value: float64(v), Device: d})
			b.Changes = append(b.Changes, telemetry.Change{Device: id, Attribute: "signal", Value: fmt.Sprint(v), Time: at, Position: uint64(v)})
		}
	}
	return b
}

func compressCheckRows(ctx context.Context, c *conn) error {
	_, err := c.Exec(ctx, "select sluice_compress_chunk(name, chunk, period) from sluice_chunks()")
	return err
}

// readCheckedVersion takes note of the result of CheckVersion.
func (db *DB) readCheckedVersion(ctx context.Context, c *conn) error {
	if c.version == "" || db.trusts(c.version) {
		return nil
	}
	var checked string
	if err := c.QueryRow(ctx, "select checked_timescaledb from sluice_schema_version").Scan(&checked); err != nil {
		return fmt.Errorf("read the checked version of TimescaleDB: %w", err)
	}
	db.checkedVersion.Store(&checked)
	return nil
}
