package shard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/cluster/raftgroup"
	"github.com/sluice-iot/sluice/cluster/snapfile"
	"github.com/sluice-iot/sluice/internal/lib/atrest"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/memory"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/tick"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/extension"
	"github.com/sluice-iot/sluice/shard/flush"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/query"
	"github.com/sluice-iot/sluice/shard/tail"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/store/window"
	"github.com/sluice-iot/sluice/telemetry"
)

// Log is a shard's part of the node's shared log.
type Log interface {
	raft.CommitTrackingLogStore
	raft.StableStore
	// SetFloor promises that entries up to index are stored elsewhere; no
	// deletion of a prefix goes beyond it.
	SetFloor(index uint64)
	// BytesSince is the approximate size of the log behind index.
	BytesSince(index uint64) int64
	// Floor is the latest value of SetFloor that is on disk.
	Floor() uint64
	// Retained is the range of entries that can be read; 0, 0 if there are none.
	Retained() (first, last uint64)
	// Purge removes deleted entries of all groups from the node's files. It blocks until that is durable.
	Purge(context.Context) error
	// Remove deletes the group from the log.
	Remove() error
	// Keyring encrypts the snapshots. It is nil if the node has no keys.
	Keyring() *atrest.Keyring
}

// proposalsMax bounds the proposals that wait for raft: eight nodes with a full
// pipeline each.
const proposalsMax = 256

// Raft timers. Shorter ones cause elections whenever the CPU is busy; the
// failure detector, not these, makes fail-over fast.
const (
	electionTimeout  = 2 * time.Second
	patience         = 400 * time.Millisecond // twice what a leader that has just won takes to be heard of
	leaderLease      = electionTimeout        // the longest that raft takes: proposals and reads ask a quorum anyway
	commitTimeout    = time.Second            // how late, up to twice that, a follower hears of the last commit of a burst
	trailingLogs     = 8192                   // a hint; the log itself keeps what is not stored
	snapshotLogBytes = 16 << 20
	sharedLogBytes   = 64 << 20 // the same with a database: a snapshot limits how far back a restarted node can refill it
	snapshotRatio    = 10       // log bytes per byte of a snapshot that is taken only to shorten the log
)

// Shard is one replica of one raft group.
type Shard struct {
	hold holdWatch

	id      telemetry.ShardID
	self    string // peer id of the node
	logger  *slog.Logger
	metrics *metrics
	raft    *raftgroup.Replica
	fsm     *fsm
	machine *machine.Machine
	log     Log
	flush   *flush.Flusher
	rows    *query.Reader
	feed    *tail.Reader
	trace   *trace.Recorder

	replayTo     uint64 // what was applied here before the last stop, as far as the log knows
	noticesEnded uint64 // the term in which the lead loop has told that

	atMinimum bool // the state has feature.Minimum; owned by propose
	batch     blockBatch
	merges    *mergeTimer // of the node; nil: blocks are not merged
	proposals chan proposal
	waiting   chan inFlight
	readable  atomic.Uint64 // term whose barrier has passed; 0 when not leading
	snapIndex atomic.Uint64 // of the last snapshot taken or installed
	limits    Limits
	clock     *clock.Clock
	embedded  bool          // the store is this replica's own
	retain    Retain        // otherwise
	floors    []floorSample // watermarks of the last minutes, oldest first; owned by lead
	pressure  *pressure     // of the node
	// For silent devices, owned by lead: in the term listenTerm this replica leads since
	// listening, and looked for them last at silenceSeen.
	listening   time.Time
	silenceSeen time.Time
	listenTerm  uint64

	claims     claims
	members    comparison
	positions  positions
	storedUpTo func(telemetry.ShardID) uint64 // see Deps
	dir        string                         // of the snapshots
	ahead      atomic.Uint64                  // see ahead.go
	resigned   bool                           // because of that; owned by compareMembers

	parts         func([]anomalies.Part)
	hasWebhook    bool      // see Deps
	outboxChecked time.Time // owned by lead

	sessions  Sessions  // and what the lead loop knows of them
	announced uint64    // term for which Lead was called
	ledSince  time.Time // when
	hinted    time.Time // when the hints were last repeated

	resized atomic.Uint64 // the attempt to resize whose filters this leader has announced
	paused  func() bool   // see Deps
	urge    chan struct{} // for a tick of the leader now

	onLead  func(*Shard)            // after winning an election; must not block
	leading func(telemetry.ShardID) // see Deps
	feature func() uint32           // of the cluster; nil: 0
	copier  copier
	layout  func() (uint32, []uint32) // see Deps.Layout
	health  healthWatch
	memory  memoryControl

	ctx  context.Context // ends when the shard closes; the lifetime of its goroutines
	stop context.CancelFunc
	done sync.WaitGroup

	fellBack fellBack
	purge    purgeState
}

type proposal struct {
	data  []byte
	parts []proposal // instead of data: blocks to merge
	round bool       // the block belongs to a common round
	reply func(any, error)
}

type inFlight struct {
	began  time.Time
	future raft.ApplyFuture
	reply  func(any, error)
}

// replicaConfig is what the Host decides for one shard.
type replicaConfig struct {
	id        telemetry.ShardID
	self      string
	bootstrap raft.Configuration // used only when the log is empty and Servers is not
	snapshots string             // directory
	retain    Retain
	limits    Limits
	clock     *clock.Clock

	incarnation uint32 // of the replica
}

// Limits are bounds that tests make small; zero fields take their defaults.
type Limits struct {
	// SnapshotLogBytes is how much log makes a snapshot worth taking (default
	// 16 MiB, with a shared database 64; less of a small log), or snapshotRatio times a snapshot if that is more.
	SnapshotLogBytes int64
	// TrailingLogs is how many entries before a snapshot stay for followers that
	// are a little behind (default 8192); the log keeps what is not stored anyway.
	TrailingLogs uint64
	// Gate is raftgroup.Config.GateMax.
	Gate time.Duration
}

func (l Limits) withDefaults() Limits {
	if l.SnapshotLogBytes == 0 {
		l.SnapshotLogBytes = snapshotLogBytes
	}
	if l.TrailingLogs == 0 {
		l.TrailingLogs = trailingLogs
	}
	return l
}

// replicaDeps is what a shard is given.
type replicaDeps struct {
	log        Log
	stores     Stores
	det        *anomaly.Detector
	emit       func([]anomalies.Event)
	parts      func([]anomalies.Part)
	hasWebhook bool
	onLead     func(*Shard)
	flushes    *flush.Node
	chunks     *tail.Cache
	pressure   *pressure
	turns      *turns
	merges     *mergeTimer
	groups     *raftgroup.Runtime
	spec       raftgroup.Spec // what the host knows of it

	sessions Sessions
	leading  func(telemetry.ShardID)
	feature  func() uint32
	settings clusterSettings
	rules    func() *health.Rules
	paused   func() bool
	others   query.Others
	layout   func() (uint32, []uint32)
	trace    *trace.Recorder

	memoryRoom  func(telemetry.ShardID) (memory.Room, bool)
	memoryQuota func(kind string) memory.Quota
	hold        HoldPolicy
	features    extension.Factory
	storedUpTo  func(telemetry.ShardID) uint64
}

func openShard(logger *slog.Logger, m *metrics, cfg replicaConfig, deps replicaDeps) (*Shard, error) {
	logger = logger.With("shard", cfg.id)
	if deps.stores.Local == nil && cfg.limits.SnapshotLogBytes == 0 {
		cfg.limits.SnapshotLogBytes = sharedLogBytes
	}
	s := &Shard{
		id: cfg.id, self: cfg.self, logger: logger, metrics: m, log: deps.log, limits: cfg.limits.withDefaults(), clock: cfg.clock,
		proposals: make(chan proposal, proposalsMax),
		waiting:   make(chan inFlight, proposalsMax),
		embedded:  deps.stores.Local != nil, retain: cfg.retain.withDefaults(), pressure: deps.pressure,
		trace: deps.trace, paused: deps.paused, urge: make(chan struct{}, 1),
		hasWebhook: deps.hasWebhook, parts: deps.parts, merges: deps.merges,
		onLead: deps.onLead, leading: deps.leading, sessions: deps.sessions, feature: deps.feature, health: healthWatch{rules: deps.rules},
	}
	var running atomic.Pointer[raftgroup.Replica] // raft applies entries before Open returns
	s.fsm = &fsm{logs: deps.log, turns: deps.turns, total: &s.metrics.applied}
	observer, err := s.observer(&running)
	if err != nil {
		return nil, err
	}
	s.machine = machine.New(machine.Config{
		Shard: cfg.id, Detector: deps.det, Features: deps.features, Log: s.fsm, Dir: cfg.snapshots,
		Retain: deps.stores.Shared != nil, History: deps.stores.Shared != nil, Observer: observer,
	})
	s.fsm.machine, s.fsm.retainFrom = s.machine, s.retainFrom
	s.flush = deps.flushes.Flusher(cfg.id, s.machine, s)
	s.rows = query.New(cfg.id, s.machine, deps.stores.Local, deps.stores.Shared)
	s.rows.Others, s.flush.Earlier = deps.others, s.rows.KnownEarlier
	s.flush.Window = window.NewBuffer(cfg.snapshots)
	s.rows.Window = s.flush.Window
	s.flush.Layout = deps.layout
	s.openFeed(deps.stores, deps.chunks)
	s.flush.OnFallback = s.forgetErased
	s.claims.store = deps.stores.Shared
	s.claims.turn, s.flush.Claim = make(chan struct{}, 1), s.claim
	s.layout, s.storedUpTo = deps.layout, deps.storedUpTo
	s.copier = copier{clusterSettings: deps.settings, logger: logger, machine: s.machine, propose: s.request}
	s.hold.HoldPolicy = deps.hold
	s.memory.room = deps.memoryRoom
	s.memory.quota = deps.memoryQuota
	s.fsm.began, s.fsm.replacing = s.storeTimeline, s.positions.replace
	s.fsm.restored = func(index uint64) {
		s.snapIndex.Store(index)
		if s.fsm.started.Load() { // a leader's snapshot may have deleted data
			s.purge.replaced.Store(true)
		}
		s.flush.Wake() // a snapshot may bring ranges that are decided already
	}
	s.fsm.applied = func(term uint64, events []anomalies.Event, effects session.Effects) {
		s.flush.Applied()
		defer s.notify(effects.Notices) // behind what the entries have queued
		r := running.Load()
		if r == nil || len(events) == 0 && effects.Empty() || r.State() != raft.Leader {
			return
		}
		if len(events) > 0 {
			m.emitted(events)
			deps.emit(events)
		}
		if term < r.CurrentTerm() { // committed by an earlier leader, perhaps
			effects.DropUnnumbered()
		}
		if !effects.Empty() {
			s.sessions.Effects(s.id, effects)
		}
	}
	files, err := snapfile.Open(cfg.snapshots, raftgroup.SnapshotsKept, obs.Hclog(logger, hclog.Warn), s.log.Keyring())
	if err != nil {
		return nil, fmt.Errorf("open snapshots of shard %d: %w", cfg.id, err)
	}
	if s.replayTo, err = s.log.GetCommitIndex(); err != nil {
		return nil, fmt.Errorf("read applied index of shard %d: %w", cfg.id, err)
	}
	s.fsm.replayTo = s.replayTo
	s.positions.load(s.log, s.replayTo)
	s.dir = cfg.snapshots
	s.loadAhead()
	s.loadPurged()
	spec := deps.spec
	spec.Incarnation, spec.Bootstrap, spec.Logger = cfg.incarnation, cfg.bootstrap, logger
	spec.Raft, spec.FSM, spec.Log, spec.Applied = raftConfig(s.limits), s.fsm, s.log, s.fsm.index.Load
	spec.Dir = cfg.snapshots
	spec.Snapshots = &snapshotStore{Store: files, fsm: s.fsm}
	spec.Snapshot = s.snapshot
	if s.raft, err = deps.groups.Open(spec); err != nil {
		return nil, err
	}
	running.Store(s.raft)
	s.start()
	return s, nil
}

// observer records the way of messages through this replica; nil if nobody does.
func (s *Shard) observer(running *atomic.Pointer[raftgroup.Replica]) (machine.Observer, error) {
	if s.trace == nil {
		return nil, nil
	}
	last, err := s.log.LastIndex()
	if err != nil {
		return nil, fmt.Errorf("read last log index of shard %d: %w", s.id, err)
	}
	return s.trace.Replica(s.id, last, func() bool {
		r := running.Load()
		return r != nil && r.State() == raft.Leader
	}), nil
}

func (s *Shard) start() {
	s.ctx, s.stop = context.WithCancel(context.Background())
	for _, loop := range []func(context.Context){s.propose, s.answer, s.lead, s.flush.Run} {
		s.done.Go(func() { loop(s.ctx) })
	}
}

func raftConfig(limits Limits) *raft.Config {
	rc := raft.DefaultConfig()
	rc.LeaderLeaseTimeout = leaderLease
	rc.CommitTimeout = commitTimeout
	rc.BatchApplyCh = true
	rc.TrailingLogs = limits.TrailingLogs
	rc.SnapshotThreshold, rc.SnapshotInterval = 1<<62, 24*time.Hour // ours to trigger, see maybeSnapshot
	return rc
}

// leaderTick is how often a leader looks whether something is due.
const leaderTick = 250 * time.Millisecond

// lead runs what only a leader does.
func (s *Shard) lead(ctx context.Context) {
	ticker := tick.New(leaderTick)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			s.lostSessions()
			return
		case leader := <-s.raft.LeaderCh():
			s.readable.Store(0)
			s.lostSessions()
			if leader {
				s.logger.Info("leading shard", "term", s.raft.CurrentTerm())
				s.onLead(s)
				s.leaderTick(ctx, time.Now()) // readable as soon as may be
			}
		case <-s.urge:
			if s.raft.State() == raft.Leader {
				s.leaderTick(ctx, time.Now())
			}
		case now := <-ticker.Next():
			s.noteLeader()
			s.moveFloor(now)
			s.spill()
			if s.raft.State() == raft.Leader {
				s.leaderTick(ctx, now)
			}
		}
	}
}

func (s *Shard) spill() {
	if err := s.machine.Spill(); err != nil {
		s.logger.Warn("cannot spill unflushed blocks to disk, keeping them in memory", "err", err)
	}
}

func (s *Shard) leaderTick(ctx context.Context, now time.Time) {
	if s.readable.Load() != s.raft.CurrentTerm() && !s.barrier() {
		return
	}
	s.useFeatures(ctx)
	s.useTimeline(ctx)
	s.checkRollback(ctx, now)
	s.useLayout(ctx)
	s.copier.step(ctx, s.readable.Load(), now)
	s.hold.compared.Store(true)
	if s.pressure.room().short && s.flush.BatchWindow() > 0 { // rows that are held back must not fill the log
		s.flush.Hurry(s.machine.Progress().Last)
	}
	s.flush.Lead(ctx, now)
	if s.paused == nil || !s.paused() {
		s.useMemory(ctx, now)
		s.tellTime(ctx, now)
	}
	s.watchHealth(ctx, now)
	s.relayParts()
	s.trimOutbox(ctx, now)
	s.sessionTick(ctx, now)
	if s.leading != nil {
		s.leading(s.id)
	}
}

// silenceCheck is how often a leader looks for silent devices. None counts as silent
// before a minute.
const silenceCheck = 5 * time.Second

// tellTime proposes the clock when a component waits for it.
func (s *Shard) tellTime(ctx context.Context, now time.Time) {
	if term := s.readable.Load(); s.listenTerm != term {
		s.listenTerm, s.listening, s.silenceSeen = term, now, now
	}
	since := int64(0)
	if now.Sub(s.silenceSeen) >= silenceCheck {
		s.silenceSeen = now
		s.putClockBack(ctx, time.Now()) // under overload, the tick can be a minute old by now
		began := s.listening
		if moved := s.clock.Stepped(); moved.After(began) { // times of receipt from before say nothing
			began = moved
		}
		since = s.clock.Micros(now) - now.Sub(began).Microseconds()
	}
	if s.machine.Due(s.clock.Micros(now), since) {
		if _, err := s.Call(ctx, machine.TimeEntry(s.clock.Micros(now), since)); err != nil {
			s.logger.Debug("cannot advance shard time", "err", err)
		}
	}
}

// barrier makes sure, once per leadership, that everything earlier leaders
// acknowledged has been applied here. After a start that may take minutes.
func (s *Shard) barrier() bool {
	term, done := s.raft.CurrentTerm(), make(chan error, 1)
	go func() { done <- s.raft.CatchUp(context.WithoutCancel(s.ctx)) }()
	for {
		select {
		case <-time.After(leaderTick):
			if s.ctx.Err() == nil { // close may not wait for the end of this
				s.spill()
			}
		case err := <-done:
			if err == nil {
				s.checkFiles()
				s.claims.inherited.Store(s.machine.Progress().Applied)
				s.readable.Store(term)
			}
			return err == nil // else the leadership is lost or has no quorum: the next tick asks again
		}
	}
}

// closeGrace is how long close waits for what is under way: a leader that has
// lost its quorum notices within its lease and then answers everything.
const closeGrace = 2*leaderLease + time.Second

// close stops the replica. Our own goroutines end first, while raft still runs and
// answers every future. When raft stops, it forgets the futures in its queues, and
// whoever waits for one would wait for ever.
func (s *Shard) close() error {
	s.stop()
	s.raft.Interrupt()
	idle := make(chan struct{})
	go func() {
		s.done.Wait()
		close(idle)
	}()
	var errs []error
	select {
	case <-idle:
	case <-time.After(closeGrace):
		errs = append(errs, fmt.Errorf("shard %d still has pending proposals %v after shutdown began", s.id, closeGrace))
	}
	errs = append(errs, s.raft.Close())
	s.machine.Close()
	s.trace.Close(s.id)
	return errors.Join(errs...)
}
