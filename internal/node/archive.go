package node

import (
	"context"
	"fmt"
	"log/slog"
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/broker/ingest/backlog"
	"github.com/sluice-iot/sluice/store/archive"
	"github.com/sluice-iot/sluice/store/bucket"
	"github.com/sluice-iot/sluice/telemetry"
)

// openArchive gives what copies files until its context ends, nil when none is configured. It
// talks to nobody yet: a store that is away must not keep a node from starting.
func (n *node) openArchive() (run func(context.Context), err error) {
	c := n.cfg.ArchiveBucket()
	if c.Endpoint == "" || n.stores.files == nil {
		return nil, nil
	}
	objects, err := bucket.New(c.Client())
	if err != nil {
		return nil, fmt.Errorf("archive: %w", err)
	}
	prefix := c.Folder()
	under := func() string {
		id := n.identity.ClusterID()
		if id == "" || !n.meta.State().Initialized() || n.staysInside() {
			return "" // the archiver waits
		}
		return prefix + id + "/"
	}
	cfg := archive.Config{Prefix: under, Leads: n.leads, Inherited: n.inherited, Hold: n.stores.hold}
	cfg.Tiered = func(ctx context.Context, id telemetry.ShardID) bool { return n.tier.Manages(ctx, id) }
	a, err := archive.New(n.logger, n.registry, cfg, n.stores.files, objects)
	if err != nil {
		return nil, err
	}
	n.copies.Store(a)
	return func(ctx context.Context) {
		a.Run(ctx)
		objects.Close()
	}, nil
}

// openHold gives what keeps rows beyond their retention for an archive, nil where nothing does.
func openHold(logger *slog.Logger, reg prometheus.Registerer, cfg *Config) (*archive.Hold, error) {
	c := &cfg.Archive
	if cfg.ArchiveBucket().Endpoint == "" || cfg.Store.Retention == 0 || cfg.Store.LocalRetention > 0 {
		return nil, nil
	}
	dir := cfg.Node.Data
	return archive.NewHold(logger, reg, archive.HoldConfig{
		Max: c.HoldMax, BytesMax: int64(c.HoldMaxMiB) << 20, Space: func() (free, size int64) { return backlog.Free(dir), backlog.Size(dir) },
	})
}

// leads reports whether this node leads a shard, by its quorum's word.
func (n *node) leads(id telemetry.ShardID) bool {
	s, ok := n.host.Shard(id)
	return ok && s.Verify() == nil
}

// inherited implements archive.Config.Inherited. A replica that does not lead has no bound, so that nothing counts as beyond it.
func (n *node) inherited(id telemetry.ShardID) uint64 {
	if s, ok := n.host.Shard(id); ok && s.Leading() > 0 {
		return s.Inherited()
	}
	return math.MaxUint64
}
