package ingest

import (
	"sync"
	"sync/atomic"
	"time"
)

// rounds closes the blocks of all busy shards together, so that they share writes, syncs and wake-ups. A round starts when
// the previous one is committed, as in a group commit, so blocks grow with the load without any estimate of it.
type rounds struct {
	linger  func() time.Duration              // the shortest wait for a round
	timeout func() time.Duration              // the longest, which keeps a slow shard from holding up the others
	align   func(time.Duration) time.Duration // turns either into the time until a round may start; nil unless the rounds are common

	pending   func() int64 // publishes without an outcome
	publishes atomic.Int64 // that were pending at the start of the latest round

	mu      sync.Mutex // may be taken under queue.mu
	queues  []*queue   // waiting for the next round
	since   time.Time  // when the first of them was added
	current *round     // nil once it is committed
	due     time.Time  // of the timer; zero once the round has started
	timer   *time.Timer
	stopped bool
}

// round counts its blocks that have no outcome yet.
type round struct {
	owner *rounds
	open  atomic.Int32
}

// add makes the next round close the block of a queue.
func (r *rounds) add(q *queue) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.queues = append(r.queues, q); len(r.queues) > 1 {
		return
	}
	r.since = time.Now()
	if r.current == nil {
		r.startIn(r.linger())
	} else {
		r.startIn(r.timeout())
	}
}

// startIn sets the timer, unless it fires earlier. mu is held.
func (r *rounds) startIn(d time.Duration) {
	if r.align != nil {
		d = r.align(d)
	}
	due := time.Now().Add(d)
	if !r.due.IsZero() && r.due.Before(due) {
		return
	}
	r.due = due
	switch {
	case r.stopped:
	case r.timer == nil:
		r.timer = time.AfterFunc(d, r.start)
	default:
		r.timer.Reset(d)
	}
}

// start encodes all blocks before it sends any, so that those for one node leave in one write.
func (r *rounds) start() {
	next := &round{owner: r}
	next.open.Store(1) // the round must not end before all of its blocks are counted
	r.mu.Lock()
	queues := r.queues
	if len(queues) == 0 { // the timer was reset while it fired
		r.mu.Unlock()
		return
	}
	r.queues, r.current = make([]*queue, 0, len(queues)), next
	r.due = time.Time{}
	r.mu.Unlock()

	r.publishes.Store(r.pending())
	for _, q := range queues {
		q.close(next)
	}
	for _, q := range queues {
		q.pump()
	}
	r.finish(next)
}

// finish records the outcome of a block.
func (r *rounds) finish(of *round) {
	if of.open.Add(-1) > 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current != of {
		return
	}
	r.current = nil
	if len(r.queues) > 0 {
		r.startIn(r.linger() - time.Since(r.since))
	}
}

func (r *rounds) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
	if r.timer != nil {
		r.timer.Stop()
	}
}

// roundTimeout is three quarters of the mean time from opening a block to its commit. That time includes the wait for the
// round, so beside a slow shard the timeout settles at three times a commit.
func (p *Pipeline) roundTimeout() time.Duration {
	return max(p.lingerMin(), min(beatMax, p.pace.beat(0)*3/2))
}

// fastBeat is the beat up to which commits are quick enough for rounds to follow them closely.
const fastBeat = 10 * time.Millisecond

// roundLinger grows when commits are slow. A round does not wait for blocks that were closed by their size, so it could
// otherwise cut small ones every Linger on an overloaded node.
func (p *Pipeline) roundLinger() time.Duration {
	return max(p.cfg.Linger, p.pace.beat(0)-fastBeat)
}

// localLinger is roundLinger for the rounds of this node alone. The wait for a common round is no sign of slow commits.
func (p *Pipeline) localLinger() time.Duration {
	beat := p.pace.beat(0)
	if p.publishers.inRound.Load() > 0 {
		beat -= p.cfg.RoundPeriod / beatShare
	}
	return max(p.lingerMin(), beat-fastBeat)
}

func (p *Pipeline) lingerMin() time.Duration {
	if p.cfg.RoundPeriod > 0 {
		return bypassLinger
	}
	return p.cfg.Linger
}

// pendingLocal counts the open publishes that do not wait for a common round.
func (p *Pipeline) pendingLocal() int64 { return p.pending.Load() - p.publishers.inRound.Load() }

// idle reports whether a block should be sent without waiting for a round. The size of the latest round counts too, because
// few publishes are open just after a busy node has acknowledged one.
func (p *Pipeline) idle() bool {
	if p.pendingLocal() > idlePublishes {
		return false
	}
	return p.rounds.publishes.Load() <= idlePublishes || time.Since(p.started)-time.Duration(p.busyAt.Load()) > roundMemory
}

// roundMemory is how long after its last result a large round counts. Publishers that it has released are back by then.
const roundMemory = 10 * time.Millisecond
