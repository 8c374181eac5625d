package postgres

import (
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
)

// grace is what the client waits longer than the server's own timeout before it
// gives a statement up: the server's answer says more than ours.
const grace = 5 * time.Second

// bounded limits one statement: a server that is stopped but not gone answers
// nothing and resets nothing.
func (db *DB) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, db.cfg.StatementTimeout+grace)
}

// parse turns the configuration into those of pgx: for a session of our own, and for one
// that we share.
func (c Config) parse() (ours, shared *pgx.ConnConfig, err error) {
	if ours, err = parseURL(c.URL); err != nil {
		return nil, nil, err
	}
	switch {
	case c.ConnectTimeout > 0:
		ours.ConnectTimeout = c.ConnectTimeout
	case ours.ConnectTimeout == 0:
		ours.ConnectTimeout = connectTimeoutDefault
	}
	if ours.RuntimeParams["application_name"] == "" {
		ours.RuntimeParams["application_name"] = "sluice"
	}
	if c.schema != "" {
		ours.RuntimeParams["search_path"] = c.schema
	}
	ours.OnNotice = noticed
	shared = ours.Copy()
	if ours.DefaultQueryExecMode == pgx.QueryExecModeCacheStatement {
		// Each execution brings its statement along; the types of its values are remembered here.
		shared.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	}
	return ours, shared, nil
}

// sockets are the sockets to the server. pgx takes up to 15 s to ask a server
// that does not answer to cancel a statement; Close does not wait for that.
type sockets struct {
	dialer net.Dialer
	ctx    context.Context // the DB's

	mu   sync.Mutex
	open map[*socket]bool
}

type socket struct {
	net.Conn
	owner *sockets
}

func newSockets(ctx context.Context, c Config) *sockets {
	return &sockets{ctx: ctx, open: map[*socket]bool{}, dialer: net.Dialer{
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: c.NetworkTimeout, Interval: c.NetworkTimeout / 3, Count: 3},
		Control:         userTimeout(c.NetworkTimeout),
	}}
}

func (s *sockets) dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	c, err := s.dialer.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	opened := &socket{c, s}
	s.mu.Lock()
	s.open[opened] = true
	s.mu.Unlock()
	return opened, nil
}

// Close implements net.Conn.
func (c *socket) Close() error {
	c.owner.mu.Lock()
	delete(c.owner.open, c)
	c.owner.mu.Unlock()
	return c.Conn.Close()
}

// setUserTimeout changes how long the server may leave sent bytes unread or unacknowledged. It applies only to TCP on Linux.
func (c *conn) setUserTimeout(d time.Duration) {
	nc := c.PgConn().Conn()
	if secured, ok := nc.(*tls.Conn); ok {
		nc = secured.NetConn()
	}
	if s, ok := nc.(*socket); ok {
		nc = s.Conn
	}
	tcp, ok := nc.(*net.TCPConn)
	set := userTimeout(d)
	if !ok || set == nil {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = set("tcp", "", raw) // fails only on a closed connection, which the next statement reports
	}
}

// cut closes every socket. What is dialled after the DB's context has ended
// fails by itself.
func (s *sockets) cut() {
	s.mu.Lock()
	open := slices.Collect(maps.Keys(s.open))
	s.mu.Unlock()
	for _, c := range open {
		_ = c.Close() // nobody is left to use it
	}
}

// discard closes a connection and waits until nothing of it is left.
func (db *DB) discard(c *conn) {
	db.m.connections.Dec()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = c.Close(ctx) // it is gone either way
	db.closes.Go(func() { <-c.PgConn().CleanupDone() })
}

// withConn runs one short piece of work, which waits for its turn among the calls of a kind.
func (db *DB) withConn(ctx context.Context, kind chan struct{}, do func(ctx context.Context, c *conn, cluster string) error) (err error) {
	cluster, err := db.cluster()
	if err != nil {
		return err
	}
	ctx, cancel := db.join(ctx)
	defer cancel()
	c, err := db.acquire(ctx, kind)
	if err != nil {
		return err
	}
	defer func() { db.release(c, kind, err) }()
	ctx, done := db.bounded(ctx)
	defer done()
	return do(ctx, c, cluster)
}

// acquire waits for a turn among the calls of a kind and hands out a connection,
// which the caller gives back with release.
func (db *DB) acquire(ctx context.Context, kind chan struct{}) (*conn, error) {
	select {
	case kind <- struct{}{}:
	case <-ctx.Done():
		return nil, db.stopped(ctx)
	case <-db.ctx.Done():
		return nil, db.stopped(ctx)
	}
	c, err := db.acquireHeld(ctx)
	if err != nil {
		<-kind
	}
	return c, err
}

// acquireHeld is acquire for who has a turn already.
func (db *DB) acquireHeld(ctx context.Context) (*conn, error) {
	select {
	case db.slots <- struct{}{}:
	case <-ctx.Done():
		return nil, db.stopped(ctx)
	case <-db.ctx.Done():
		return nil, db.stopped(ctx)
	}
	c, err := db.idleOrNew(ctx)
	if err != nil {
		<-db.slots
	}
	return c, err
}

func (db *DB) stopped(ctx context.Context) error {
	if db.ctx.Err() != nil {
		return ErrClosed
	}
	return ctx.Err()
}

// idleMax is how long an idle connection is trusted without asking it.
const idleMax = time.Second

func (db *DB) idleOrNew(ctx context.Context) (*conn, error) {
	if err := db.awaitReady(ctx); err != nil {
		return nil, err
	}
	for {
		db.mu.Lock()
		n := len(db.idle) - 1
		if n < 0 {
			db.mu.Unlock()
			break
		}
		c := db.idle[n]
		db.idle = db.idle[:n]
		db.mu.Unlock()
		if time.Since(c.used) < idleMax {
			return c, nil
		}
		if err := db.ping(ctx, c); err == nil {
			return c, nil
		} else if ctx.Err() != nil {
			db.discard(c)
			return nil, err
		}
		db.discard(c)
	}
	c, err := db.dial(ctx)
	if err == nil {
		if err = db.same(c); err == nil {
			return c, nil
		}
		db.discard(c)
	}
	if ctx.Err() != nil {
		return nil, err
	}
	return nil, db.lost(err)
}

// same refuses a connection that leads to another database than those before it.
func (db *DB) same(c *conn) error {
	db.mu.Lock()
	defer db.mu.Unlock()
	if !SameDatabase(c.identity, db.identity) {
		return errOther
	}
	return nil
}

func (db *DB) ping(ctx context.Context, c *conn) error {
	ctx, cancel := context.WithTimeout(ctx, db.conn.ConnectTimeout)
	defer cancel()
	return c.Ping(ctx)
}

// release takes a connection and the turn back.
func (db *DB) release(c *conn, kind chan struct{}, err error) {
	defer func() { <-kind }()
	db.releaseHeld(c, err)
}

// releaseHeld takes a connection back. One that broke takes the idle ones with
// it: whatever happened to the server happened to them too.
func (db *DB) releaseHeld(c *conn, err error) {
	defer func() { <-db.slots }()
	if leaked(err) && db.sessions.Swap(sessionsProved) != sessionsProved {
		db.logger.Warn("database sessions are shared with other clients: disabling prepared statements and session settings", "err", err)
	}
	if leaked(err) {
		db.discard(c)
		db.dropIdle()
		return
	}
	if sqlState(err) == codeReadOnly || errors.Is(err, errReadOnly) {
		// A new session may reach a new primary, and does not keep a setting that has been reset since.
		db.discard(c)
		db.dropIdle()
		db.noteObstacle(errReadOnly)
		if sqlState(err) == codeReadOnly {
			db.Readmit()
		}
		return
	}
	if moved(err) {
		db.discard(c)
		_ = db.lost(err)
		return
	}
	if !c.IsClosed() && c.PgConn().TxStatus() == 'I' {
		c.used = time.Now()
		db.mu.Lock()
		open := !db.closed
		if open {
			db.idle = append(db.idle, c)
		}
		db.mu.Unlock()
		if open {
			return
		}
	}
	db.discard(c)
	db.dropIdle()
}

func (db *DB) dropIdle() {
	db.mu.Lock()
	idle := db.idle
	db.idle = nil
	db.mu.Unlock()
	for _, c := range idle {
		db.discard(c)
	}
}
