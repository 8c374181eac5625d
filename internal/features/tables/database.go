package tables

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sluice-iot/sluice/store/postgres"
)

// database is one connection, with its knowledge of the table. After an error, it can only be closed.
type database struct {
	conn  *pgx.Conn
	def   *definition
	table string // quoted
	layout
	// newest has an upper bound of the times in the table for some devices.
	newest      map[string]int64
	newestSince time.Time
	months      map[int]bool // that have a partition
}

// The server ends the transaction of a node that has vanished, so that its successor can write.
const beginWrite = `begin; set local idle_in_transaction_session_timeout = '1min'; set local statement_timeout = '14min'`

// lockClass is the first key of the advisory locks. The second is the hash of the table's name.
const lockClass = 0x51ce7ab

func quote(name string) string { return pgx.Identifier{name}.Sanitize() }

// open connects, and creates the tables and columns that are missing.
func open(ctx context.Context, def *definition) (*database, error) {
	conn, err := postgres.Connect(ctx, def.URL)
	if err != nil {
		return nil, err
	}
	db := &database{conn: conn, def: def, table: quote(def.sqlName), months: map[int]bool{}}
	db.forgetNewest()
	if err := db.prepare(ctx); err != nil {
		db.close()
		return nil, fmt.Errorf("prepare the table: %w", err)
	}
	return db, nil
}

func (db *database) close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = db.conn.Close(ctx) // it is gone either way
}

func (db *database) exec(ctx context.Context, sql string, args ...any) error {
	_, err := db.conn.Exec(ctx, sql, args...)
	return err
}

// transact runs a transaction that holds the advisory lock of the table.
func (db *database) transact(ctx context.Context, exclusive bool, do func() error) error {
	lock := "pg_advisory_xact_lock_shared"
	if exclusive {
		lock = "pg_advisory_xact_lock"
	}
	begin := fmt.Sprintf("%s; select %s(%d, %d)", beginWrite, lock, lockClass, int32(crc32.ChecksumIEEE([]byte(db.def.sqlName))>>1))
	return pgx.BeginTxFunc(ctx, db.conn, pgx.TxOptions{BeginQuery: begin}, func(pgx.Tx) error { return do() })
}

// alter runs a change of the schema. It gives up soon, because queries wait behind its locks.
func (db *database) alter(ctx context.Context, do func() error) error {
	return db.transact(ctx, true, func() error {
		if err := db.exec(ctx, "set local lock_timeout = '2s'"); err != nil {
			return err
		}
		return do()
	})
}

// hasState reports whether the server has refused a statement with a SQLSTATE that has one of some prefixes.
func hasState(err error, prefixes ...string) bool {
	refusal, ok := errors.AsType[*pgconn.PgError](err)
	return ok && slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(refusal.Code, prefix) })
}
