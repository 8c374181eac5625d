package shard

import (
	"sync/atomic"
	"time"
)

// Work is the total that the replicas of a node have done since its start, including those that have moved away.
type Work struct {
	Replicas    int // at present
	Entries     uint64
	Reads       uint64        // requests served outside the log
	MessageCost time.Duration // see machine.MessageCost

	RowWrites, WindowWrites time.Duration // see flush.Node.WriteTimes
}

// Work does not wait for any state machine.
func (h *Host) Work() Work {
	w := Work{
		Replicas:    len(h.all()),
		Entries:     h.metrics.applied.entries.Load(),
		Reads:       h.metrics.applied.reads.Load(),
		MessageCost: time.Duration(h.metrics.applied.messageCost.Load()),
	}
	w.RowWrites, w.WindowWrites = h.flushes.WriteTimes()
	return w
}

// appliedWork counts for all replicas of a node. nil counts nothing.
type appliedWork struct {
	entries     atomic.Uint64
	reads       atomic.Uint64
	messageCost atomic.Int64
}

func (w *appliedWork) add(entries int, messageCost time.Duration) {
	if w != nil {
		w.entries.Add(uint64(entries))
		w.messageCost.Add(int64(messageCost))
	}
}
