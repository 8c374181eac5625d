package query

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// A database that fails over may lose rows that a device sent while it was in another shard. Only that shard's log still has
// them, so a query requires that the database has again what the earlier shards had flushed.

// flushed caches the answers of earlier shards. Any answer from after the latest resize covers all rows that have left them.
type flushed struct {
	mu      sync.Mutex
	attempt uint64
	shards  map[telemetry.ShardID]telemetry.Watermarks
}

// lookup returns a cached answer, unless it is from before a resize.
func (f *flushed) lookup(attempt uint64, id telemetry.ShardID) (telemetry.Watermarks, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w, ok := f.shards[id]
	return w, ok && f.attempt == attempt
}

func (f *flushed) put(attempt uint64, id telemetry.ShardID, w telemetry.Watermarks) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.shards == nil || f.attempt != attempt {
		f.attempt, f.shards = attempt, map[telemetry.ShardID]telemetry.Watermarks{}
	}
	f.shards[id] = w
}

// check drops the answers after an error that they may have caused: the log of an earlier shard can go back, too.
func (f *flushed) check(err error) {
	if errors.Is(err, store.ErrBehind) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.shards = nil
	}
}

// required returns the watermarks that the database must have reached for a complete answer about a device; nil if the device
// has never moved.
func (r *Reader) required(ctx context.Context, device string) (*store.Required, error) {
	if r.Others == nil || r.shared == nil {
		return nil, nil
	}
	attempt, required := r.machine.Resizes(), store.Required{}
	for _, id := range r.machine.Earlier(device) {
		w, ok := r.flushed.lookup(attempt, id)
		if !ok {
			var err error
			if w, err = r.Others.Flushed(ctx, id); err != nil {
				return nil, fmt.Errorf("query shard %d, which had the device before a resize: %w", id, err)
			}
			r.flushed.put(attempt, id, w)
		}
		required[id] = w
	}
	if len(required) == 0 {
		return nil, nil
	}
	return &required, nil
}
