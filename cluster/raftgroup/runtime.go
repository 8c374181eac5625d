package raftgroup

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/internal/lib/tick"
)

// Config is what the groups of a Runtime have in common.
type Config struct {
	Self string // peer id of this node
	// ElectionTimeout is raft's, also for heartbeats. Shorter ones cause elections whenever
	// the CPU is busy; what makes a fail-over fast is PeerDown.
	ElectionTimeout time.Duration
	// Patience is how long no leader is known before the other replicas are asked. A leader
	// that has just won is heard of within a tenth of ElectionTimeout. 0 asks at once.
	Patience time.Duration
	// GateMax is how long a group may be without a leader before a corrupt replica takes part
	// in elections all the same (default 10 s).
	GateMax time.Duration
	Scrub   Scrub // of the snapshots of replicas that run
}

// gateMax: the goroutine that fetches missing files looks five times in that time, and a publish
// waits that long for its shard.
const gateMax = 10 * time.Second

// GroupTransport is the transport of one group. It sends the heartbeats of all groups together, see mux.Transport.KeepAlive.
type GroupTransport interface {
	raft.Transport
	// Interrupt ends the calls that wait for other replicas.
	Interrupt()
	// LeaderTerm returns the latest term in which a leader has been heard.
	LeaderTerm() uint64
	KeepAlive(r *raft.Raft, lease time.Duration)
	Appending(last uint64)
	Replicate(entries []*raft.Log)
	StayAwake() (done func())
}

// Transport is the part of the node-to-node transport that raft groups need.
type Transport interface {
	// Group returns the raft transport of a group, for one incarnation of the replica here.
	// Messages for another incarnation never reach its raft. It is closed with its raft.
	Group(group, incarnation uint32) GroupTransport
	// Campaign makes the group's replica on this node campaign at once.
	Campaign(group uint32) error
	// Connected reports whether a peer can be reached right now.
	Connected(peer string) bool
	// Answers reports whether it can be reached and has been heard of lately.
	Answers(peer string) bool
	// OnElection keeps the replica here out of elections while gate returns an error: to its
	// group, its messages about elections seem to be lost. gate is called for each of them.
	OnElection(group uint32, gate func() error)
	// OnSnapshot calls offered before the first byte of a snapshot is read, and installed
	// when raft has installed it. If everything in a snapshot is already committed here
	// (known), it is answered with success and not given to raft, which would throw away what
	// it has acknowledged since.
	OnSnapshot(group uint32, offered func(*raft.InstallSnapshotRequest) (known bool), installed func(*raft.InstallSnapshotRequest))
}

// Deps is what a Runtime is given. None of the functions but Ask may block.
type Deps struct {
	Transport Transport
	// Ask carries a request to Respond of a peer's Runtime, and returns the response. It must
	// return when ctx ends.
	Ask func(ctx context.Context, peer string, request []byte) ([]byte, error)
	// BadDisk reports whether the node should avoid leading, as with a slow or full disk; it leads no
	// group then if another can. nil: not known.
	BadDisk func() bool
	// Starting reports whether the node cannot serve as a leader yet. Peers then keep their leaderships, but the node
	// still takes part in elections. nil: it can.
	Starting func() bool
	// Unfit reports whether a peer, or this node, is too slow or unreliable to lead. Fit replicas then take its leadership.
	// It must not block. nil: all are fit.
	Unfit func(peer string) bool
	// Alive reports whether the leader of a group that was reported dead lives, as others
	// have seen. nil: not known.
	Alive func(group uint32) bool
	// OnCorrupt is told of every corrupt snapshot of a replica that runs, once; nil is nobody.
	OnCorrupt func(error)
	Metrics   Metrics
}

// Metrics are counted for the owner, who names them. nil: not counted.
type Metrics struct {
	Campaigns prometheus.Counter // elections started at once, without waiting for a timer
	Transfers prometheus.Counter // leaderships given to another replica
	Refusals  prometheus.Counter // votes not given and not asked for because the gate is shut
	Gated     interface{ Set(float64) }
}

// Runtime looks after the replicas of raft groups on one node.
type Runtime struct {
	logger  *slog.Logger
	cfg     Config
	deps    Deps
	badDisk atomic.Bool // set by leaveDisk
	written atomic.Bool // some log was, since leaveDisk has looked

	mu       sync.RWMutex
	replicas map[uint32]*Replica
	closed   bool

	ctx     context.Context // ends with Close; the lifetime of its goroutines
	stop    context.CancelFunc
	running sync.WaitGroup
}

// New makes a Runtime without groups.
func New(logger *slog.Logger, cfg Config, deps Deps) *Runtime {
	if cfg.GateMax == 0 {
		cfg.GateMax = gateMax
	}
	unnamed := func(c *prometheus.Counter) {
		if *c == nil {
			*c = prometheus.NewCounter(prometheus.CounterOpts{})
		}
	}
	unnamed(&deps.Metrics.Campaigns)
	unnamed(&deps.Metrics.Transfers)
	unnamed(&deps.Metrics.Refusals)
	if deps.Metrics.Gated == nil {
		deps.Metrics.Gated = prometheus.NewGauge(prometheus.GaugeOpts{})
	}
	rt := &Runtime{logger: logger, cfg: cfg, deps: deps, replicas: map[uint32]*Replica{}}
	rt.ctx, rt.stop = context.WithCancel(context.Background())
	return rt
}

const (
	campaignEvery = 50 * time.Millisecond
	diskEvery     = 50 * time.Millisecond // half of what makes a sync slow; while nothing is written, tick.AtRest
	gateEvery     = 250 * time.Millisecond
)

// Run looks after elections, leaderships and snapshots until ctx ends.
func (rt *Runtime) Run(ctx context.Context) {
	var loops sync.WaitGroup
	defer loops.Wait()
	loops.Go(func() { watch(ctx, campaignEvery, func(now time.Time) bool { return rt.elect(ctx, now) }) })
	loops.Go(func() { watch(ctx, diskEvery, func(time.Time) bool { return rt.leaveDisk() }) }) // a transfer may wait for seconds
	loops.Go(func() { Every(ctx, gateEvery, func(time.Time) { rt.leaveCorrupt() }) })
	loops.Go(func() {
		var waiting map[*Replica]time.Time
		Every(ctx, deposeEvery, func(now time.Time) { waiting = rt.depose(now, waiting) })
	})
	loops.Go(func() { Every(ctx, rekeyEvery, func(time.Time) { rt.rekey(ctx) }) })
	loops.Go(func() { rt.cfg.Scrub.repeat(ctx, rt.scrub) })
}

// Every calls f at intervals until ctx ends.
func Every(ctx context.Context, d time.Duration, f func(time.Time)) {
	watch(ctx, d, func(now time.Time) bool { f(now); return false })
}

// watch is Every that rests while f finds all calm.
func watch(ctx context.Context, d time.Duration, f func(time.Time) (calm bool)) {
	ticker := tick.New(d)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-ticker.Next():
			if f(now) {
				ticker.Rest(tick.AtRest)
			}
		}
	}
}

// Go runs f on a goroutine that Close waits for. After Close it does nothing.
func (rt *Runtime) Go(f func()) {
	rt.mu.RLock()
	defer rt.mu.RUnlock()
	if !rt.closed {
		rt.running.Go(f)
	}
}

// Close ends what goes on in the background. The owner closes the replicas afterwards.
func (rt *Runtime) Close() {
	rt.mu.Lock()
	rt.closed = true
	rt.mu.Unlock()
	rt.stop()
	rt.running.Wait()
}

// all returns the replicas in the order of their groups.
func (rt *Runtime) all() []*Replica {
	rt.mu.RLock()
	defer rt.mu.RUnlock()
	out := make([]*Replica, 0, len(rt.replicas))
	for _, r := range rt.replicas {
		out = append(out, r)
	}
	slices.SortFunc(out, func(a, b *Replica) int { return int(a.spec.Group) - int(b.spec.Group) })
	return out
}

// ErrNotLeader answers what only a leader can do.
var ErrNotLeader = errors.New("the replica is not the leader of its group")

// ErrClosed answers whoever waits for a raft that ends.
var ErrClosed = errors.New("the replica is closed")
