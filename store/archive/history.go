package archive

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/telemetry"
)

// Objects are named by ranges of a log. If the disks of a cluster are rolled back, the same ranges get other rows, which would
// count as archived. If the objects reach beyond the log that a leader was elected with, it therefore
// leaves them as they are, and continues in the folder CLUSTER-2, then CLUSTER-3, and so on.

// ContinuedName is the object that ends a shard's folder.
const ContinuedName = "continued"

// list returns the current folder of a shard and the ranges in it. A leader first compares them with its log.
func (a *Archiver) list(ctx context.Context, prefix string, shard telemetry.ShardID, leads bool) (string, []store.Range, error) {
	for generation, dir := 1, folder(prefix, shard); ; generation++ {
		keys, err := a.bucket.List(ctx, dir)
		if err != nil {
			return "", nil, fmt.Errorf("list %s: %w", dir, err)
		}
		var have []store.Range
		for _, k := range keys {
			if r, ok := parquet.ParseName(strings.TrimPrefix(k, dir)); ok {
				have = append(have, r)
			}
		}
		next := folder(fmt.Sprintf("%s-%d/", strings.TrimSuffix(prefix, "/"), generation+1), shard)
		switch {
		case slices.Contains(keys, dir+ContinuedName):
		case leads && a.diverged(shard, have):
			if err := a.bucket.Put(ctx, dir+ContinuedName, strings.NewReader(next), int64(len(next))); err != nil {
				return "", nil, fmt.Errorf("put %s: %w", dir+ContinuedName, err)
			}
			a.log.Error("archive: found rows that the log lacks, so the disks were rolled back; existing objects are kept, and uploads continue in another folder",
				"shard", shard, "path", next)
		default:
			a.compared[shard] = a.compared[shard] || leads
			a.cfg.Hold.learn(shard, have)
			return dir, have, nil
		}
		dir = next
	}
}

// diverged reports whether the archive has ranges that neither an earlier leader nor this one can have copied. Leadership is
// proved before the last look, because a successor may have archived more.
func (a *Archiver) diverged(shard telemetry.ShardID, have []store.Range) bool {
	if a.cfg.Inherited == nil {
		return false
	}
	beyond := func() bool {
		end := max(a.cfg.Inherited(shard), a.copied[shard])
		return slices.ContainsFunc(have, func(r store.Range) bool { return r.To > end })
	}
	return beyond() && a.cfg.Leads(shard) && beyond()
}
