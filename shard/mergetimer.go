package shard

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/tick"
)

const (
	mergeDelayMax = 250 * time.Millisecond // as for the blocks of the receiving node
	// The delay is a multiple of the time that commits spend in queues: one for each node beyond mergeNodesMin, up to
	// mergeFactorMax. With three nodes, waiting costs more throughput than merging gains. Tuned with sluice-bench scale.
	mergeNodesMin  = 3
	mergeFactorMax = 6
	// Responses wait for this fraction of the delay that queueing adds: about the time to apply the entries of one round.
	responseShare = 4
	// The mean moves by 1/queueingSmoothing of each difference: about one round over the shards that a node leads.
	queueingSmoothing = 16
	// It falls faster if commits are rare, so that a stall is forgotten in about this time.
	queueingMemory = time.Second
	// The fastest commit of the last one or two such periods is taken as the cost of disk and network alone.
	fastestPeriod = 30 * time.Second
)

// mergeTimer closes the batches of all shards that a node leads at the same moment, so that their entries share
// network writes and syncs.
type mergeTimer struct {
	group     *tick.Group[*Shard]
	responses *tick.Group[mergedResponse]
	delayMin  time.Duration
	factor    atomic.Int64
	queueing  atomic.Int64 // mean, ns; written under mu

	roundDelay time.Duration // see HostConfig.RoundMergeDelay

	mu       sync.Mutex
	observed time.Time
}

// newMergeTimer returns nil if delay is 0: blocks are not merged then.
func newMergeTimer(delay time.Duration) *mergeTimer {
	if delay <= 0 {
		return nil
	}
	t := &mergeTimer{delayMin: delay}
	t.group = tick.NewGroup(t.delay, (*Shard).closeBatch)
	t.responses = tick.NewGroup(t.responseDelay, mergedResponse.send)
	return t
}

// expectRounds must precede any other use of t, which may be nil.
func (t *mergeTimer) expectRounds(delay time.Duration) {
	if t != nil {
		t.roundDelay = delay
	}
}

// commonRounds reports whether the blocks of all nodes arrive together.
func (t *mergeTimer) commonRounds() bool {
	return t.roundDelay > 0
}

// idleDelay is the delay while commits do not queue.
func (t *mergeTimer) idleDelay() time.Duration {
	if t.commonRounds() {
		return t.roundDelay
	}
	return t.delayMin
}

func (t *mergeTimer) schedule(s *Shard) { t.group.Add(s) }

// respond gathers the responses of all shards while commits wait for CPU time. Otherwise each entry would cost a network write
// for each of its origins. t may be nil.
func (t *mergeTimer) respond(r mergedResponse) {
	if t == nil || r.err != nil || t.responseDelay() < time.Millisecond { // timers are no finer
		r.send()
		return
	}
	t.responses.Add(r)
}

func (t *mergeTimer) responseDelay() time.Duration {
	return (t.delay() - t.idleDelay()) / responseShare
}

// setTable adapts the delay to the number of nodes.
func (t *mergeTimer) setTable(table []Replica) {
	nodes := map[string]bool{}
	for _, r := range table {
		for _, peer := range r.Peers {
			nodes[peer] = true
		}
	}
	t.factor.Store(int64(min(max(len(nodes)-mergeNodesMin, 0), mergeFactorMax)))
}

// delay is how long a batch stays open. It grows while commits wait for CPU time, which fewer entries give back.
func (t *mergeTimer) delay() time.Duration {
	return max(t.idleDelay(), min(mergeDelayMax, time.Duration(t.factor.Load()*t.queueing.Load())))
}

// observe records how long a commit was queued in Raft. That excludes the delay, so the delay cannot prolong itself.
func (t *mergeTimer) observe(now time.Time, queued time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change, weight := min(queued, mergeDelayMax)-time.Duration(t.queueing.Load()), 1.0/queueingSmoothing
	if change < 0 {
		weight = max(weight, min(1, float64(now.Sub(t.observed))/float64(queueingMemory)))
	}
	t.observed = now
	t.queueing.Add(int64(weight * float64(change)))
}

// commitBaseline tracks the fastest recent commit of one shard.
type commitBaseline struct {
	fastest [2]time.Duration // in this period and the one before
	period  time.Time        // when this one began
}

// queued returns how much longer than that a commit has taken.
func (b *commitBaseline) queued(now time.Time, took time.Duration) time.Duration {
	switch age := now.Sub(b.period); {
	case age >= 2*fastestPeriod:
		b.period, b.fastest = now, [2]time.Duration{took, took}
	case age >= fastestPeriod:
		b.period, b.fastest = now, [2]time.Duration{took, b.fastest[0]}
	}
	b.fastest[0] = min(b.fastest[0], took)
	return took - min(b.fastest[0], b.fastest[1])
}
