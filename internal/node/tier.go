package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/internal/features/retention/tiering"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/store/bucket"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/store/postgres"
	"github.com/sluice-iot/sluice/store/rangecache"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

const cacheMiBDefault = 2 << 10

// tierAccess is the node's connection to the tier. It exists before the shards, which have the catalogs.
type tierAccess struct {
	objects  *bucket.S3        // nil without a bucket
	cache    *rangecache.Cache // nil without a bucket
	database tiering.Database  // zero with the embedded store
	host     atomic.Pointer[shard.Host]
}

func openTierAccess(logger *slog.Logger, reg prometheus.Registerer, cfg *Config) (t *tierAccess, err error) {
	t = &tierAccess{}
	if c := cfg.tierBucket(); c.Endpoint != "" {
		if t.objects, err = bucket.New(c.Client()); err != nil {
			return nil, fmt.Errorf("archive: %w", err)
		}
		t.cache = rangecache.New(logger, reg, rangecache.Config{
			Dir: filepath.Join(cfg.Node.Data, "cache"), Bytes: int64(cmp.Or(cfg.Archive.CacheMiB, cacheMiBDefault)) << 20, Prefix: c.Folder(),
		}, t.objects)
	}
	return t, nil
}

// catalog implements parquet.Tier.Catalog.
func (t *tierAccess) catalog(ctx context.Context, id telemetry.ShardID) (*tier.Catalog, error) {
	switch host := t.host.Load(); {
	case t.database.DB != nil:
		return t.database.Tier(ctx)
	case host != nil:
		return shard.TierCatalogs{Host: host}.Catalog(ctx, id)
	}
	return &tier.Catalog{}, nil
}

// openDatabase opens a database together with the store that reads its objects.
func (t *tierAccess) openDatabase(logger *slog.Logger, reg prometheus.Registerer, cfg *Config, pc postgres.Config, sys *system) error {
	files, err := parquet.Open(logger, nil, parquet.Config{
		FS: sys.disk, Dir: sys.dir(cfg.Node.Data, "tier"), CompactBytesPerSecond: cfg.Store.CompactMiBPerSecond << 20,
		Tier: parquet.Tier{Catalog: t.catalog, Objects: t.cache, Only: true},
	})
	if err != nil {
		return err
	}
	if t.cache != nil {
		pc.KnownInTier = files.Known
	}
	db, err := postgres.Open(logger, reg, pc)
	if err != nil {
		return errors.Join(fmt.Errorf("store.database: %w", err), files.Close())
	}
	t.database = tiering.Database{DB: db, Files: files}
	return nil
}

func (t *tierAccess) closeDatabase() error {
	return errors.Join(t.database.Close(), t.database.Files.Close())
}

// openTier creates the worker, unless the node has no store. The shards must be open.
func (n *node) openTier() {
	t, c := n.stores.tier, n.cfg.tierBucket()
	if t == nil {
		return
	}
	t.host.Store(n.host)
	deps := tiering.Deps{Fleet: n.router, Cluster: n.identity.ClusterID, Hold: n.holdTier, CheckRetention: n.checkRetention}
	if t.objects != nil {
		deps.Bucket = t.objects
	}
	if db := t.database; db.DB != nil {
		db.Leads = n.meta.IsLeader
		deps.Catalogs, deps.Files, deps.Database = db, db.Files, db.DB
	} else {
		deps.Catalogs, deps.Files = shard.TierCatalogs{Host: n.host}, n.stores.files.Store
	}
	n.tier = tiering.New(n.logger, n.registry, tiering.Config{
		Prefix: c.Folder(), URL: "s3://" + c.Name, LocalRetention: n.cfg.Store.LocalRetention, Retention: n.cfg.Store.Retention,
		EraseAfter: n.cfg.Archive.EraseAfter, TakeOver: n.cfg.Archive.TakeOver, AcceptLoss: n.cfg.Archive.AcceptLoss,
	}, deps)
	n.alarms.RegisterOwn(n.tier.Alarms, n.tierRules.Failures)
	n.alarms.RegisterCause(alarm.TierFailing, n.tier.Failing)
	n.alarms.RegisterCause(alarm.RetentionFailing, n.tierRules.Failing)
}

// holdTier implements tiering.Deps.Hold.
func (n *node) holdTier(ctx context.Context) error {
	if n.migration.Active() {
		return errors.New("a store migration is running")
	}
	if deps := n.retentionDeps(); deps.Database != nil {
		return deps.CheckDeletions(ctx)
	}
	return nil
}

// checkRetention implements tiering.Deps.CheckRetention.
func (n *node) checkRetention(context.Context) error {
	const key = "store.retention"
	if limit, known := n.stores.limits.Readings(); !known || limit != n.cfg.Store.Retention {
		return fmt.Errorf("no object expires while the %s of this node is not in force", key)
	}
	return nil
}

// maintainTier works until ctx ends. Retention rules have a second worker, so that the bucket cannot delay those of local rows.
func (n *node) maintainTier(ctx context.Context) {
	if n.tier == nil {
		return
	}
	var tasks sync.WaitGroup
	if t := n.stores.tier; t.objects != nil {
		defer t.objects.Close()
		tasks.Go(func() { t.cache.Run(ctx) })
		tasks.Go(func() { n.actOutside(ctx, func(ctx context.Context) { n.tierRules.Run(ctx, n.tierRetentionDeps()) }) })
	}
	n.actOutside(ctx, n.tier.Run)
	tasks.Wait()
}

func (n *node) tierRetentionDeps() retention.Deps {
	deps := n.retentionDeps()
	rules := deps.Rules
	deps.Rules = func(ctx context.Context) (string, error) {
		if len(n.tier.Led(ctx)) == 0 {
			return "", nil
		}
		return rules(ctx)
	}
	if deps.Files != nil {
		deps.Files = n.tier
	} else {
		deps.Database = tiering.DatabaseRules{DB: n.stores.database, Worker: n.tier}
	}
	return deps
}
