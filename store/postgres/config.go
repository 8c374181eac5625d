package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// Config of a DB. The zero value of every field but URL and Cluster is its
// default.
type Config struct {
	// URL is a libpq connection string, postgres://user:password@host/database.
	// Several hosts with target_session_attrs=read-write follow a fail-over, and
	// search_path=name puts the tables into a schema of their own.
	URL string

	// Cluster returns the cluster id, which is part of every watermark's key; ""
	// while it is not known yet, and then nothing is written or read. It is
	// called from any goroutine.
	Cluster func() string

	// Start delays the first connection of Open until it is closed. nil connects at once.
	Start <-chan struct{}

	// Admit is asked whenever the DB has connected anew, and every few seconds, with what
	// Identity says of the database. It may wait. Its error keeps the DB from reading or
	// writing there, and from making tables, until a later attempt. nil admits every database.
	Admit func(ctx context.Context, identity string) error

	// TransferTarget is set for a DB that only receives a transfer, whose rate and times are not those of the fleet. Such a DB
	// keeps the layouts of the tables, writes no compressed batches, marks no late readings, and does not scan for series.
	TransferTarget bool

	// BatchWindow is how long shards may hold live rows back, to write each series as one batch; 0 turns that off. With it,
	// telemetry_1m is materialized only if MinuteRetention is set.
	BatchWindow time.Duration

	// LimitsInForce, unless nil, replaces the three retentions. Until it reports true, the DB deletes nothing by them and does not
	// change TimescaleDB's jobs.
	LimitsInForce func() (Limits, bool)

	// AcceptedVersion is a version of TimescaleDB that counts as tested, because the operator has tested it.
	AcceptedVersion string

	// Columnar defaults to ColumnarAuto, which also requires CompressAfter.
	Columnar ColumnarMode

	// Namespace of every batch; default 0. Batches of other namespaces are
	// refused: a namespace needs a schema (search_path) of its own.
	Namespace uint32

	// Conns bounds the connections to the server; default 4. Flushes take all of
	// them but one, queries at most half of them.
	Conns int

	// ConnectTimeout bounds one attempt to connect; default 5 s, or what the URL
	// says in connect_timeout.
	ConnectTimeout time.Duration

	// StatementTimeout bounds each statement on the server, the COPY of a whole
	// batch among them; default 60 s. One that is too short for a batch makes
	// every attempt at it fail.
	StatementTimeout time.Duration

	// LockTimeout bounds each wait for a lock on the server; default 10 s.
	LockTimeout time.Duration

	// IdleTimeout ends a transaction of ours that sends nothing for so long
	// (idle_in_transaction_session_timeout); default 10 s. It is how long a
	// paused leader can keep its successor from moving the watermark.
	IdleTimeout time.Duration

	// NetworkTimeout is how long sent bytes may stay unacknowledged before the
	// connection counts as dead, on both sides (tcp_user_timeout); default 10 s.
	NetworkTimeout time.Duration

	// Chunk is how much time a chunk of the hypertable, or a partition of the
	// plain table, covers; whole hours, default 7 days. It counts for chunks and
	// partitions that are made from now on. They are shorter at high ingest rates, and see PartitionLength.
	Chunk time.Duration

	// Retention is how long readings are kept, by their time; 0 keeps them for
	// ever. They go by whole chunks or partitions, so up to Chunk later;
	// TimescaleDB keeps them for 6 h at least.
	Retention time.Duration

	// ExpireFuture applies Retention, by their time of receipt, to readings that are dated more than a year ahead.
	ExpireFuture bool

	// LocalRetention is how long readings stay before they may move to the tier; 0 is for ever.
	LocalRetention time.Duration

	// ShortestRule, unless nil, returns the shortest retention rule in force, or 0 if there is none.
	ShortestRule func() time.Duration

	// KnownInTier reports which rows of a batch the tier has. nil finds none.
	KnownInTier func(context.Context, *telemetry.Batch) ([]bool, error)

	// AggregateRetention is Retention for the continuous aggregates; 0 keeps them
	// for ever. TimescaleDB only: without it they are views.
	AggregateRetention time.Duration

	// MinuteRetention takes the place of AggregateRetention for telemetry_1m, and is
	// no longer. With 0 that applies, except that minutes are kept for 7 days if both
	// other retentions are 0 and the database had no readings before schema version 12.
	MinuteRetention time.Duration

	// CompressAfter is how old a chunk is when TimescaleDB turns it into its
	// columnstore; 0 is never. For the aggregates it is a day at most.
	CompressAfter time.Duration

	// RefreshEvery is how often the continuous aggregates take in what is new or
	// late; default 1 min. What they lack meanwhile is computed when asked.
	RefreshEvery time.Duration

	// ManualMigrations leaves the schema to whoever calls Migrate: the DB waits,
	// unhealthy, until the schema is there. For nodes whose role owns nothing.
	ManualMigrations bool

	schema string // replaces the search_path of URL, see CheckVersion
}

const (
	day = 24 * time.Hour

	connsDefault            = 4
	connsLimit              = 64 // of the server's usual 100, which all nodes share
	connectTimeoutDefault   = 5 * time.Second
	statementTimeoutDefault = time.Minute
	lockTimeoutDefault      = 10 * time.Second
	idleTimeoutDefault      = 10 * time.Second
	networkTimeoutDefault   = 10 * time.Second
	chunkDefault            = 7 * day // TimescaleDB's own default
	chunkLimit              = 366 * day
	refreshDefault          = time.Minute
	policyMin               = time.Hour // of retention and compression
)

func (c Config) withDefaults() Config {
	set := func(d *time.Duration, to time.Duration) {
		if *d == 0 {
			*d = to
		}
	}
	if c.Conns == 0 {
		c.Conns = connsDefault
	}
	set(&c.StatementTimeout, statementTimeoutDefault)
	set(&c.LockTimeout, lockTimeoutDefault)
	set(&c.IdleTimeout, idleTimeoutDefault)
	set(&c.NetworkTimeout, networkTimeoutDefault)
	set(&c.Chunk, chunkDefault)
	set(&c.RefreshEvery, refreshDefault)
	return c
}

// Validate returns every problem of the configuration at once.
func (c Config) Validate() error {
	var errs []error
	if c.URL == "" {
		errs = append(errs, errors.New("database URL is empty: set postgres://user:password@host/database"))
	} else if _, err := parseURL(c.URL); err != nil {
		errs = append(errs, fmt.Errorf("database URL: %w", err))
	}
	if c.Cluster == nil {
		errs = append(errs, errors.New("cluster id is missing"))
	}
	if c.Conns < 0 || c.Conns > connsLimit {
		errs = append(errs, fmt.Errorf("connections %d: must be between 1 and %d, or 0 for the default", c.Conns, connsLimit))
	}
	for _, t := range []struct {
		name string
		d    time.Duration
	}{
		{"connect timeout", c.ConnectTimeout}, {"statement timeout", c.StatementTimeout}, {"lock timeout", c.LockTimeout},
		{"idle timeout", c.IdleTimeout}, {"network timeout", c.NetworkTimeout},
	} {
		if t.d < 0 || t.d > 0 && t.d < time.Millisecond || t.d > day {
			errs = append(errs, fmt.Errorf("%s %v: must be between 1ms and 24h, or 0 for the default", t.name, t.d))
		}
	}
	if c.Chunk < 0 || c.Chunk%time.Hour != 0 || c.Chunk > chunkLimit {
		errs = append(errs, fmt.Errorf("chunk %v: must be whole hours (1h, 168h), at most %v, or 0 for the default", c.Chunk, chunkLimit))
	}
	for _, p := range []struct {
		name string
		d    time.Duration
	}{{"retention", c.Retention}, {"aggregate retention", c.AggregateRetention}, {"minute retention", c.MinuteRetention}, {"compress after", c.CompressAfter}} {
		if p.d != 0 && p.d < policyMin || p.d%time.Second != 0 {
			errs = append(errs, fmt.Errorf("%s %v: must be whole seconds and at least %v, or 0 for never", p.name, p.d, policyMin))
		}
	}
	if !slices.Contains([]ColumnarMode{"", ColumnarAuto, ColumnarAlways, ColumnarNever}, c.Columnar) {
		errs = append(errs, fmt.Errorf("columnar %q: must be auto, always or never", c.Columnar))
	}
	if err := checkAcceptable(c.AcceptedVersion); err != nil && c.AcceptedVersion != "" {
		errs = append(errs, fmt.Errorf("accepted TimescaleDB %q: %w", c.AcceptedVersion, err))
	}
	if w := c.BatchWindow; w != 0 && (w < time.Second || w > time.Hour) {
		errs = append(errs, fmt.Errorf("batch window %v: must be between 1s and 1h, or 0 for none", w))
	}
	if r := c.RefreshEvery; r != 0 && (r < time.Second || r > day || r%time.Second != 0) {
		errs = append(errs, fmt.Errorf("aggregate refresh %v: must be whole seconds between 1s and 24h, or 0 for the default", r))
	}
	if c.AggregateRetention > 0 && c.MinuteRetention > c.AggregateRetention {
		errs = append(errs, fmt.Errorf("minute retention %v: must not be longer than the aggregate retention, %v", c.MinuteRetention, c.AggregateRetention))
	}
	if c.Retention > 0 && c.CompressAfter >= c.Retention {
		errs = append(errs, fmt.Errorf("compress after %v: readings are already dropped after %v", c.CompressAfter, c.Retention))
	}
	return errors.Join(errs...)
}
