package raftgroup

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// rekeyEvery is how often the key ids of the snapshots are read, on a node that has keys.
const rekeyEvery = 10 * time.Second

// SnapshotStore has the snapshots of a group.
type SnapshotStore interface {
	raft.SnapshotStore
	// Rekey brings the snapshots under the current key, see snapfile.Store.Rekey.
	Rekey(take func() error) error
}

// rekey brings the snapshots of all replicas under the current key. An idle group would keep its old ones for months.
func (rt *Runtime) rekey(ctx context.Context) {
	for _, r := range rt.all() {
		if ctx.Err() != nil {
			return
		}
		if err := r.spec.Snapshots.Rekey(r.takeSnapshot); err != nil && r.ctx.Err() == nil {
			r.logger.Warn("snapshot is not encrypted with the current key yet, retrying", "err", err)
		}
	}
}
