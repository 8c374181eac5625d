package shard

import (
	"cmp"
	"context"
	"slices"

	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

// TierCatalogs gives package tiering access to the catalogs of the local replicas.
type TierCatalogs struct{ Host *Host }

// Led lists the shards that this node leads, except those whose files belong to another history.
func (t TierCatalogs) Led() (ids []telemetry.ShardID) {
	for _, s := range t.Host.Sources() {
		if s.Leads {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// Catalog is empty if the node has no replica of the shard.
func (t TierCatalogs) Catalog(_ context.Context, id telemetry.ShardID) (*tier.Catalog, error) {
	if s, ok := t.Host.Shard(id); ok {
		return s.machine.Tier(), nil
	}
	return &tier.Catalog{}, nil
}

// Commit returns when the change is applied here. It fails with tier.ErrConflict unless this replica leads.
func (t TierCatalogs) Commit(ctx context.Context, id telemetry.ShardID, change *tier.Change) error {
	s, ok := t.Host.Shard(id)
	if !ok || s.Leading() == 0 {
		return tier.ErrConflict
	}
	return s.request(ctx, machine.TierRequest(change))
}

// Deletions lists all deletions of a shard in the order of its log.
func (t TierCatalogs) Deletions(_ context.Context, id telemetry.ShardID) (list []tier.Deletion, _ error) {
	s, ok := t.Host.Shard(id)
	if !ok {
		return nil, tier.ErrConflict
	}
	latest := s.machine.LatestDeletion()
	for _, d := range s.machine.Deletions(0) {
		if d.Index <= latest {
			list = append(list, tier.OfDevice(&d))
		}
	}
	for _, d := range s.machine.RangeDeletions(0, latest) {
		list = append(list, tier.Deletion{RangeDeletion: d})
	}
	slices.SortFunc(list, func(a, b tier.Deletion) int { return cmp.Compare(a.Index, b.Index) })
	return list, nil
}
