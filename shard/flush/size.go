package flush

import (
	"math/rand/v2"
	"time"
)

const (
	// rowsDefault is what a flush holds where Config.RowsMax is 0 and the shard is small, or the store is a database.
	rowsDefault = 100_000
	// rowsPerDevice is what a flush into files should hold of each device of the shard: six messages of four sensors. A
	// file pays for each device in it about what it pays for eight rows, in every compaction again.
	rowsPerDevice = 24
	// rowsLarge bounds that: a batch takes about 64 bytes a row while it is sorted, and eight such files fit into one.
	rowsLarge = 1_000_000
	// A shard waits one default interval for every devicesPerInterval, up to intervalsMax. Otherwise each file of a large
	// fleet that reports once a minute would have a single message per device.
	devicesPerInterval = 12_000
	intervalsMax       = 3
)

// RowsOfFile is the most rows that a flush into the embedded store waits for in a shard with so many devices, unless
// Config.RowsMax is set.
func RowsOfFile(devices int) int { return min(max(rowsDefault, rowsPerDevice*devices), rowsLarge) }

// IntervalsOfFile is the number of default intervals for which the rows of a shard with so many devices may wait.
func IntervalsOfFile(devices int) int { return min(max(1, devices/devicesPerInterval), intervalsMax) }

// rowsDue is how many rows make the range behind an index due. What a large shard waits for beyond the default is
// drawn from its upper half, so that the shards of a node, which fill equally fast, do not all flush at once.
func (f *Flusher) rowsDue(devices int, from uint64) int {
	if !f.node.sized {
		return f.node.cfg.RowsMax
	}
	more := uint64(RowsOfFile(devices) - rowsDefault)
	return rowsDefault + int(more-rand.New(rand.NewPCG(uint64(f.id), from)).Uint64N(more/2+1))
}

// deadline is when the rows that wait are due however few they are: an interval after the first of them came, at the
// latest. A large shard has a moment of its own in each interval, because the shards of a node all get their first rows
// together, and would flush together ever after. With the default interval, a small shard has one in the second half.
func (f *Flusher) deadline(devices int) time.Time {
	interval := f.node.cfg.Interval
	if f.node.cfg.AdaptInterval {
		interval *= time.Duration(IntervalsOfFile(devices))
	}
	switch {
	case f.full: // after a full file, its moment could come at once
	case RowsOfFile(devices) > rowsDefault:
		return f.nextTurn(f.since, interval)
	case f.node.cfg.AdaptInterval:
		return f.nextTurn(f.since.Add(interval/2), interval/2)
	}
	return f.since.Add(interval)
}

// nextTurn returns the shard's first moment after a time, of one in each interval.
func (f *Flusher) nextTurn(after time.Time, interval time.Duration) time.Time {
	phase := time.Duration(evenly(f.id) * float64(interval))
	return after.Add(-phase).Truncate(interval).Add(phase + interval)
}
