package flush

import (
	"sync"
	"time"
)

// WriteTimes returns the total time of this node's live writes to a database, including those in progress. Shards that write in
// several groups count as if each had waited for all groups.
func (n *Node) WriteTimes() (rows, windows time.Duration) {
	return n.rowWrites.add(0), n.windowWrites.add(0)
}

// writeTime sums the durations of concurrent writes.
type writeTime struct {
	mu      sync.Mutex
	active  int
	updated time.Time
	total   time.Duration
}

// add changes the number of active writes, and returns the total so far.
func (w *writeTime) add(writes int) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	w.total += time.Duration(w.active) * now.Sub(w.updated)
	w.updated = now
	w.active += writes
	return w.total
}
