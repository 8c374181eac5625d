package pipeline

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/bench/usage"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
)

// database is a TimescaleDB server that only one pipeline uses.
type database struct {
	t    *testing.T
	url  string
	conn *pgx.Conn
	// checking is the server's CPU time for the benchmark's own queries, in microseconds.
	checking float64
}

func startDatabase(t *testing.T, programs string) *database {
	server, err := pgtest.New(pgtest.Options{Programs: programs, Durable: true, Settings: []string{
		"shared_preload_libraries = timescaledb", "timescaledb.telemetry_level = off", "max_worker_processes = 32",
		"shared_buffers = 2GB", "max_wal_size = 4GB", "wal_keep_size = 4GB",
	}})
	must(t, err)
	t.Cleanup(func() { must(t, server.Close()) })
	db := &database{t: t, url: server.URL("postgres")}
	db.conn, err = pgx.Connect(t.Context(), db.url)
	must(t, err)
	db.exec("create extension timescaledb")
	db.exec("create extension pg_walinspect")
	db.exec("set max_parallel_workers_per_gather = 0") // so that one process does all the work of a query
	return db
}

func (db *database) exec(sql string) {
	db.t.Helper()
	_, err := db.conn.Exec(db.t.Context(), sql, pgx.QueryExecModeSimpleProtocol)
	must(db.t, err)
}

// number runs a query whose CPU time does not count.
func (db *database) number(sql string) (n float64) {
	db.t.Helper()
	db.checking += db.cpuOf(func() { must(db.t, db.conn.QueryRow(db.t.Context(), sql).Scan(&n)) })
	return n
}

// cpuOf returns the microseconds that the session spends on some statements.
func (db *database) cpuOf(statements func()) float64 {
	session := int(db.conn.PgConn().PID())
	before := cpuOf(db.t, session)
	statements()
	return cpuOf(db.t, session) - before
}

// queryTime returns the median CPU time of a query in milliseconds.
func (db *database) queryTime(rounds int, sql func(round int) string) float64 {
	times := make([]float64, rounds)
	for i := range times {
		times[i] = db.cpuOf(func() { db.exec(sql(i)) })
		db.checking += times[i]
	}
	slices.Sort(times)
	return times[rounds/2] / 1000
}

// cost has microseconds of CPU time, and bytes.
type cost struct{ cpu, wal, disk float64 }

func (db *database) totals() cost {
	wal := db.number("select pg_current_wal_lsn() - '0/0'")
	disk := db.number("select pg_database_size(current_database())")
	return cost{float64(usage.ServerCPU(db.conn)/time.Microsecond) - db.checking, wal, disk}
}

// indexTotals returns the part of the totals that B-tree indexes have caused. Their WAL counts from a position, and their CPU time is unknown.
func (db *database) indexTotals(from float64) cost {
	const walOfIndexes = `select combined_size from pg_get_wal_stats(pg_lsn '0/0' + %.0f, pg_current_wal_flush_lsn())
		where "resource_manager/record_type" = 'Btree'`
	return cost{
		wal:  db.number(fmt.Sprintf(walOfIndexes, from)),
		disk: db.number("select sum(pg_relation_size(indexrelid)) from pg_stat_user_indexes"),
	}
}

func (c cost) perMessage(since cost, messages float64) cost {
	return cost{(c.cpu - since.cpu) / messages, (c.wal - since.wal) / messages, (c.disk - since.disk) / messages}
}
