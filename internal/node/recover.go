package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/cluster/fencing"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/mux"
	"github.com/sluice-iot/sluice/internal/control/agreement"
	"github.com/sluice-iot/sluice/internal/control/recovery"
	"github.com/sluice-iot/sluice/internal/features/components"
	holdstate "github.com/sluice-iot/sluice/internal/features/hold/state"
	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/shard/route"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/shard/transport"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/archive"
	"github.com/sluice-iot/sluice/store/bucket"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/wal"
)

// compareMax is how long the database may take to say who it is.
const compareMax = 15 * time.Second

// Recover describes what the stopped node of a configuration has, and makes the cluster go on
// with that from its next start, see package recovery.
func Recover(ctx context.Context, logger *slog.Logger, cfg Config, r recovery.Request) (out *recovery.Survey, err error) {
	cfg.Store.ManualMigrations = cfg.Store.ManualMigrations || !r.Confirm // a look does not change the database
	n := &node{cfg: cfg, logger: logger, registry: prometheus.NewRegistry(), failed: make(chan error, 1)}
	if n.identity, err = recovery.OpenIdentity(cfg.Node.Data, cfg.Node.ID, cfg.Node.Zone); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, n.identity.Close()) }()
	if err := n.openKeyring(); err != nil {
		return nil, err
	}
	if err := n.tryLog(); err != nil {
		if errors.As(err, new(*wal.CorruptError)) {
			err = fmt.Errorf("%w: recover the cluster from another survivor, and do not start this node until then", err)
		}
		return nil, err
	}
	defer func() { err = errors.Join(err, n.log.Close()) }()
	n.stores, err = openStores(logger, n.registry, cfg, n.identity, &system{store: agreement.Alone()}, nil, nil, func(telemetry.ShardID, store.Range, error) {}, n.fail)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, n.stores.close()) }()
	s := recovery.Node{
		Features: components.New,
		Amend:    pauseRetention,
		Logger:   logger, Identity: n.identity, Data: cfg.Node.Data, Meta: n.log.Group(meta.Group),
		Shard: func(id telemetry.ShardID) shard.Log { return n.log.Group(rpc.GroupOf(id)) },
		CheckStore: func(ctx context.Context, remembered string) (warning string, err error) {
			ctx, cancel := context.WithTimeout(ctx, compareMax)
			defer cancel()
			return agreement.Compare(ctx, remembered, cfg.databaseIdentity())
		},
		Replica: func(ctx context.Context, m *mux.Mux, peer string, id telemetry.ShardID) (open bool, last uint64, err error) {
			r, err := route.New(n.identity.Peer(), nil, transport.New(m, n.log.Full), nil).Member(ctx, peer, id, false)
			return r.Incarnation > 0, r.Last, err
		},
	}
	if s.Mux, err = cfg.Cluster.mux(logger); err != nil {
		return nil, err
	}
	if n.stores.database != nil {
		s.Database, s.ExpectDivergence = n.stores.database, n.stores.database.ExpectDivergence
	} else {
		s.Files = n.stores.files
	}
	if cfg.ArchiveBucket().Endpoint != "" {
		s.Archived = n.archived
	}
	if !r.Confirm {
		return s.Recover(ctx, r)
	}
	record, err := n.beginRecovery(r)
	if err != nil {
		return nil, err
	}
	out, err = s.Recover(ctx, r)
	if err == nil { // the operator has chosen these directories, whatever their age
		err = errors.Join(fencing.Reset(n.log.Group(meta.Group)), n.deferHold(holdstate.Recovery))
	}
	record(err)
	return out, err
}

// archived lists what the archive has of this cluster.
func (n *node) archived(ctx context.Context) ([]archive.Object, error) {
	s3, err := bucket.New(n.cfg.ArchiveBucket().Client())
	if err != nil {
		return nil, fmt.Errorf("archive: %w", err)
	}
	defer s3.Close()
	objects, err := archive.Objects(ctx, s3, n.cfg.ArchiveBucket().Folder()+n.identity.ClusterID()+"/")
	if err != nil {
		return nil, fmt.Errorf("check the contents of the archive: %w", err)
	}
	return objects, nil
}

// shutOut refuses evicted peers from the first moment if this node decides alone. After a
// recovery they may be back, and together they are a quorum of what the groups were: a leader of
// theirs would take over the log here before the node has heard what it has itself decided.
func (n *node) shutOut() error {
	m, err := recovery.ReadMeta(n.logger, n.cfg.Node.Data, n.log.Group(meta.Group))
	if err == nil && m.Alone(n.identity.Peer()) {
		n.mux.SetEvicted(m.State.Evicted)
	}
	n.fence.stopped = m
	return err
}

// pauseRetention stops deletions, because the survivors may have outdated retention rules.
func pauseRetention(m *meta.Stopped) {
	if m.State.Settings[retention.Kind].Texts[retention.Kind] != "" {
		m.SetDocument(retention.Kind, retention.Paused, retention.AfterRecovery)
	}
}
