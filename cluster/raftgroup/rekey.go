package raftgroup

import (
	"context"
	"time"
)

// rekeyEvery is how often the key ids of the snapshots are read, on a node that has keys.
const rekeyEvery = 10 * time.Second

// rekeyer is a snapshot store that encrypts, see snapfile.Store.Rekey.
type rekeyer interface {
	Rekey(take func() error) error
}

// rekey brings the snapshots of all replicas under the current key. An idle group would keep its old ones for months.
func (rt *Runtime) rekey(ctx context.Context) {
	for _, r := range rt.all() {
		store := r.can.rekeyer
		if store == nil || ctx.Err() != nil {
			continue
		}
		if err := store.Rekey(r.takeSnapshot); err != nil && r.ctx.Err() == nil {
			r.logger.Warn("snapshot is not encrypted with the current key yet, retrying", "err", err)
		}
	}
}
