package postgres

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"text/template"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/store"
)

//go:embed migrations/*.sql
var migrationFiles embed.FS

const (
	// versionTable holds the number of the last migration.
	versionTable = "sluice_schema_version"
	// schemaVersion is that of the newest file in migrations.
	schemaVersion = 37
	// serverVersionMin is 14: the first with date_bin.
	serverVersionMin = 140000
	// newServerVersionMin is the oldest that pgx supports. Existing databases keep opening on an older one.
	newServerVersionMin = 150000
	// migrateTimeout bounds all migrations together, which no statement timeout
	// does: an index over a large table takes its time.
	migrateTimeout = time.Hour
	// migrationLock is the advisory lock of the migrations, an arbitrary number that
	// earlier versions use, too.
	migrationLock = 9628173550095224
	// partitionLock is the advisory lock under which partitions are made; an
	// arbitrary number.
	partitionLock = 7331840215562931
)

// layout is what telemetry is.
type layout int

const (
	layoutUnknown layout = iota
	layoutHypertable
	layoutPartitioned
	layoutOther // the user's own table or view
)

// identifier is a schema name that needs no quotes anywhere.
var identifier = regexp.MustCompile(`^[a-z_][a-z0-9_]*$`)

func isUnavailable(err error) bool { return errors.Is(err, store.ErrUnavailable) }

// Migrate brings the schema up to date and returns: for an owner role of its own
// (the nodes then run with ManualMigrations and a role that only writes). It may
// run at any time, and in several processes at once.
func Migrate(ctx context.Context, logger *slog.Logger, cfg Config) error {
	cfg.ManualMigrations = false // this is what the nodes wait for
	db, err := forOnce(ctx, logger, cfg)
	if err != nil {
		return err
	}
	defer db.end()
	return db.migrateAndSettle(ctx)
}

func (db *DB) migrateAndSettle(ctx context.Context) error {
	if err := db.migrate(ctx); err != nil {
		return err
	}
	c, err := db.dial(ctx)
	if err != nil {
		return err
	}
	defer db.discard(c)
	l, err := db.inspect(ctx, c)
	if err != nil {
		return err
	}
	return db.settle(ctx, c, l)
}

// prepare connects, examines the server, migrates when it must, and makes the DB
// ready.
func (db *DB) prepare(ctx context.Context) error {
	c, err := db.dial(ctx)
	if err != nil {
		return err
	}
	identity := c.identity
	if db.cfg.Admit != nil {
		if err := db.cfg.Admit(ctx, identity); err != nil {
			db.discard(c)
			return err
		}
	}
	var version int
	// As a transaction, because not every pooler can have them.
	err = pgx.BeginTxFunc(ctx, c.Conn, c.transaction(pgx.TxOptions{}), func(pgx.Tx) (err error) {
		version, err = db.examine(ctx, c)
		return err
	})
	if err == nil && version < schemaVersion {
		db.discard(c)
		if db.cfg.ManualMigrations {
			return fmt.Errorf("schema version is %d, but this program is newer and needs %d: migrate as the owner of the tables (sluice database migrate)", version, schemaVersion)
		}
		if err := db.migrate(ctx); err != nil {
			return err
		}
		if c, err = db.dial(ctx); err != nil {
			return err
		}
		if !SameDatabase(c.identity, identity) {
			err = errOther
		}
	}
	var l layout
	if err == nil {
		l, err = db.inspect(ctx, c)
	}
	var obstacle error
	if err == nil {
		obstacle, err = db.checkWritable(ctx, c)
	}
	if err == nil {
		err = db.findDeviceDependents(ctx, c)
	}
	if err == nil && l == layoutPartitioned {
		if failed := db.measureRate(ctx, c); sqlState(failed) == "" { // maintain repeats it, and logs the server's error
			err = failed
		}
	}
	readOnly := errors.Is(obstacle, errReadOnly) // queries work, and probe repeats all this when writes do
	if err == nil {
		err = db.settle(ctx, c, l)
		if errors.Is(err, errPolicies) && (readOnly || sqlState(err) == codeDiskFull) {
			db.policiesStale = true
			err = nil
		}
		if errors.Is(err, errPolicies) && !passing(err) {
			db.logger.Warn("TimescaleDB's jobs or chunks do not match the configuration: run sluice database migrate as the owner of the tables", "err", err)
			err = nil
		}
	}
	if err == nil {
		err = db.prepareLayouts(ctx, c, l)
	}
	if err == nil && !readOnly {
		_, err = db.findReadings(ctx, c, l, time.Now())
	}
	db.discard(c)
	if err != nil {
		return err
	}
	db.leases.forgetAll()
	db.noteObstacle(obstacle)
	db.nowReady(l, identity)
	db.announce(l, version)
	return nil
}

// settle sets up what is not part of the migrations because it follows the
// configuration.
func (db *DB) settle(ctx context.Context, c *conn, l layout) error {
	columnstore, err := db.columnstore(ctx, c, l)
	licensed := true
	if err == nil && l == layoutHypertable {
		licensed, err = community(ctx, c.Conn)
	}
	if err == nil && l == layoutHypertable {
		err = db.probeCatalogs(ctx, c)
	}
	if err == nil && l == layoutHypertable {
		err = db.readCheckedVersion(ctx, c)
	}
	if err != nil {
		return err
	}
	db.mu.Lock()
	db.aggregates = columnstore
	db.apache = !licensed
	db.version = c.version
	db.mu.Unlock()
	if l != layoutHypertable || db.cfg.ManualMigrations {
		return nil
	}
	if err := db.noteConflicts(ctx, c); passing(err) { // before the policies apply a new retention
		return err
	}
	if err := db.applyPolicies(ctx, c, columnstore); err != nil {
		return fmt.Errorf("%w: %w", errPolicies, err)
	}
	return nil
}

// errPolicies marks what a node can do without, and an owner who migrates cannot.
var errPolicies = errors.New("configure TimescaleDB's jobs")

// examine refuses servers that cannot work and returns the version of the
// schema, 0 when there is none.
func (db *DB) examine(ctx context.Context, c *conn) (version int, err error) {
	ctx, cancel := db.bounded(ctx)
	defer cancel()
	var number int
	var encoding string
	var standby, there bool
	err = c.QueryRow(ctx, `select current_setting('server_version_num')::int, current_setting('server_encoding'),
		pg_is_in_recovery(), to_regclass($1) is not null`, versionTable).Scan(&number, &encoding, &standby, &there)
	db.serverVersion.Store(int64(number))
	switch {
	case err != nil:
		return 0, fmt.Errorf("examine the server: %w", err)
	case number < serverVersionMin, number < newServerVersionMin && !there:
		return 0, fmt.Errorf("server version %d.%d is too old: version 15 or later is needed", number/10000, number%10000)
	case encoding != "UTF8":
		return 0, fmt.Errorf("the database is encoded as %s: create it with encoding 'UTF8'", encoding)
	case standby:
		return 0, errStandby
	case !there:
		return 0, nil
	}
	if err := c.QueryRow(ctx, "select version from "+versionTable).Scan(&version); err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return 0, fmt.Errorf("read the schema version: %w", err)
	}
	return version, nil
}

// inspect finds out what telemetry is and which partitions it has.
func (db *DB) inspect(ctx context.Context, c *conn) (layout, error) {
	ctx, cancel := db.bounded(ctx)
	defer cancel()
	var kind string
	var hypertable bool
	err := c.QueryRow(ctx, `select relkind::text, exists (select from pg_trigger t where t.tgrelid = r.oid and t.tgname = 'ts_insert_blocker')
		from pg_class r where oid = to_regclass('telemetry')`).Scan(&kind, &hypertable)
	if errors.Is(err, pgx.ErrNoRows) {
		return 0, errors.New("table telemetry is missing although a schema version is recorded: undo its renaming, or restore it from a backup")
	}
	if err != nil {
		return 0, fmt.Errorf("inspect table telemetry: %w", err)
	}
	switch {
	case kind == "p":
		return layoutPartitioned, db.partitions.load(ctx, c)
	case hypertable || db.isHypertable(ctx, c):
		return layoutHypertable, nil
	}
	return layoutOther, nil
}

// isHypertable asks TimescaleDB, whose newer versions have no trigger to tell.
func (db *DB) isHypertable(ctx context.Context, c *conn) bool {
	var yes bool
	err := c.QueryRow(ctx, `select exists (select from timescaledb_information.hypertables
		where hypertable_name = 'telemetry' and to_regclass(format('%I.%I', hypertable_schema, hypertable_name)) = to_regclass('telemetry'))`).Scan(&yes)
	return err == nil && yes // an error: there is no TimescaleDB
}

// announce says what the database is, and what is missing in it: once, not at
// every connection.
func (db *DB) announce(l layout, version int) {
	db.mu.Lock()
	said := db.said == l
	db.said = l
	aggregates, apache := db.aggregates, db.apache
	installed := db.version != ""
	db.mu.Unlock()
	if said {
		db.logger.Info("database is ready again")
		return
	}
	switch l {
	case layoutHypertable:
		db.logger.Info("database is ready", "telemetry", "hypertable")
		switch {
		case apache:
			db.logger.Warn("this TimescaleDB is the Apache edition: readings are not compressed (store.compress_after), and minute and hour aggregates are computed at query time (store.aggregate_retention, store.aggregate_refresh); the nodes drop old chunks themselves")
		case !aggregates:
			db.logger.Warn("no continuous aggregates are available: the tables were created without them (by the Apache edition), or the role cannot read telemetry_1m and telemetry_1h (docs/guides/database.md); aggregates are computed from the readings")
		}
	case layoutPartitioned:
		db.logger.Info("database is ready", "telemetry", "partitioned table")
		reason := "TimescaleDB is not installed in this database"
		if installed {
			reason = "the tables were created without TimescaleDB"
		}
		db.logger.Warn(reason + ": readings are stored uncompressed in plain partitions, and aggregates are computed at query time")
	default:
		db.logger.Info("database is ready", "telemetry", "user-defined table or view")
	}
	if version > schemaVersion {
		db.logger.Warn("the schema is newer than this program: a newer release has migrated it, upgrade this node", "have", version, "known", schemaVersion)
	}
}

// migrate runs what is missing. Each migration is a transaction with the lock in it, which a
// pooler cannot take apart: of several nodes one works and the others find it done.
func (db *DB) migrate(ctx context.Context) error { return db.migrateTo(ctx, schemaVersion) }

func (db *DB) migrateTo(ctx context.Context, target int) error {
	ctx, cancel := context.WithTimeout(ctx, migrateTimeout)
	defer cancel()
	c, err := db.connect(ctx)
	if err != nil {
		return err
	}
	defer db.discard(c)
	if err := db.checkActive(ctx, c); err != nil {
		return explain(err)
	}
	schema, err := currentSchema(ctx, c.Conn)
	if err != nil {
		return err
	}
	if err := db.offerTimescale(ctx, c.Conn); err != nil {
		return err
	}
	for more := true; more; {
		// An index over a large table takes its time.
		o := pgx.TxOptions{BeginQuery: "begin; set local statement_timeout = 0; set local lock_timeout = 0; set local idle_in_transaction_session_timeout = 0"}
		err := pgx.BeginTxFunc(ctx, c.Conn, o, func(tx pgx.Tx) (err error) {
			more, err = db.migrateOne(ctx, tx, schema+"."+versionTable, func(version int) (name, sql string, err error) {
				if version >= target {
					return "", "", nil // done, maybe by a node of a newer version
				}
				taken, err := takenNames(ctx, tx.Conn(), version+1)
				if err != nil {
					return "", "", err
				}
				if len(taken) > 0 {
					return "", "", errNameTaken(strings.Join(taken, ", "))
				}
				kind, err := findTableKind(ctx, tx, version)
				if err != nil {
					return "", "", err
				}
				return db.renderMigration(version+1, schema, kind)
			})
			return err
		})
		if err != nil {
			return fmt.Errorf("migrate the database: %w", err)
		}
	}
	return nil
}

const setIdentity = `do $$ begin
	if (select relreplident = 'd' from pg_class where oid = '%[1]s'::regclass) then
		alter table %[1]s replica identity full;
	end if; end $$`

// migrateOne runs the migration that follows the version of the schema; next returns it, ""
// if there is none.
func (db *DB) migrateOne(ctx context.Context, tx pgx.Tx, table string, next func(version int) (name, sql string, err error)) (more bool, err error) {
	if _, err := tx.Exec(ctx, fmt.Sprintf("select pg_advisory_xact_lock(%d)", migrationLock)); err != nil {
		return false, fmt.Errorf("wait for other nodes: %w", err)
	}
	// No to_regclass here: it may remember from before the lock that there is no such table.
	if _, err := tx.Exec(ctx, fmt.Sprintf("create table if not exists %[1]s (version int4 not null); insert into %[1]s select 0 where not exists (select from %[1]s)", table)); err != nil {
		return false, fmt.Errorf("create the schema version table: %w", err)
	}
	version := 0
	if err := tx.QueryRow(ctx, "select version from "+table).Scan(&version); err != nil {
		return false, fmt.Errorf("read the schema version: %w", err)
	}
	name, sql, err := next(version)
	if err != nil || name == "" {
		return false, err
	}
	// Without an identity, a publication of all tables would prevent the update of the version.
	if _, err := tx.Exec(ctx, fmt.Sprintf(setIdentity, table)); err != nil {
		return false, fmt.Errorf("set the replica identity of %s: %w", table, err)
	}
	db.m.migrationsDone.Inc()
	db.logger.Info("migrating the database", "migration", name)
	if _, err := tx.Exec(ctx, sql); err != nil {
		return false, fmt.Errorf("%s: %w", name, err)
	}
	if _, err := tx.Exec(ctx, fmt.Sprintf("update %s set version = %d", table, version+1)); err != nil {
		return false, fmt.Errorf("write the schema version: %w", err)
	}
	return true, nil
}

// beforeMigration has the statements that precede a released migration in its transaction. They record a fact that later
// migrations can no longer find out.
var beforeMigration = map[int]string{
	// The database has been in use before version 1.2, so late readings keep invalidating their period.
	26: `alter table %[1]s add column if not exists invalidate_late boolean not null default false;
		update %[1]s set invalidate_late = exists (select from flush_watermarks);`,
}

var parseMigrations = sync.OnceValues(func() (*template.Template, error) {
	return template.ParseFS(migrationFiles, "migrations/*.sql")
})

func migrationName(number int) string {
	entries, _ := migrationFiles.ReadDir("migrations") // embedded, and in the order of their numbers
	return entries[number-1].Name()
}

// renderMigration returns the file name and the statements of a migration.
func (db *DB) renderMigration(number int, schema string, kind tableKind) (name, sql string, err error) {
	files, err := parseMigrations()
	if err != nil {
		return "", "", fmt.Errorf("read migrations: %w", err)
	}
	var b strings.Builder
	if before := beforeMigration[number]; before != "" {
		fmt.Fprintf(&b, before, schema+"."+versionTable)
	}
	name = migrationName(number)
	err = files.ExecuteTemplate(&b, name, map[string]any{
		"schema": schema, "extension": kind.extension, "hypertable": kind.hypertable, "columnstore": kind.columnstore,
		"hours": int(db.cfg.Chunk / time.Hour), "lock": partitionLock, "views": aggregateViews,
	})
	return name, b.String(), err
}

// currentSchema returns the schema of the tables.
func currentSchema(ctx context.Context, c *pgx.Conn) (string, error) {
	var schema *string
	if err := c.QueryRow(ctx, "select current_schema()").Scan(&schema); err != nil {
		return "", fmt.Errorf("find the schema: %w", err)
	}
	if schema == nil {
		return "", errors.New("the search_path contains no existing schema: create it, or correct search_path in the URL")
	}
	if !identifier.MatchString(*schema) {
		return "", fmt.Errorf("schema %q: use a name of lower case letters, digits and underscores", *schema)
	}
	return *schema, nil
}

// offerTimescale creates the TimescaleDB extension where that is possible, unless the table telemetry exists already.
func (db *DB) offerTimescale(ctx context.Context, c *pgx.Conn) error {
	if exists, err := hasRelation(ctx, c, "telemetry"); err != nil || exists {
		return err
	}
	schema, available, err := extension(ctx, c)
	if err != nil || schema != "" || !available {
		return err
	}
	failed := db.createExtension(ctx)
	if failed != nil && passing(failed) {
		return fmt.Errorf("create extension timescaledb: %w", failed)
	}
	if schema, _, err = extension(ctx, c); err != nil || schema != "" {
		return err // made by us, or by another node meanwhile
	}
	db.logger.Warn("TimescaleDB is available but cannot be used, falling back to plain partitions: load it (shared_preload_libraries) and run CREATE EXTENSION timescaledb as a superuser before the tables are created", "err", failed)
	return nil
}

// createExtension has a connection of its own: without the preloaded library
// the server ends the session.
func (db *DB) createExtension(ctx context.Context) error {
	c, err := db.connect(ctx)
	if err != nil {
		return err
	}
	defer db.discard(c)
	_, err = c.Exec(ctx, "create extension if not exists timescaledb")
	return err
}

func extension(ctx context.Context, c *pgx.Conn) (schema string, available bool, err error) {
	err = c.QueryRow(ctx, `select
		coalesce((select quote_ident(n.nspname) from pg_extension e join pg_namespace n on n.oid = e.extnamespace where e.extname = 'timescaledb'), ''),
		exists (select from pg_available_extensions where name = 'timescaledb')`).Scan(&schema, &available)
	if err != nil {
		return "", false, fmt.Errorf("check for TimescaleDB: %w", err)
	}
	return schema, available, nil
}
