package node

import (
	"strings"
	"time"
)

// StoreConfig says where rows go.
type StoreConfig struct {
	// `postgres://` URL, [the same on all nodes](../reference/database.md#change-the-store). Setting it on a cluster with
	// files [moves them to the database](../guides/database.md#move-from-the-embedded-store).
	Database string `yaml:"database" zero:"Parquet files under node.data"`
	// How long to keep readings; use the same value on all nodes. The embedded store expires whole UTC days (hours, below
	// 240h) by receive time. A database expires whole chunks by reading time, up to `store.chunk` late, and also expires
	// `device_changes` and `telemetry_marked`. TimescaleDB keeps at least 6h.
	Retention time.Duration `yaml:"retention" range:"1h to 36500d" zero:"forever"`
	// Database: also apply `store.retention`, by receive time, to readings that are
	// [dated more than a year ahead](../reference/database.md#wrong-clocks).
	ExpireFuture bool `yaml:"expire_future"`
	// How long readings stay on the nodes or in the database. Older ones [move to the bucket](../guides/tier.md) and remain
	// queryable. Values below 24h create many small objects.
	LocalRetention time.Duration `yaml:"local_retention" range:"1s to 36500d" zero:"off"`
	// How long after their receipt readings are exempt from [retention rules](../guides/retention.md). Duplicates are
	// recognized exactly until then.
	RetentionDelay time.Duration `yaml:"retention_delay" range:"1s to 720h" zero:"the default"`
	// Database connections per node. Flushes may use all but one, queries up to half.
	Connections int `yaml:"connections" range:"2 to 64" with:"store.database"`
	// Wait for the schema owner to run `sluice database migrate` instead of migrating at startup.
	ManualMigrations bool `yaml:"manual_migrations"`
	// Time span of new database chunks or partitions, in whole hours. They are shorter at
	// [high ingest rates](../guides/database.md#large-fleets), and without compression also for a short retention.
	Chunk time.Duration `yaml:"chunk"`
	// How far SQL may lag, such as 15m. Shards hold readings back for this long, and write each series as
	// [one batch](../guides/database.md#batch-window). The API, alerts and the feed stay current.
	BatchWindow time.Duration `yaml:"batch_window" range:"1s to 1h" zero:"off" with:"store.database"`
	// TimescaleDB: when to compress series while writing them: `auto` (with `store.batch_window`), `always` or `never`.
	Columnar string `yaml:"columnar" zero:"auto"`
	// TimescaleDB: an exact version, such as 2.30.2, that [you have tested](../reference/database.md#timescaledb-versions) and that
	// may get compressed batches.
	AcceptTimescaleDB string `yaml:"accept_timescaledb" zero:"only the tested versions"`
	// TimescaleDB: age at which chunks move to the columnstore. Short chunks move earlier, and aggregates within a day.
	// With a `store.retention` of at most 168h, the default becomes half of that.
	CompressAfter time.Duration `yaml:"compress_after" zero:"never"`
	// TimescaleDB: retention of `telemetry_1m` and `telemetry_1h`.
	AggregateRetention time.Duration `yaml:"aggregate_retention" zero:"forever"`
	// TimescaleDB: shorter retention for `telemetry_1m`. Defaults to `store.aggregate_retention`, or 168h in a new
	// database that keeps readings and aggregates forever ([size](../reference/database.md#size)).
	MinuteRetention time.Duration `yaml:"minute_retention" zero:"the default"`
	// TimescaleDB: refresh interval of the aggregates. The minimum is 30s for minutes and 30m for hours. SQL queries miss
	// late readings until a refresh; API queries do not.
	AggregateRefresh time.Duration `yaml:"aggregate_refresh" range:"1s to 24h" zero:"the default" with:"store.database"`
	// Embedded store: disk bandwidth for compaction.
	CompactMiBPerSecond int `yaml:"compact_mib_per_second" range:"1 to 10000" zero:"the default"`
	// Embedded store: how long deleted rows, which queries no longer return, may [stay in the files](device-deletion.md#cost).
	// All deletions of that time share one rewrite.
	EraseDelay time.Duration `yaml:"erase_delay" range:"1s to 8760h" zero:"after the next flush"`
	// Embedded store: disk bandwidth for corruption checks.
	ScrubMiBPerSecond int `yaml:"scrub_mib_per_second" range:"1 to 10000" zero:"the default"`
	// Embedded store: interval between checks of a file. Files younger than an hour, or this interval if shorter, are
	// skipped.
	ScrubEvery time.Duration `yaml:"scrub_every" range:"1s to 8760h" zero:"the default"`
}

const compressAfterDefault = 7 * 24 * time.Hour

// compressAfter shortens the default if the retention would drop readings before it.
func (c *StoreConfig) compressAfter() time.Duration {
	if c.CompressAfter != compressAfterDefault || c.Retention == 0 || c.Retention > compressAfterDefault {
		return c.CompressAfter
	}
	return (c.Retention / 2).Truncate(time.Hour)
}

// ArchiveConfig is about copies of the embedded store's files in a bucket.
type ArchiveConfig struct {
	// Copy files to `bucket`, as `CLUSTER/shard-007/NAME.parquet`.
	Enabled bool `yaml:"enabled"`
	// URL of a separate object store; setting it enables the archive. The keys up to `archive.addressing` apply to this
	// store.
	Endpoint string `yaml:"endpoint" zero:"none"`
	// Name of an existing bucket.
	Bucket string `yaml:"bucket" zero:"none"`
	// Bucket region.
	Region string `yaml:"region" zero:"detected"`
	// Object key prefix.
	Prefix string `yaml:"prefix" zero:"none"`
	// Access key with list and put permissions, and get for restores.
	AccessKey string `yaml:"access_key" zero:"from the environment"`
	// Secret access key.
	SecretKey string `yaml:"secret_key" zero:"from the environment"`
	// Extra object headers, as in `bucket.headers`.
	Headers []string `yaml:"headers" zero:"none"`
	// Addressing style, as in `bucket.addressing`.
	Addressing string `yaml:"addressing"`
	// How long to keep unarchived rows beyond `store.retention`.
	HoldMax time.Duration `yaml:"hold_max" range:"0s to 36500d" zero:"off"`
	// Disk space per node for expired, unarchived rows.
	HoldMaxMiB int `yaml:"hold_max_mib" range:"0 to 1073741824" zero:"until the disk is 90% full"`
	// With `store.local_retention`: disk space per node for cached parts of objects.
	CacheMiB int `yaml:"cache_mib" range:"64 to 1048576" zero:"the default"`
	// With `store.local_retention`: how long deletions are collected before [objects are rewritten](../guides/tier.md#deletion-and-retention).
	EraseAfter time.Duration `yaml:"erase_after" range:"0s to 365d" zero:"at once"`
	// Folders of clusters that no longer exist, whose tiered objects this one [may change](../guides/tier.md#backups-and-copies).
	TakeOver []string `yaml:"take_over" zero:"none"`
	// Keys, or their prefixes, of missing or damaged tiered objects to [give up](../guides/tier.md#bucket-failures).
	AcceptLoss []string `yaml:"accept_loss" zero:"none"`
}

// FlushConfig says when rows go there.
type FlushConfig struct {
	// Time between flushes. The embedded store writes one file per shard and interval, and compacts them later.
	Interval time.Duration `yaml:"interval" range:"100ms to 1h" zero:"1m embedded (2m from 24000 devices per shard, 3m from 36000), 1s with a database"`
	// Pending rows per shard that trigger a flush, or that a batch window sorts at a time.
	// Larger values save CPU and disk, but use more memory and slow queries.
	RowsMax int `yaml:"rows_max" range:"1000 to 10000000" zero:"100000; embedded, 24 per device if that is more, up to 1000000"`
	// How much flushed data stays in the log, to rewrite rows that a database loses. Measured from the latest commit. A
	// restarted replica keeps only data flushed after its last snapshot.
	Retain time.Duration `yaml:"retain" range:"1s to 24h"`
	// Size limit per shard for `flush.retain`.
	RetainMiB int `yaml:"retain_mib" range:"1 to 1048576"`

	defaultInterval bool // Interval was not configured
}

// validateStore checks where rows go. The database's own settings depend on those of the flush.
func (c *Config) validateStore(problem problems) {
	if d := c.Store.Database; d != "" && !strings.HasPrefix(d, "postgres://") && !strings.HasPrefix(d, "postgresql://") {
		problem("store.database", "is not a postgres:// URL; omit it to use the embedded store")
	} else if d != "" {
		if err := databaseConfig(c).Validate(); err != nil {
			problem("store", "%v", err)
		}
		if c.Archive.Enabled && c.Store.LocalRetention == 0 {
			problem("archive.enabled", "applies only to the embedded store: omit it when using a database, or set store.local_retention")
		}
		if c.Archive.Endpoint != "" && c.Store.LocalRetention == 0 {
			problem("archive.endpoint", "applies only to the embedded store: omit it when using a database, or set store.local_retention")
		}
	}
}
