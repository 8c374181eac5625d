package shard

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster/raftgroup"
	"github.com/sluice-iot/sluice/internal/lib/background"
)

// turns lets only a few replicas of a node apply a large batch at a time. Go gives each goroutine that computes 10 ms in
// turn. Behind two dozen of them, every ping and every sync would wait for a good part of a second: the node would count
// as gone or its disk as slow, and elections would add to its load. Nil lets all pass.
//
// Replicas that catch up have turns of their own. A publish of a gateway needs every shard, and until the last one is there,
// all others are busy with what is sent again and again.
type turns struct {
	current, behind chan struct{}
	started         time.Time
	replays         atomic.Int32              // replicas that have or await a turn for the log that they have started with
	replayed        atomic.Pointer[time.Time] // when the last such turn ended
}

func newTurns(cores int) *turns {
	return &turns{current: make(chan struct{}, cores), behind: make(chan struct{}, cores), started: time.Now()}
}

// turnBytes of blocks are some fifty messages, which take a few hundred microseconds.
const turnBytes = 1 << 10

// take waits for a turn if the batch is large. The replica had applied up to replayTo before it was started.
func (t *turns) take(batch []*raft.Log, replayTo uint64) (done func()) {
	size := 0
	for _, l := range batch {
		size += len(l.Data)
	}
	full := len(batch) >= raftgroup.AppendEntriesMax // raft makes none longer, so more is waiting
	if t == nil || !full && size < turnBytes {
		return func() {}
	}
	kind, replay := t.current, batch[0].Index <= replayTo
	if full {
		kind = t.behind
	}
	if replay {
		t.replays.Add(1)
	}
	kind <- struct{}{}
	return func() {
		<-kind
		if replay {
			t.replayed.Store(new(time.Now()))
			t.replays.Add(-1)
		}
	}
}

// Replayed is when a replica here was last at work on the log that it has started with: now, while one is, and the zero time
// if none was.
func (h *Host) Replayed() time.Time {
	if h.turns.replays.Load() > 0 {
		return time.Now()
	}
	if at := h.turns.replayed.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

// peerReplayMax bounds the time that Recovered allows for other nodes.
const peerReplayMax = time.Minute

// Recovered is like Replayed, but allows other nodes twice the time that this one needed. After a power failure, the first
// node to finish has no quorum yet, and messages that its clients send again would delay the others.
func (h *Host) Recovered() time.Time {
	own := h.Replayed()
	if own.IsZero() {
		return own
	}
	return own.Add(min(own.Sub(h.turns.started), peerReplayMax, time.Since(own)))
}

// Load says whether clients wait for the node, so that what can be put off should be. A replica that only waits for its quorum
// is not replaying.
func (h *Host) Load() background.Load {
	switch {
	case h.turns.replays.Load() > 0:
		return background.Replaying
	case h.deps.Behind != nil && h.deps.Behind():
		return background.Behind
	}
	return background.Calm
}
