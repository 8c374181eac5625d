package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// DB is a PostgreSQL or TimescaleDB database as the store of all shards.
type DB struct {
	logger *slog.Logger
	cfg    Config
	conn   *pgx.ConnConfig // for sessions of our own
	pooled *pgx.ConnConfig // for shared ones
	m      *metrics

	sockets  *sockets
	sessions atomic.Int32 // whose they are: sessionsOurs ...

	expiredLogged atomic.Int64 // time of the last log line of countExpired, in microseconds

	ctx    context.Context // ends with Close; every call ends with it
	cancel context.CancelFunc
	wg     sync.WaitGroup // the keeper
	closes sync.WaitGroup // connections that are still closing

	slots  chan struct{} // connections in use
	writes chan struct{} // of them, by flushes
	reads  chan struct{} // of them, by queries

	mu       sync.Mutex // a leaf: never held across I/O
	closed   bool
	ready    bool
	cause    error // why it is not ready; nil before the first attempt ended
	health   writeHealth
	changed  chan struct{} // closed when ready or cause changes
	wake     chan struct{} // wakes the keeper
	idle     []*conn
	identity string // see Identity
	layout   layout
	said     layout // what announce has told
	// aggregates is true while telemetry_1m and telemetry_1h are materialised.
	aggregates    bool
	apache        bool // the edition of TimescaleDB that has neither them nor jobs
	readable      catalogs
	version       string        // of TimescaleDB, or ""
	alarms        []alarm.Alarm // see Alarms
	userConflicts []string      // see noteConflicts
	expiryAlarms  []alarm.Alarm // see noteExpiry

	storedRate   atomic.Int64 // readings per second, see measureRate
	devicesFirst atomic.Bool  // see findDeviceDependents

	claims         claims
	ancestor       atomic.Pointer[func(telemetry.ShardID) (string, uint64)] // see SetAncestor
	foreign        atomic.Int64                                             // the note of laneForeign, as last read
	tier           atomic.Pointer[tierState]                                // see lastTier
	tierDeleted    atomic.Pointer[tierDeleted]
	partitions     partitions
	leases         leases
	combiner       combiner
	adapter        adapter
	chunks         chunkLists
	lag            lagMeter
	changes        changeMeter
	size           sizeCache
	maintained     time.Time // the keeper's: when it last looked after the partitions
	expiryFailures int       // the keeper's: passes of maintain that have failed in a row
	nextWatch      time.Time // the keeper's: when it next checks that telemetry has its readings
	monitor        monitor   // the keeper's

	inForce       atomic.Pointer[Limits] // see currentLimits
	policiesStale bool                   // the keeper's: the limits have changed since it configured the jobs

	checkedVersion atomic.Pointer[string] // see CheckVersion
	serverVersion  atomic.Int64           // server_version_num

	canaryOff atomic.Bool // set by tests that check the canary with a clock of their own
}

// Open returns a DB at once: it connects and migrates the schema behind the
// caller's back, again and again until that succeeds. Until then calls fail with
// store.ErrUnavailable and Health says why. Only a configuration that can never
// work makes Open fail.
func Open(logger *slog.Logger, reg prometheus.Registerer, cfg Config) (*DB, error) {
	db, err := newDB(context.Background(), logger, reg, cfg)
	if err != nil {
		return nil, err
	}
	conns := db.cfg.Conns
	db.slots, db.writes, db.reads = make(chan struct{}, conns), make(chan struct{}, max(1, conns-1)), make(chan struct{}, max(1, conns/2))
	db.changed, db.wake = make(chan struct{}), make(chan struct{}, 1)
	db.wg.Go(db.keep)
	return db, nil
}

// newDB returns a DB that can connect; everything of it ends with ctx.
func newDB(ctx context.Context, logger *slog.Logger, reg prometheus.Registerer, cfg Config) (*DB, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("database: %w", err)
	}
	cfg = cfg.withDefaults()
	ours, shared, err := cfg.parse()
	if err != nil {
		return nil, err
	}
	db := &DB{logger: logger, cfg: cfg, conn: ours, pooled: shared}
	db.m = newMetrics(reg, db.Health)
	db.ctx, db.cancel = context.WithCancel(ctx)
	db.sockets = newSockets(db.ctx, cfg)
	db.conn.DialFunc, db.pooled.DialFunc = db.sockets.dial, db.sockets.dial
	return db, nil
}

// forOnce returns a DB for a few calls, without a keeper; end ends it.
func forOnce(ctx context.Context, logger *slog.Logger, cfg Config) (*DB, error) {
	if cfg.Cluster == nil {
		cfg.Cluster = func() string { return "" } // nothing here needs it
	}
	return newDB(ctx, logger, nil, cfg)
}

func (db *DB) end() {
	db.cancel()
	db.sockets.cut()
	db.closes.Wait()
}

// Close ends what is under way, waits for it and closes the connections.
func (db *DB) Close() error {
	db.mu.Lock()
	again := db.closed
	db.closed = true
	db.mu.Unlock()
	if again {
		return nil
	}
	db.cancel()
	db.wg.Wait()
	for range cap(db.slots) { // whoever has one gives it back now
		db.slots <- struct{}{}
	}
	db.dropIdle()
	db.sockets.cut()
	db.closes.Wait()
	return nil
}

// errConnecting is the health of a DB whose first attempt to connect has not ended.
var errConnecting = fmt.Errorf("%w: not connected yet", store.ErrUnavailable)

// Connecting reports whether the first attempt to connect has not ended: nothing is wrong yet.
func (db *DB) Connecting() bool { return errors.Is(db.Health(), errConnecting) }

// Hypertable reports whether readings go into a TimescaleDB hypertable; false
// also while that is not known.
func (db *DB) Hypertable() bool {
	db.mu.Lock()
	defer db.mu.Unlock()
	return db.layout == layoutHypertable
}

func (db *DB) hasAggregates() bool {
	db.mu.Lock()
	defer db.mu.Unlock()
	return db.aggregates
}

// join makes a call's context end when the DB is closed.
func (db *DB) join(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(db.ctx, cancel)
	return ctx, func() { stop(); cancel() }
}

// cluster returns the cluster id, or an error while there is none.
func (db *DB) cluster() (string, error) {
	if id := db.cfg.Cluster(); id != "" {
		return id, nil
	}
	return "", fmt.Errorf("%w: the cluster id is not known yet", store.ErrUnavailable)
}

const (
	// retryMin doubles up to retryMax between attempts to connect: a server that
	// restarts is found soon, one that is down is not hammered by every node.
	retryMin = 50 * time.Millisecond
	retryMax = 2 * time.Second
	// pingInterval is how often an idle database is asked whether it is there.
	pingInterval = 5 * time.Second
)

// keep makes the DB ready whenever it is not.
func (db *DB) keep() {
	if db.cfg.Start != nil {
		select {
		case <-db.cfg.Start:
		case <-db.ctx.Done():
			return
		}
	}
	pause := time.Duration(0)
	tick := time.NewTicker(pingInterval)
	defer tick.Stop()
	for {
		db.mu.Lock()
		ready := db.ready
		db.mu.Unlock()
		if ready {
			pause = 0
			select {
			case <-db.ctx.Done():
				return
			case <-db.wake:
				db.readmit()
				if db.readOnly() {
					db.probe() // the server may be a standby now
				} else {
					db.followLimits()
				}
			case <-tick.C:
				db.readmit()
				db.probe()
				if db.readOnly() {
					continue
				}
				db.followLimits()
				db.followRate()
				db.maintain(time.Now())
				db.watch(time.Now())
				db.checkTimescale(time.Now())
				db.completeSeries(time.Now())
			}
			continue
		}
		select {
		case <-db.ctx.Done():
			return
		case <-db.wake:
		case <-time.After(pause):
		}
		pause = retry.Next(pause, retryMin, retryMax)
		db.connectAnew()
	}
}

// connectAnew examines the database as at the start. It is the keeper's.
func (db *DB) connectAnew() {
	db.loadLimits()
	if err := db.prepare(db.ctx); err != nil && db.ctx.Err() == nil {
		db.m.connectErrors.Inc()
		_ = db.unready(err) // it has logged it; waiting callers get it
	}
}

// Readmit makes the DB ask Config.Admit and Config.LimitsInForce again, because their answers may have changed.
func (db *DB) Readmit() {
	select {
	case db.wake <- struct{}{}:
	default:
	}
}

func (db *DB) readmit() {
	db.mu.Lock()
	ready, identity := db.ready, db.identity
	db.mu.Unlock()
	if !ready || db.cfg.Admit == nil {
		return
	}
	if err := db.cfg.Admit(db.ctx, identity); err != nil {
		_ = db.unready(err) // it has logged it
		db.dropIdle()
	}
}

// awaitReady returns when the DB is ready, or with the reason why it is not.
func (db *DB) awaitReady(ctx context.Context) error {
	for {
		db.mu.Lock()
		ready, cause, changed := db.ready, db.cause, db.changed
		db.mu.Unlock()
		switch {
		case ready:
			return nil
		case cause != nil:
			return cause
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return db.stopped(ctx)
		}
	}
}

// lost notes that there is no connection to be had and returns the error that
// says so.
func (db *DB) lost(err error) error {
	if db.ctx.Err() != nil {
		return ErrClosed
	}
	err = db.unready(err)
	db.dropIdle()
	db.Readmit()
	return err
}

// unready records why the DB is not ready; it logs when that is news.
func (db *DB) unready(err error) error {
	if err = explain(err); !isUnavailable(err) {
		err = fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
	db.mu.Lock()
	news := db.ready || db.cause == nil || db.cause.Error() != err.Error()
	db.ready, db.cause = false, err
	close(db.changed)
	db.changed = make(chan struct{})
	db.mu.Unlock()
	if news {
		db.logger.Warn("database is not available, rows are buffered in the log", "err", err)
	}
	return err
}

func (db *DB) nowReady(l layout, identity string) {
	db.mu.Lock()
	db.ready = true
	db.cause = nil
	db.layout = l
	db.identity = identity
	db.health.failure = lapsing{}
	close(db.changed)
	db.changed = make(chan struct{})
	db.mu.Unlock()
}
