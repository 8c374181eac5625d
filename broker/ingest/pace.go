package ingest

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/telemetry"
)

// pace knows how long a commit takes. With a target, it decides how much telemetry may be
// in flight, so that a commit takes about that time. More than the node can commit in that time would only wait in front of the
// cores and in the logs, where nothing urgent can pass it.
//
// By Little's law (J. Little, "A proof for the queuing formula L = λW", Operations
// Research 9, 1961), in flight = rate x time. While commits are slower than the target,
// the bound moves towards their present rate times the target. While they are faster, it
// grows. The target is never less than twice the shortest time that a commit took lately,
// as TCP Vegas judges a queue by the round trip without one (Brakmo, O'Malley, Peterson,
// SIGCOMM 1994). With a slow disk, or slow connections to the other replicas, less in
// flight would only reduce the throughput.
//
// The step functions take the time; nothing here waits or reads a clock.
type pace struct {
	target time.Duration // 0: no bound
	floor  int64
	period time.Duration // of common rounds; waiting for one is no sign of overload

	limit atomic.Int64
	held  atomic.Int64 // cost of publishes that wait for a stalled shard
	done  atomic.Int64 // cost of what was committed since the last step
	took  atomic.Int64 // ns that a commit took at the last step

	mu       sync.Mutex
	began    time.Time // of the present step
	judged   time.Time // end of the last one that was not discarded
	messages int64     // of the blocks answered since it began
	waited   float64   // seconds, over all of these
	blocks   int
	least    time.Duration    // that a block took in this step
	bases    [2]time.Duration // the least in the present and in the last baseEvery; 0: none
	based    time.Time

	congestion congestion
}

const (
	paceEvery     = 100 * time.Millisecond // a step; several commits even on a slow disk
	paceStale     = time.Second            // a step with too few answers by then is discarded
	paceBlocksMin = 8                      // answers that a step is judged by
	paceGrow      = 1.125                  // in a step: eightfold in two seconds
	baseEvery     = 5 * time.Second
	baseFactor    = 2
	// What the bound leaves to each shard at least: about two dozen messages. A block of
	// fewer costs the cluster more than the messages in it.
	paceShareMin = 16 << 10
	// paceLeast is what the bound leaves to the node at least: the largest publish that the
	// broker takes unless it is configured otherwise. One that never fits would keep out others.
	paceLeast = 512<<10 + telemetry.PublishOverhead
	paceMax   = 1 << 30 // far above what a node may hold in flight
)

func newPace(target time.Duration, shards uint32) *pace {
	p := &pace{target: target, floor: max(int64(shards)*paceShareMin, paceLeast)}
	p.limit.Store(4 * p.floor)
	return p
}

// allowance is the bound plus what waits for stalled shards, so that this does not keep out
// telemetry for other shards.
func (p *pace) allowance() int64 {
	if p.target == 0 {
		return math.MaxInt64
	}
	return p.limit.Load() + p.held.Load()
}

// answered takes note of a block that was committed; took is from its first message on.
func (p *pace) answered(now time.Time, messages int, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.began) > paceStale {
		p.restartLocked(now)
		p.done.Store(0)
	}
	if p.based.IsZero() {
		p.based = now
	}
	p.messages += int64(messages)
	p.waited += float64(messages) * took.Seconds()
	p.blocks++
	if p.least == 0 || took < p.least {
		p.least = took
	}
	if now.Sub(p.began) >= paceEvery && p.blocks >= paceBlocksMin {
		took := p.waited / float64(p.messages)
		p.took.Store(int64(took * float64(time.Second)))
		p.judged = now
		background.ReportCongestion(p.congestion.observe(now, time.Duration(p.took.Load())))
		if p.target > 0 {
			p.boundLocked(now, took)
		}
		p.restartLocked(now)
	}
}

// boundLocked moves the bound after a step in which a commit took so many seconds.
func (p *pace) boundLocked(now time.Time, took float64) {
	elapsed := now.Sub(p.began).Seconds()
	rate := float64(p.done.Swap(0)) / elapsed
	if p.bases[0] == 0 || p.least < p.bases[0] {
		p.bases[0] = p.least
	}
	target := p.targetLocked()
	limit := float64(p.limit.Load())
	if took > target {
		flight := min(limit, rate*took) // less than the bound was in flight: start from that
		limit = (flight + rate*target) / 2
	} else {
		limit *= paceGrow
	}
	p.limit.Store(int64(min(max(limit, float64(p.floor)), paceMax)))
	if now.Sub(p.based) >= baseEvery {
		p.bases[1], p.bases[0], p.based = p.bases[0], 0, now
	}
}

func (p *pace) restartLocked(now time.Time) {
	p.began, p.messages, p.waited, p.blocks, p.least = now, 0, 0, 0, 0
}

// targetLocked is what a commit may take, in seconds.
func (p *pace) targetLocked() float64 {
	base := p.bases[0]
	if b := p.bases[1]; b > 0 && b < base {
		base = b
	}
	return (max(p.target, baseFactor*base) + p.period).Seconds()
}

const (
	behindFrom = 500 * time.Millisecond // several times a commit on two saturated cores that keep up
	behindFor  = 5 * time.Second        // a node that is far behind has seconds without an answer
)

// behind reports whether commits have taken long lately.
func (p *pace) behind(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Duration(p.took.Load()) > behindFrom+p.period && now.Sub(p.judged) < behindFor
}

// stallAfter is how long a shard may be silent, with blocks under way, before it counts
// as stalled: longer than overload makes one wait.
func (p *pace) stallAfter() time.Duration {
	return max(stallMin, stallFactor*time.Duration(p.took.Load()))
}

const (
	stallMin    = 500 * time.Millisecond
	stallFactor = 4
)

// hold counts a publish as one that waits for a stalled shard, until it is finished.
func (p *pace) hold(t *publication) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.held && t.open > 0 {
		t.held = true
		p.held.Add(t.size)
	}
}

// finished takes note of a publish that has its outcome.
func (p *pace) finished(t *publication) {
	if t.held {
		p.held.Add(-t.size)
	} else if t.result.Refused == 0 {
		p.done.Add(t.size)
	}
}

const (
	beatShare = 2 // of what a commit takes: as many blocks of a shard are under way
	beatMax   = 250 * time.Millisecond
)

// beat is how long blocks are gathered on a busy node. When commits take long anyway, a
// larger block costs its messages little time, and the cluster less: most of the cost of a
// small block is that of the block.
func (p *pace) beat(least time.Duration) time.Duration {
	return max(least, min(beatMax, time.Duration(p.took.Load())/beatShare))
}
