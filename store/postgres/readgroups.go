package postgres

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/telemetry"
)

// Until a chunk is sorted, each batch mixes the devices of many shards, and every shard of a fleet query would decompress all
// of them. Shards that ask a node for the same data at the same time therefore share a statement.

const (
	// unsortedSpan covers the current chunk, and the previous one until its sort has ended.
	unsortedSpan = 2 * time.Hour
	// A group waits for a quarter of the time that the previous statement took, within these bounds.
	readLingerMin = 10 * time.Millisecond
	readLingerMax = 200 * time.Millisecond
)

// sharesReads reports whether a read of some devices that ends at a time should wait for others.
func (db *DB) sharesReads(devices int, to int64) bool {
	return devices > windowDevicesFew && db.FlushInterval() > 0 && to > time.Now().Add(-unsortedSpan).UnixMicro()
}

// readGroups collects reads of one kind. It has no goroutine: the first member of a group runs it.
type readGroups[R any] struct {
	mu   sync.Mutex
	open []*readGroup[R]
	took atomic.Int64
}

type readGroup[R any] struct {
	key    string
	shards []telemetry.ShardID
	reads  []R
	done   chan struct{}
	err    error
}

// join returns when run has completed the read, with the others of its key. After an error, which may belong to any member,
// the caller reads alone. It waits even if ctx ends, because run writes to the read.
func (all *readGroups[R]) join(ctx context.Context, key string, shard telemetry.ShardID, read R, run func([]R) error) error {
	all.mu.Lock()
	i := slices.IndexFunc(all.open, func(g *readGroup[R]) bool { return g.key == key && !slices.Contains(g.shards, shard) })
	first := i < 0
	if first {
		i = len(all.open)
		all.open = append(all.open, &readGroup[R]{key: key, done: make(chan struct{})})
	}
	g := all.open[i]
	g.shards, g.reads = append(g.shards, shard), append(g.reads, read)
	all.mu.Unlock()
	if !first {
		<-g.done
		return g.err
	}
	defer close(g.done)
	g.err = retry.Sleep(ctx, min(max(time.Duration(all.took.Load())/4, readLingerMin), readLingerMax))
	all.mu.Lock()
	all.open = slices.DeleteFunc(all.open, func(other *readGroup[R]) bool { return other == g })
	all.mu.Unlock()
	if began := time.Now(); g.err == nil {
		g.err = run(g.reads)
		all.took.Store(int64(time.Since(began)))
	}
	return g.err
}

// errReadAlone makes the members of a group read separately.
var errReadAlone = errors.New("the reads cannot share a statement")

func hasDuplicates(ids []string) bool {
	return len(slices.Compact(slices.Sorted(slices.Values(ids)))) < len(ids)
}
