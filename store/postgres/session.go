package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// Between us and the server there may be a pooler that gives a session of the server to
// another client after every transaction. Then nothing may rest on what a session
// remembers, and nothing may be left in it: no prepared statements, settings or session
// locks. Directly connected, prepared statements save the server a good part of its work.
//
// A pooler has to answer requests to cancel itself, so it gives out keys of its own: the
// process id in the key is not that of the server's session.

// conn is one connection and when it was last put back.
type conn struct {
	*pgx.Conn
	used       time.Time
	shared     bool   // the session is not ours alone
	identity   string // of the database, see Identity
	searchPath string // when the session began
	limits     string // statements that follow the begin of a transaction: its limits where the session lacks them, and guardActive
	timescale  release
	version    string // of TimescaleDB, or ""
}

// begin is the statement that begins a transaction that writes. Whoever has waited for a lock has to see what its
// owner has committed, whatever the database's default is.
func (c *conn) begin() string { return "begin isolation level read committed" + c.limits }

// transaction adds the limits to the options of one.
func (c *conn) transaction(o pgx.TxOptions) pgx.TxOptions {
	if c.limits == "" {
		return o
	}
	o.BeginQuery = "begin"
	if o.IsoLevel != "" {
		o.BeginQuery += " isolation level " + string(o.IsoLevel)
	}
	if o.AccessMode != "" {
		o.BeginQuery += " " + string(o.AccessMode)
	}
	o.BeginQuery += c.limits
	return o
}

// execCommitted runs a statement in a transaction of its own, whatever the database's default isolation level is.
func (c *conn) execCommitted(ctx context.Context, sql string, args ...any) error {
	return pgx.BeginTxFunc(ctx, c.Conn, pgx.TxOptions{BeginQuery: c.begin()}, func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, sql, args...)
		return err
	})
}

// Of the ways to find out about sessions.
const (
	sessionsOurs   int32 = iota
	sessionsShared       // by what the latest connection has shown
	sessionsProved       // by an error: some pooler hands the server's keys on
)

// connect makes a connection that uses the server as it has to be used. Its session has no
// limits yet.
func (db *DB) connect(ctx context.Context) (*conn, error) {
	for {
		known := db.sessions.Load()
		cc := db.conn
		if known != sessionsOurs {
			cc = db.pooled
		}
		raw, err := pgx.ConnectConfig(ctx, cc)
		if refusesParameter(err) {
			err = errParameter
		}
		if err != nil {
			return nil, withTLSRemedy(err)
		}
		db.m.connects.Inc()
		db.m.connections.Inc()
		c := &conn{Conn: raw, shared: known != sessionsOurs}
		shared, err := db.greet(ctx, c)
		if path := cc.RuntimeParams["search_path"]; err == nil && shared && path != "" && path != c.searchPath {
			err = errParameter // the pooler drops it, and the tables would be in another schema
		}
		if err != nil {
			db.discard(c)
			return nil, err
		}
		if shared == c.shared || known == sessionsProved {
			return c, nil
		}
		db.discard(c)
		next := sessionsOurs
		if shared {
			next = sessionsShared
			db.logger.Info("connection pooler detected: disabling prepared statements and session settings")
		}
		db.sessions.CompareAndSwap(known, next)
	}
}

// greet asks a new connection where it leads, in a way that every session answers.
func (db *DB) greet(ctx context.Context, c *conn) (shared bool, err error) {
	ctx, cancel := db.bounded(ctx)
	defer cancel()
	var answer []*pgconn.Result
	for _, system := range []string{"(select system_identifier from pg_control_system())", "''"} {
		answer, err = c.PgConn().Exec(ctx, fmt.Sprintf(selectIdentity, system)+"; "+selectRelease).ReadAll()
		if err == nil || sqlState(err) == "" || passing(err) {
			break // else the role may not ask, or the server is a likeness of PostgreSQL
		}
	}
	if err != nil {
		return false, fmt.Errorf("identify the database: %w", err)
	}
	row := answer[0].Rows[0]
	c.searchPath, c.identity = string(row[1]), string(row[2])
	c.version = string(answer[len(answer)-1].Rows[0][0])
	c.timescale = parseRelease(c.version)
	return string(row[0]) != strconv.FormatUint(uint64(c.PgConn().PID()), 10), nil
}

// selectIdentity gives the process of the session, and what is the same on every way to a
// database, and on its physical replicas: the server's number, database and schema.
const selectIdentity = `select pg_backend_pid(), current_setting('search_path'), concat_ws('/', %s, current_database(), current_schema())`

// SameDatabase compares two answers of Identity. Where a role may not see the server's number,
// the names decide.
func SameDatabase(a, b string) bool {
	serverA, a, _ := strings.Cut(a, "/")
	serverB, b, _ := strings.Cut(b, "/")
	return a == b && (serverA == serverB || serverA == "" || serverB == "")
}

// Identity asks a database who it is, without changing anything there. Two configurations
// that lead to the same tables get the same answer, whatever their URLs say.
func Identity(ctx context.Context, cfg Config) (string, error) {
	db, err := forOnce(ctx, slog.New(slog.DiscardHandler), cfg)
	if err != nil {
		return "", err
	}
	defer db.end()
	c, err := db.connect(ctx)
	if err != nil {
		return "", explain(err)
	}
	db.discard(c)
	return c.identity, nil
}

// errOther ends the use of connections after one has led somewhere else.
var errOther = errors.New("a different database is running at this address")

// dial makes a connection whose statements have our limits.
func (db *DB) dial(ctx context.Context) (*conn, error) {
	c, err := db.connect(ctx)
	if err != nil {
		return nil, err
	}
	if c.shared {
		c.limits = db.limits()
	} else {
		err = db.limitSession(ctx, c)
	}
	if err == nil {
		err = db.checkActive(ctx, c)
	}
	if err != nil {
		db.discard(c)
		return nil, err
	}
	if c.timescale != 0 {
		c.limits += "; " + guardActive
	}
	return c, nil
}

// commitDurably keeps a commit that a crash may undo from coming after the log's records are
// gone.
const commitDurably = "select set_config('synchronous_commit', 'on', %t) where current_setting('synchronous_commit') = 'off'"

// timeouts are our limits by their names in the server.
func (db *DB) timeouts() []struct {
	name string
	d    time.Duration
} {
	return []struct {
		name string
		d    time.Duration
	}{{"statement_timeout", db.cfg.StatementTimeout}, {"lock_timeout", db.cfg.LockTimeout}, {"idle_in_transaction_session_timeout", db.cfg.IdleTimeout}}
}

// limits are the statements behind the begin of a transaction that limit it alone. They go
// to the server together with it.
func (db *DB) limits() string {
	var b strings.Builder
	for _, t := range db.timeouts() {
		fmt.Fprintf(&b, "; set local %s = %d", t.name, t.d.Milliseconds())
	}
	return b.String() + "; " + fmt.Sprintf(commitDurably, true)
}

// limitSession sets the session's timeouts with SET rather than with parameters of the
// start packet, which poolers refuse.
func (db *DB) limitSession(ctx context.Context, c *conn) error {
	ctx, cancel := db.bounded(ctx)
	defer cancel()
	var b strings.Builder
	for _, t := range db.timeouts() {
		fmt.Fprintf(&b, "set %s = %d; ", t.name, t.d.Milliseconds())
	}
	b.WriteString("set jit = off; ") // compiling a look-up in many chunks takes longer than running it
	// The server of another system may not know this one.
	b.WriteString("select set_config(name, '" + strconv.FormatInt(db.cfg.NetworkTimeout.Milliseconds(), 10) + "', false) from pg_settings where name = 'tcp_user_timeout'; ")
	fmt.Fprintf(&b, commitDurably, false)
	if _, err := c.Exec(ctx, b.String()); err != nil {
		return fmt.Errorf("set session limits: %w", err)
	}
	return nil
}

// leaked reports an error that only a session causes which others have used, too.
func leaked(err error) bool {
	switch sqlState(err) {
	case codeStatementThere, codeStatementGone:
		return true
	}
	return false
}
