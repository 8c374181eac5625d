package node

import (
	"strings"
	"time"
)

// StoreConfig says where rows go.
type StoreConfig struct {
	// `postgres://` URL, equal on all nodes. Rows do not move when it changes
	// ([one store for all nodes](database.md#one-store-for-all-nodes)).
	Database string `yaml:"database" zero:"Parquet files under node.data"`
	// How long readings are kept, the same on all nodes. Embedded: counted from receipt, and rows go with
	// the UTC day they arrived in (below 240h: with the hour). Database: by the time of the reading, in
	// whole chunks or partitions, so up to `store.chunk` later; TimescaleDB keeps at least 6h. The changes
	// of attributes in `device_changes` go after the same time.
	Retention time.Duration `yaml:"retention" range:"1h to 36500d" zero:"for ever"`
	// Connections of this node to the database. All but one are for flushes, up to half for queries.
	Connections int `yaml:"connections" range:"2 to 64" with:"store.database"`
	// For a node whose database role owns nothing: it waits until the owner has run `sluice database migrate`.
	ManualMigrations bool `yaml:"manual_migrations"`
	// Database: time covered by one chunk or partition, in whole days. Applies to those created from now on.
	Chunk time.Duration `yaml:"chunk"`
	// TimescaleDB: age at which a chunk moves to the columnstore. There it is segmented by device and
	// sensor, and ordered by time. Chunks of the aggregates move after a day at most.
	CompressAfter time.Duration `yaml:"compress_after" zero:"never"`
	// TimescaleDB: like `store.retention`, for the minutes and hours in `telemetry_1m` and `telemetry_1h`.
	AggregateRetention time.Duration `yaml:"aggregate_retention" zero:"for ever"`
	// TimescaleDB: a shorter retention for the minutes in `telemetry_1m`. The default is
	// `store.aggregate_retention`, or 168h in a new database that keeps readings and aggregates for ever
	// ([size](database.md#size)).
	MinuteRetention time.Duration `yaml:"minute_retention" zero:"the default"`
	// TimescaleDB: how often `telemetry_1m` and `telemetry_1h` take in new and late readings. The minutes
	// do at most every 30s, the hours at most every 30m. API queries are current all the same; SQL queries
	// miss late readings until then. Longer costs the database less.
	AggregateRefresh time.Duration `yaml:"aggregate_refresh" range:"1s to 24h" zero:"the default" with:"store.database"`
	// Embedded store: disk traffic of background merges.
	CompactMiBPerSecond int `yaml:"compact_mib_per_second" range:"1 to 10000" zero:"the default"`
	// Embedded store: disk traffic of the search for damage in cold files.
	ScrubMiBPerSecond int `yaml:"scrub_mib_per_second" range:"1 to 10000" zero:"the default"`
	// Embedded store: time until a file that was found intact is checked again. Files younger than an hour
	// (or than this) are not checked.
	ScrubEvery time.Duration `yaml:"scrub_every" range:"1s to 8760h" zero:"the default"`
}

// ArchiveConfig is about copies of the embedded store's files in a bucket.
type ArchiveConfig struct {
	// Copy them into `bucket`, as `CLUSTER/shard-007/NAME.parquet`.
	Enabled bool `yaml:"enabled"`
	// Another object store than that of `bucket`, which turns the archive on. The keys from here to `archive.addressing` belong to it.
	Endpoint string `yaml:"endpoint" zero:"none"`
	// Name of the bucket, which must exist.
	Bucket string `yaml:"bucket" zero:"none"`
	// Region of the bucket.
	Region string `yaml:"region" zero:"the store is asked"`
	// Prefix of all keys; `CLUSTER/shard-007/NAME.parquet` follows.
	Prefix string `yaml:"prefix" zero:"none"`
	// Needs the rights to list the bucket and put objects, and to get them for a restore. Better set as
	// `SLUICE_ARCHIVE_ACCESS_KEY`. Both keys empty: [credentials of the environment](sizing.md#credentials).
	AccessKey string `yaml:"access_key" zero:"that of the environment"`
	// Belongs to the access key; better set as `SLUICE_ARCHIVE_SECRET_KEY`.
	SecretKey string `yaml:"secret_key" zero:"that of the environment"`
	// List of `NAME: VALUE` that the bucket wants with its objects ([examples](sizing.md#what-a-bucket-may-want)).
	Headers []string `yaml:"headers" zero:"none"`
	// Where the bucket's name goes: `virtual` (in the host name), `path`, or `auto`. That is virtual for
	// AWS, Google and Alibaba, and path for all others.
	Addressing string `yaml:"addressing"`
	// How long rows stay beyond `store.retention` while the archive lacks them.
	HoldMax time.Duration `yaml:"hold_max" range:"0s to 36500d" zero:"not at all"`
	// How much of them stays on a node.
	HoldMaxMiB int `yaml:"hold_max_mib" range:"0 to 1073741824" zero:"while a tenth of the file system is free"`
}

// FlushConfig says when rows go there.
type FlushConfig struct {
	// How long a row waits for its flush. The embedded store writes a file per shard and interval, and
	// merges them later.
	Interval time.Duration `yaml:"interval" range:"100ms to 1h" zero:"1m embedded, 1s with a database"`
	// A shard with this many rows flushes at once. Larger flushes cost a large fleet less CPU and disk, but more
	// memory, and a query looks through the rows that wait.
	RowsMax int `yaml:"rows_max" range:"1000 to 10000000" zero:"100000; embedded, up to 24 for each device of the shard and 1000000"`
	// With a database: how much of what was flushed last stays in the log, to refill a database that loses
	// its latest rows. Counted back from the latest commit. A replica that restarts keeps only what was
	// flushed after its latest snapshot.
	Retain time.Duration `yaml:"retain" range:"1s to 24h"`
	// Upper bound for that, in MiB of log per shard.
	RetainMiB int `yaml:"retain_mib" range:"1 to 1048576"`
}

// validateStore checks where rows go. The database's own settings depend on those of the flush.
func (c *Config) validateStore(problem problems) {
	if d := c.Store.Database; d != "" && !strings.HasPrefix(d, "postgres://") && !strings.HasPrefix(d, "postgresql://") {
		problem("store.database", "is not a postgres:// URL; leave it out for the embedded store")
	} else if d != "" {
		if err := databaseConfig(c).Validate(); err != nil {
			problem("store", "%v", err)
		}
		if c.Archive.Enabled {
			problem("archive.enabled", "is for the embedded store: leave it out with a database")
		}
		if c.Archive.Endpoint != "" {
			problem("archive.endpoint", "is for the embedded store: leave it out with a database")
		}
	}
}
