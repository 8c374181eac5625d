package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/internal/control/agreement"
	"github.com/sluice-iot/sluice/internal/control/limits"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/shard/repair"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/archive"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/store/postgres"
	"github.com/sluice-iot/sluice/telemetry"
)

// stores is where this node's rows go.
type stores struct {
	limits *limits.Keeper
	shard.Stores
	kind     agreement.Kind
	name     string        // as status shows it
	files    *repair.Store // nil with a database
	database *postgres.DB  // nil with the embedded store
	hold     *archive.Hold // nil when no rows wait for an archive
	tier     *tierAccess   // nil without a store
	close    func() error
}

// openStores opens the database if the configuration names one, and the embedded
// store otherwise, unless the cluster has agreed on another kind. A database that cannot be
// reached is no error: intake goes on, the backlog shows. fail gets the error after which nobody
// knows what the disk holds.
func openStores(logger *slog.Logger, reg prometheus.Registerer, cfg Config, id *cluster.Identity, sys *system, start <-chan struct{},
	shortestRule func() time.Duration, corrupt func(telemetry.ShardID, store.Range, error), fail func(error),
) (stores, error) {
	inForce := limits.NewKeeper(limits.Values{Readings: cfg.Store.Retention, Aggregates: cfg.Store.AggregateRetention, Minutes: cfg.Store.MinuteRetention})
	choice := sys.store
	if cfg.Store.Database == "" {
		choice.Name(agreement.Files)
	}
	access, err := openTierAccess(logger, reg, &cfg)
	if err != nil {
		return stores{}, err
	}
	switch choice.Kind(cfg.Store.Database != "") {
	case agreement.Nowhere:
		return stores{Stores: shard.Stores{Shared: agreement.None}, kind: agreement.Nowhere, name: "none", limits: inForce, close: func() error { return nil }}, nil
	case agreement.InDatabase:
		pc := databaseConfig(&cfg)
		pc.Cluster, pc.Admit = id.ClusterID, choice.Admit
		pc.LimitsInForce = func() (postgres.Limits, bool) {
			values, known := inForce.Current()
			return postgres.Limits(values), known
		}
		pc.Start = start
		pc.ShortestRule = shortestRule
		if err := access.openDatabase(logger, reg, &cfg, pc, sys); err != nil {
			return stores{}, err
		}
		return stores{
			Stores: shard.Stores{Shared: access.database, Unreached: unreachedRows(&cfg, id, sys, true)}, kind: agreement.InDatabase, name: "postgres", limits: inForce,
			database: access.database.DB, tier: access, close: access.closeDatabase,
		}, nil
	}
	hold, err := openHold(logger, reg, &cfg)
	if err != nil {
		return stores{}, err
	}
	var keeper parquet.Keeper
	if hold != nil {
		keeper = hold
	}
	files, err := parquet.Open(logger, reg, parquet.Config{
		Keeper: keeper, FS: sys.disk,
		Dir: sys.dir(cfg.Node.Data, "store"), Retention: cfg.Store.Retention, RetentionInForce: inForce,
		CompactBytesPerSecond: cfg.Store.CompactMiBPerSecond << 20, ScrubBytesPerSecond: cfg.Store.ScrubMiBPerSecond << 20,
		ScrubEvery: cfg.Store.ScrubEvery, OnDamage: corrupt,
		LocalRetention: cfg.Store.LocalRetention, Tier: parquet.Tier{Catalog: access.catalog, Objects: access.cache},
	})
	if err != nil {
		return stores{}, err
	}
	local := repair.New(logger, files, fail)
	return stores{Stores: shard.Stores{Local: local, Unreached: unreachedRows(&cfg, id, sys, false)}, name: "parquet", limits: inForce, files: local, hold: hold, tier: access, close: files.Close}, nil
}

// Migrate prepares the database of a configuration, as the owner of its tables.
func Migrate(ctx context.Context, logger *slog.Logger, cfg Config) error {
	cfg.Store.ManualMigrations = false
	return postgres.Migrate(ctx, logger, databaseConfig(&cfg))
}

// CheckDatabase is postgres.CheckVersion for the database of a configuration.
func CheckDatabase(ctx context.Context, logger *slog.Logger, cfg Config, report func(step string, err error)) (version string, _ error) {
	return postgres.CheckVersion(ctx, logger, databaseConfig(&cfg), report)
}

// ReviewMigration is a dry run of Migrate.
func ReviewMigration(ctx context.Context, logger *slog.Logger, cfg Config) (postgres.MigrationReview, error) {
	return postgres.ReviewMigration(ctx, logger, databaseConfig(&cfg))
}

// databaseConfig is what the configuration says about the database.
func databaseConfig(cfg *Config) postgres.Config {
	return postgres.Config{
		URL: cfg.Store.Database, Cluster: func() string { return "" }, Conns: cfg.Store.Connections, Chunk: cfg.Store.Chunk,
		Retention: cfg.Store.Retention, CompressAfter: cfg.Store.compressAfter(), AggregateRetention: cfg.Store.AggregateRetention,
		MinuteRetention: cfg.Store.MinuteRetention, RefreshEvery: cfg.Store.AggregateRefresh, ManualMigrations: cfg.Store.ManualMigrations,
		Columnar: postgres.ColumnarMode(cfg.Store.Columnar), LocalRetention: cfg.Store.LocalRetention, BatchWindow: cfg.Store.BatchWindow,
		AcceptedVersion: cfg.Store.AcceptTimescaleDB, ExpireFuture: cfg.Store.ExpireFuture,
	}
}

// databaseIdentity asks the database of the configuration who it is; nil if it names none.
func (c *Config) databaseIdentity() func(context.Context) (string, error) {
	if c.Store.Database == "" {
		return nil
	}
	return func(ctx context.Context) (string, error) { return postgres.Identity(ctx, databaseConfig(c)) }
}

// errStoreChanged ends a run that has another kind of store than the cluster.
var errStoreChanged = fmt.Errorf("the cluster uses a different store type: %w", errRestart)

// keepStore keeps this node at the cluster's store until ctx ends.
func (n *node) keepStore(ctx context.Context) {
	k := agreement.Keeper{
		Logger: n.logger, Meta: n.meta, Choice: n.sys.store, Self: n.identity.Node(), Open: n.stores.kind, Identity: n.cfg.databaseIdentity(),
		Migrate: n.migration.Follow,
		Nodes: func(ctx context.Context) map[telemetry.NodeID]agreement.Node {
			out := map[telemetry.NodeID]agreement.Node{}
			for id, r := range n.reports(ctx) {
				out[id] = agreement.Node{Named: r.Store, Uses: r.Uses, Ready: r.Ready}
			}
			return out
		},
	}
	if n.stores.database != nil {
		k.Readmit = n.stores.database.Readmit
	}
	if k.Run(ctx) {
		n.fail(n.storeChanged())
	}
}

// How many flushes a node runs at once. With a database it is how many shards
// may have gathered rows in memory; they share transactions, and connections
// bound those.
const (
	databaseFlushes = 16
	localFlushes    = 2 // more only compete for the disk
)

func (s *stores) flushesMax() int {
	if s.kind != agreement.InFiles {
		return databaseFlushes
	}
	return localFlushes
}

// drop removes the rows of a shard that has moved away.
func (s *stores) drop(id telemetry.ShardID) error {
	if s.files == nil {
		return nil // they are everybody's
	}
	return s.files.Drop(id)
}

// alarms are about the database as a whole, and the same on all nodes.
func (s *stores) alarms() []alarm.Alarm {
	if s.database == nil {
		return nil
	}
	return s.database.AlarmDetails()
}

func (s *stores) notices() []string {
	if s.database == nil {
		return nil
	}
	return s.database.Notices()
}

// alarm says what is wrong with the store, "" when nothing is known to be.
func (s *stores) alarm() string {
	if s.database == nil || s.database.Connecting() {
		return ""
	}
	if err := s.database.Health(); err != nil && !errors.Is(err, agreement.ErrElsewhere) { // which is an alarm of its own
		return fmt.Sprintf("database: %s (ingestion continues, rows are buffered in the log)", obs.OneLine(err.Error()))
	}
	return ""
}

// timeRetention implements ingest.Config.TimeRetention. The embedded store expires readings by their time of receipt.
func (n *node) timeRetention() time.Duration {
	if n.stores.database == nil {
		return 0
	}
	return n.stores.database.Retention()
}
