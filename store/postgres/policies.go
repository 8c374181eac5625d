package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// aggregateView is a view of migration 003.
type aggregateView struct {
	Name string
	Step time.Duration
}

// aggregateViews, the finest first. Their steps divide each other.
var aggregateViews = []aggregateView{{"telemetry_1m", time.Minute}, {"telemetry_1h", time.Hour}}

// community reports whether the extension may have continuous aggregates and a
// columnstore, which its Apache edition refuses.
func community(ctx context.Context, c *pgx.Conn) (bool, error) {
	var license *string
	if err := c.QueryRow(ctx, "select current_setting('timescaledb.license', true)").Scan(&license); err != nil {
		return false, fmt.Errorf("read TimescaleDB's license: %w", err)
	}
	return license != nil && *license == "timescale", nil
}

// columnstore reports whether migration 003 has made continuous aggregates that this role can read.
func (db *DB) columnstore(ctx context.Context, c *conn, l layout) (bool, error) {
	if l != layoutHypertable {
		return false, nil
	}
	ctx, cancel := db.bounded(ctx)
	defer cancel()
	var n int
	err := c.QueryRow(ctx, `select count(*) from timescaledb_information.continuous_aggregates
		where case when view_schema = current_schema() and view_name = any($1) then has_table_privilege(format('%I.%I', view_schema, view_name), 'select') end`,
		[]string{aggregateViews[0].Name, aggregateViews[1].Name}).Scan(&n)
	switch {
	case err != nil && sqlState(err) == "":
		return false, fmt.Errorf("check for continuous aggregates: %w", err)
	case err != nil:
		return false, nil //nolint:nilerr // a TimescaleDB of another kind: everything works without
	}
	return n == len(aggregateViews), nil
}

// policy is a background job of TimescaleDB that follows the configuration.
type policy struct {
	proc   string // of the job
	rel    string // the table or view it belongs to
	want   []setting
	config string        // further members of the job's configuration, as JSON; "" for none
	every  time.Duration // between two runs; 0: TimescaleDB decides
	on     bool
	add    string // $1, $2: the settings
	remove string
}

// setting is an interval of a job's configuration; 0 is null there.
type setting struct {
	key string
	d   time.Duration
}

const (
	// minuteRetentionDefault keeps 90 days at a message a minute below 35 B per reading on every day of the week.
	minuteRetentionDefault = 7 * day
	// aggregateCompressAfter is short because an uncompressed minute takes more room than a reading.
	aggregateCompressAfter = day
	// dailyChunksMax is the longest retention of minutes with a chunk for each day. A statement
	// without a period locks all chunks.
	dailyChunksMax = 90 * day
	// hourChunkMin gives a series of hours enough rows for a compressed batch.
	hourChunkMin = 28 * day
)

// history is the part of a database's state that its jobs depend on.
type history struct {
	keepMinutes bool          // see migration 012
	longChunk   time.Duration // length of the chunk of minutes in use, if it is from before that migration
	complete    time.Duration // how far back no readings have been dropped by an earlier retention; 0: all the way
	rule        time.Duration // the shortest retention rule so far; 0: none
	release     release
	minutesUsed bool     // by a continuous aggregate of a user
	tables      []string // the hypertables other than telemetry
}

const selectHistory = `select keep_minutes, coalesce(now() - greatest(expired_before, (select max(horizon) from sluice_tier)), '0'), coalesce((select max(c.range_end - c.range_start)
	from timescaledb_information.continuous_aggregates a join timescaledb_information.chunks c
		on (c.hypertable_schema, c.hypertable_name) = (a.materialization_hypertable_schema, a.materialization_hypertable_name)
	where a.view_schema = current_schema() and a.view_name = $1 and now() between c.range_start and c.range_end and c.range_end - c.range_start > $2), '0'),
	exists (select from timescaledb_information.continuous_aggregates a join timescaledb_information.continuous_aggregates own
		on (own.hypertable_schema, own.hypertable_name) = (a.materialization_hypertable_schema, a.materialization_hypertable_name)
		where a.view_schema = current_schema() and a.view_name = $1), coalesce((select prepared_rule from sluice_refresh), '0')
	from ` + versionTable

// keepsView is how long an aggregate is kept, 0 for ever.
func (db *DB) keepsView(v aggregateView, h history) time.Duration {
	if v.Step != time.Minute {
		return db.currentLimits().Aggregates
	}
	keep := cmp.Or(db.currentLimits().Minutes, db.currentLimits().Aggregates)
	if keep == 0 && !h.keepMinutes {
		return minuteRetentionDefault
	}
	return keep
}

// viewChunk is the length of the chunks of an aggregate.
func (db *DB) viewChunk(v aggregateView, h history) time.Duration {
	if v.Step != time.Minute {
		return max(db.cfg.Chunk, hourChunkMin)
	}
	if keep := db.keepsView(v, h); keep > 0 && keep <= dailyChunksMax {
		return day
	}
	return max(db.cfg.Chunk, day)
}

func (db *DB) policies(h history) []policy {
	list := []policy{firstCompression("telemetry", db.cfg.CompressAfter, h.release), retention("telemetry", db.Retention())}
	for _, table := range h.tables {
		p := firstCompression(table, db.cfg.CompressAfter, h.release)
		p.on = p.on && table != tableNames[tableChanges] // see sluice_compress_chunk
		list = append(list, p)
	}
	for _, v := range aggregateViews {
		after := min(db.cfg.CompressAfter, aggregateCompressAfter)
		if after > 0 && v.Step == time.Minute && h.longChunk > 0 {
			after = -h.longChunk // its end may be ten weeks away: compress it while it fills
		}
		list = append(list, retention(v.Name, db.keepsView(v, h)), db.refresh(v, h), compression(v.Name, after))
	}
	return list
}

func compression(rel string, after time.Duration) policy {
	return policy{
		proc: "policy_compression", rel: rel, want: []setting{{"compress_after", after}}, on: after != 0,
		add:    fmt.Sprintf("select add_compression_policy('%s', compress_after => $1::interval)", rel),
		remove: fmt.Sprintf("select remove_compression_policy('%s')", rel),
	}
}

// firstCompression leaves compressed chunks to sluice_compress, because TimescaleDB's policy would sort their batches.
func firstCompression(table string, after time.Duration, r release) policy {
	p := compression(table, after)
	if r >= releaseDirectCompression {
		p.config = `{"recompress": false}`
	}
	return p
}

// retentionMin is the least after which TimescaleDB drops a chunk: the refresh of the
// hours needs some of them.
const retentionMin = 6 * time.Hour

func retention(rel string, d time.Duration) policy {
	return policy{
		proc: "policy_retention", rel: rel, want: []setting{{"drop_after", max(d, retentionMin)}}, on: d > 0,
		add:    fmt.Sprintf("select add_retention_policy('%s', drop_after => $1::interval)", rel),
		remove: fmt.Sprintf("select remove_retention_policy('%s')", rel),
	}
}

const refreshProc = "policy_refresh_continuous_aggregate"

// refresh materialises all but the youngest buckets, a day in each transaction. TimescaleDB's
// default of ten buckets takes 13,000 transactions for the minutes of 90 days.
func (db *DB) refresh(v aggregateView, h history) policy {
	every := max(db.cfg.RefreshEvery, v.Step/2)
	var config, batches string
	if h.release >= releaseBatches {
		config = fmt.Sprintf(`{"buckets_per_batch": %d}`, day/v.Step)
		batches = fmt.Sprintf(", buckets_per_batch => %d, max_batches_per_execution => 0", day/v.Step)
	}
	materialized := v.Step != time.Minute || db.cfg.BatchWindow == 0 || db.currentLimits().Minutes > 0 || h.minutesUsed
	return policy{
		proc: refreshProc, rel: v.Name, every: every, on: materialized, config: config,
		want: []setting{{"end_offset", db.refreshEnd(v)}, {"start_offset", db.refreshStart(v, h)}},
		add: fmt.Sprintf("select add_continuous_aggregate_policy('%s', start_offset => $2::interval, end_offset => $1::interval, schedule_interval => interval '%d seconds'%s)",
			v.Name, int64(every/time.Second), batches),
		remove: fmt.Sprintf("select remove_continuous_aggregate_policy('%s')", v.Name),
	}
}

// refreshEnd is the age from which buckets are materialized. With a batch window, that waits for the live readings of all shards.
func (db *DB) refreshEnd(v aggregateView) time.Duration {
	if db.cfg.BatchWindow > 0 {
		return (db.cfg.BatchWindow + 2*hourEndedAfter).Truncate(time.Second)
	}
	return 2 * v.Step
}

// refreshStart is how far back a refresh looks, 0 for all the way: not at what a
// retention has dropped or is about to. Refreshing what has no readings any more
// would empty the aggregates of it, and what is older than aggregates are kept
// would come back as a few buckets among many that are gone.
func (db *DB) refreshStart(v aggregateView, h history) time.Duration {
	keep := time.Duration(0)
	// In whole hours, so that nodes which start together agree.
	for _, d := range []time.Duration{db.Retention(), db.cfg.LocalRetention, db.keepsView(v, h), h.rule, h.complete.Truncate(time.Hour)} {
		if d > 0 && (keep == 0 || d < keep) {
			keep = max(d, retentionMin)
		}
	}
	return keep - min(keep/4, day)
}

// beginPolicies takes the lock, and makes TimescaleDB's functions visible if the search_path has only Sluice's schema.
const beginPolicies = `select pg_advisory_xact_lock($1), set_config('search_path', current_setting('search_path') || ', ' || extnamespace::regnamespace, true)
	from pg_extension where extname = 'timescaledb'`

// applyPolicies makes TimescaleDB's jobs what the configuration says, under a
// lock, so that nodes that start together do not make them twice.
func (db *DB) applyPolicies(ctx context.Context, c *conn, aggregates bool) error {
	ctx, cancel := db.bounded(ctx)
	defer cancel()
	return pgx.BeginTxFunc(ctx, c.Conn, c.transaction(pgx.TxOptions{IsoLevel: pgx.ReadCommitted}), func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, beginPolicies, int64(partitionLock)); err != nil {
			return err
		}
		tables, err := db.applyChunks(ctx, tx)
		if err != nil || !aggregates || !db.limitsKnown() {
			return err
		}
		if err := noteExpired(ctx, tx, enforced(db.Retention())); err != nil {
			return fmt.Errorf("record which readings have expired: %w", err)
		}
		h := history{release: c.timescale, tables: tables}
		if err := tx.QueryRow(ctx, selectHistory, aggregateViews[0].Name, max(db.cfg.Chunk, day)).Scan(&h.keepMinutes, &h.complete, &h.longChunk, &h.minutesUsed, &h.rule); err != nil {
			return fmt.Errorf("inspect aggregates: %w", err)
		}
		if _, err := tx.Exec(ctx, "update sluice_refresh set minutes_optional = $1 where minutes_optional <> $1", db.minutesOptional(h)); err != nil {
			return fmt.Errorf("record whether minutes must be stored: %w", err)
		}
		if err := db.applyJobSettings(ctx, tx, c.version); err != nil {
			return err
		}
		for _, v := range aggregateViews {
			if err := db.applyChunk(ctx, tx, v.Name, db.viewChunk(v, h)); err != nil {
				return err
			}
			if err := invalidateExpired(ctx, tx, v, db.keepsView(v, h)); err != nil {
				return fmt.Errorf("mark the expired part of %s for a refresh: %w", v.Name, err)
			}
		}
		for _, p := range db.policies(h) {
			if err := p.apply(ctx, tx); err != nil {
				return fmt.Errorf("%s of %s: %w", p.proc, p.rel, err)
			}
		}
		if h.release >= releaseDirectCompression {
			if _, err := tx.Exec(ctx, postponeCompressionPolicies, tableNames[:]); err != nil {
				return fmt.Errorf("postpone the compression policies: %w", err)
			}
		}
		if _, err := tx.Exec(ctx, scheduleMaintenance); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, shortenAggregateRetry); err != nil {
			return fmt.Errorf("set the retry period of %s: %w", aggregateProc, err)
		}
		return nil
	})
}

// postponeCompressionPolicies leaves the tables to sluice_compress, which reads its age limit from these policies. A run of theirs would
// hide rows from a report or dump that has already begun. They stay scheduled, because version 1.3 raises an alarm for a paused job.
const postponeCompressionPolicies = `select alter_job(job_id, next_start => now() + interval '100 years') from timescaledb_information.jobs
	where proc_name = 'policy_compression' and hypertable_schema = current_schema() and hypertable_name = any($1)
		and (next_start > now() + interval '50 years') is not true and pg_has_role(owner::oid, 'usage')`

const aggregateProc = "sluice_aggregate"

// ownJobs are the procedures that the migrations create.
var ownJobs = []policy{{proc: "sluice_compress", rel: "telemetry", on: true}, {proc: aggregateProc, rel: "telemetry", on: true}}

// scheduleMaintenance adds ownJobs, and sets the segments of a table that has just become a hypertable.
const scheduleMaintenance = `select add_job(name::regproc, '1 minute', fixed_schedule => false) from unnest(array['sluice_compress', 'sluice_aggregate']) name
	where not exists (select from timescaledb_information.jobs where proc_schema = current_schema() and proc_name = name);
	select sluice_set_segments(), sluice_schedule_minutes()`

// shortenAggregateRetry replaces TimescaleDB's default retry period, but not an operator's. sluice_aggregate fails if it meets
// a running refresh, and cannot catch that error, because a refresh commits. Expiry and the tier wait for the job.
// The scheduler multiplies the period by up to 20 failures, so a broken job still ends up at one attempt in five minutes.
const shortenAggregateRetry = `select alter_job(job_id, retry_period => '15 seconds') from timescaledb_information.jobs
	where proc_schema = current_schema() and proc_name = 'sluice_aggregate' and retry_period = '5 minutes' and pg_has_role(owner::oid, 'usage')`

// applyChunks applies Config.Chunk to all hypertables, and lists those other than telemetry.
func (db *DB) applyChunks(ctx context.Context, tx pgx.Tx) (others []string, err error) {
	var adaptive bool
	if err := tx.QueryRow(ctx, "select to_regclass('sluice_layout') is not null").Scan(&adaptive); err != nil {
		return nil, fmt.Errorf("look for sluice_layout: %w", err)
	}
	if !adaptive {
		return nil, db.applyChunk(ctx, tx, "telemetry", db.partitionLength(true))
	}
	for table, name := range tableNames {
		var length time.Duration
		var compressed bool
		err := tx.QueryRow(ctx, `update sluice_layout set chunk_max = $2 where name = $1 returning least(chunk, chunk_max), exists (
			select from timescaledb_information.hypertables where hypertable_schema = current_schema() and hypertable_name = $1 and compression_enabled)`,
			name, db.cfg.Chunk).Scan(&length, &compressed)
		if err != nil {
			return nil, fmt.Errorf("record the chunk length of %s: %w", name, err)
		}
		if err := db.applyChunk(ctx, tx, name, length); err != nil {
			return nil, err
		}
		if compressed && table != tableReadings {
			others = append(others, name)
		}
	}
	return others, nil
}

// applyChunk sets the length of the next chunks of a table or an aggregate.
func (db *DB) applyChunk(ctx context.Context, tx pgx.Tx, rel string, length time.Duration) error {
	tag, err := tx.Exec(ctx, `select set_chunk_time_interval(format('%I.%I', hypertable_schema, hypertable_name)::regclass, $2::interval)
		from timescaledb_information.dimensions where time_interval <> $2::interval and (hypertable_schema, hypertable_name) in (
			select current_schema(), $1 union all
			select materialization_hypertable_schema, materialization_hypertable_name
			from timescaledb_information.continuous_aggregates where view_schema = current_schema() and view_name = $1)`, rel, length)
	if err != nil {
		return fmt.Errorf("set the chunk interval of %s: %w", rel, err)
	}
	if tag.RowsAffected() > 0 {
		db.logger.Info("chunk interval changed for new telemetry chunks", "table", rel, "chunk", length)
	}
	return nil
}

// apply changes a job only when it is not what it should be: a job that is made
// anew forgets when it ran.
func (p *policy) apply(ctx context.Context, tx pgx.Tx) error {
	keys, wants, args := make([]string, len(p.want)), make([]*float64, len(p.want)), make([]any, len(p.want))
	for i, w := range p.want {
		keys[i] = w.key
		if w.d != 0 {
			seconds := w.d.Seconds()
			wants[i], args[i] = &seconds, w.d
		}
	}
	var same bool
	err := tx.QueryRow(ctx, `select ($5::float8 = 0 or j.schedule_interval = make_interval(secs => $5)) and j.config @> $6::text::jsonb and not exists (
			select from unnest($3::text[], $4::float8[]) as w(key, secs)
			where (j.config ->> w.key)::interval is distinct from make_interval(secs => w.secs))
		from timescaledb_information.jobs j
		where j.proc_name = $1 and (j.hypertable_schema, j.hypertable_name) in (
			select current_schema(), $2 union all
			select materialization_hypertable_schema, materialization_hypertable_name
			from timescaledb_information.continuous_aggregates where view_schema = current_schema() and view_name = $2)`,
		p.proc, p.rel, keys, wants, p.every.Seconds(), cmp.Or(p.config, "{}")).Scan(&same)
	there := err == nil
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return fmt.Errorf("inspect the job: %w", err)
	}
	if there && same && p.on || !there && !p.on {
		return nil
	}
	if there {
		if _, err := tx.Exec(ctx, p.remove); err != nil {
			return fmt.Errorf("remove the job: %w", err)
		}
	}
	if !p.on {
		return nil
	}
	var id int32
	if err := tx.QueryRow(ctx, p.add, args...).Scan(&id); err != nil {
		return fmt.Errorf("add the job: %w", err)
	}
	const configure = `select alter_job(job_id, config => config || $2::text::jsonb) from timescaledb_information.jobs
		where job_id = $1 and not config @> $2::text::jsonb`
	if _, err := tx.Exec(ctx, configure, id, cmp.Or(p.config, "{}")); err != nil {
		return fmt.Errorf("configure the job: %w", err)
	}
	return nil
}
