package shard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/cluster/raftgroup"
	"github.com/sluice-iot/sluice/cluster/serverid"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/memory"
	"github.com/sluice-iot/sluice/shard/detection"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/erase"
	"github.com/sluice-iot/sluice/shard/extension"
	"github.com/sluice-iot/sluice/shard/flush"
	"github.com/sluice-iot/sluice/shard/query"
	"github.com/sluice-iot/sluice/shard/query/promql/engine"
	"github.com/sluice-iot/sluice/shard/query/querymem"
	"github.com/sluice-iot/sluice/shard/query/stream"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/shard/tail"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/telemetry"
)

// HostConfig is what a node's shards have in common.
type HostConfig struct {
	Self   string // peer id of this node
	Dir    string // snapshots live in Dir/<shard>
	Flush  flush.Config
	Retain Retain          // zero is the default of each
	Limits Limits          // the same
	Scrub  raftgroup.Scrub // of the snapshots of replicas that run
	// EraseDelay is how long deleted rows stay in the embedded store, see erase.New.
	EraseDelay time.Duration
	// Clock is the wall clock that leaders propose; nil is the machine's.
	Clock *clock.Clock
	// MergeDelay is how long a leader collects the blocks of different nodes for one entry; longer under
	// overload. With 0, every block is an entry.
	MergeDelay time.Duration
	// RoundMergeDelay replaces MergeDelay if the nodes send their blocks in common rounds. Other blocks
	// then never wait. 0 means that there are no such rounds.
	RoundMergeDelay time.Duration
	// ReplayTime is how long the node should need at most to replay its logs after a crash. With 0, only the
	// size of a log causes snapshots.
	ReplayTime time.Duration
}

// Validate returns every problem of the configuration.
func (c *HostConfig) Validate() error {
	var errs []error
	if c.Self == "" {
		errs = append(errs, errors.New("self: peer id is empty"))
	}
	if c.Dir == "" {
		errs = append(errs, errors.New("dir: directory for snapshots is empty"))
	}
	return errors.Join(append(errs, c.Flush.Validate())...)
}

// Replica says where one shard lives; every node with the same table opens the
// same raft group.
type Replica struct {
	Shard     telemetry.ShardID
	Peers     []string // peer ids that should vote, in the order of the table
	Preferred string   // peer id of the replica that should lead
	// Seed lists the peers that start the group together, those of the table the
	// cluster was created with, if this node is one of them. Any other replica is
	// started by the group's leader, never by itself.
	Seed []string
	// Here says that this node has a replica although it is not among Peers. The
	// replica will leave.
	Here bool
	// Left says that the cluster has agreed that this node has no replica any more. The
	// group has gone on without it, and everything of it here is deleted. That this
	// node is not among Peers is not enough for that.
	Left bool
	// Moving says that the table will be changed to Peers when the group has
	// exactly them as voters; Deps.Settled is told then.
	Moving bool
}

// Stores is where rows go and come from: exactly one of its fields is set.
type Stores struct {
	Local  LocalStore
	Shared SharedStore
	// Unreached describes the places that may have rows, but that no deletion reaches. It may be nil, and may read the disk.
	Unreached func() []string
}

// LocalStore is a store that every replica writes and reads for itself.
type LocalStore interface {
	flush.LocalStore
	query.LocalStore
	erase.Store
	tail.Store
}

// SharedStore is one database for all replicas: the leader writes it and reads it.
type SharedStore interface {
	flush.SharedStore
	query.SharedStore
	erase.Store
	tail.Store
	tail.Journal
	Claimer
}

// Deps is what the Host is given.
type Deps struct {
	Log       func(group uint32) Log
	Transport raftgroup.Transport
	Stores    Stores
	Detector  *anomaly.Detector
	Trace     *trace.Recorder         // may be nil
	Emit      func([]anomalies.Event) // anomaly events of shards led here; must not block
	// Relay takes the parts of alert groups that a shard led here has to tell, again and again until their groups have
	// them; must not block.
	Relay func([]anomalies.Part)
	// HasWebhook keeps the events in the outbox of a shard until its alert log takes them for alerts.webhook.
	HasWebhook bool
	// Ask puts a question to a peer's Host and waits for the answer of Host.Answer.
	Ask func(ctx context.Context, peer string, group uint32, question []byte) ([]byte, error)
	// Sessions acts on the sessions of shards led here; nil is nobody.
	Sessions Sessions
	// Draining reports whether a peer gives its leaderships away, so that none is
	// handed to it; nil is nobody. It must not block.
	Draining func(peer string) bool
	// BadDisk reports whether the disk of the log is slow lately, or full; the node
	// leads no shard then if another can. nil: not known. It must not block.
	BadDisk func() bool
	// Starting reports whether the node does not serve sessions yet, so that peers should keep their leaderships. It must
	// not block. nil: it serves them.
	Starting func() bool
	// Unfit reports whether a peer, or this node, is too slow or unreliable to lead. Fit replicas then take its leadership.
	// It must not block. nil: all are fit.
	Unfit func(peer string) bool
	// MemoryRoom returns the room that this node and the peers all have, or false while that is unknown. It must not
	// block. nil disables the memory budget.
	MemoryRoom func(peers []string) (memory.Room, bool)
	// MemoryQuota returns this node's room for a kind of state. It must not block, and may be nil.
	MemoryQuota func(kind string) memory.Quota
	// Behind reports whether the node's clients wait long for their acknowledgements; nil: never. It must not block.
	Behind func() bool
	// Evicted reports whether a peer was replaced or removed for ever, so that no
	// group waits for it; nil is nobody. It must not block.
	Evicted func(peer string) bool
	// Complete reports whether the local store has, verified, all rows of a shard
	// up to an index; a replica votes only then. nil is always.
	Complete func(id telemetry.ShardID, upTo uint64) bool
	// Drop removes the rows of a shard that has left this node; nil is nothing.
	Drop func(telemetry.ShardID) error
	// KeepRows copies the rows of a shard from the local store into a directory, before Drop removes those of a diverged
	// replica; nil keeps nothing. It may be repeated.
	KeepRows func(id telemetry.ShardID, dir string) error
	// StoredUpTo is the last entry of which the local store has rows; nil is 0. It must not block.
	StoredUpTo func(telemetry.ShardID) uint64
	// CorruptRows reports whether rows of a shard in the local store were corrupt and
	// are not back yet; meanwhile the replica takes part in no election and the shard
	// is led elsewhere, if another replica can. nil: never. It must not block.
	CorruptRows func(id telemetry.ShardID) bool
	// OnDamage is told of every corrupt snapshot of a replica here, once; nil is
	// nobody. It must not block.
	OnDamage func(error)
	// Leading is called in every tick of the leader of a shard, and does not block; it may be nil.
	Leading func(telemetry.ShardID)
	// Feature is the feature level that every node of the cluster has reached; nil is 0.
	// It must not block.
	Feature func() uint32
	// Meta has the settings of the cluster, of which the leaders keep Copies in their shards. It may be nil.
	Meta   settings.Group
	Copies []*Copy
	Hold   HoldPolicy
	// Features creates the replicated state of features in each shard.
	Features extension.Factory
	// Streams answer the kinds of streamed queries that belong to features.
	Streams map[rpc.StreamKind]func(context.Context, Stream) error
	// Settings are those of the detectors for all shards; nil while they are not known. It must not block, and is used only without Meta.
	Settings func() *detection.Settings
	// HealthRules are those of the cluster; nil before it has had any. It must not block.
	HealthRules func() *health.Rules
	// Paused reports whether the number of shards is changing. Leaders let no timer of a device end then, which could bring about
	// notices. nil: never. It must not block.
	Paused func() bool
	// Others asks the shards that devices were in before that.
	Others query.Others
	// Layout is the number of shards and the earlier ones; none while it changes. It must not block, and may be nil.
	Layout func() (count uint32, earlier []uint32)
	// Settled is called when a moving shard has the voters it should have, and again
	// until the table says so, too. It may block.
	Settled func(context.Context, Replica)
}

// Host runs the replicas of one node.
type Host struct {
	logger   *slog.Logger
	metrics  *metrics
	cfg      HostConfig
	deps     Deps
	flushes  *flush.Node
	chunks   *tail.Cache
	follower *erase.Follower // nil: the store has no rows
	pressure pressure
	turns    *turns
	merges   *mergeTimer
	groups   *raftgroup.Runtime

	streams      stream.Server
	bucketMemory *querymem.Pool
	largeQueries chan struct{} // one token per running query
	tierQueries  chan struct{} // one token per large query that reads the bucket
	promQL       *engine.Worker

	mu       sync.RWMutex
	shards   map[telemetry.ShardID]*hosted
	builds   map[telemetry.ShardID]time.Time // replicas being built here, and since when
	brokens  map[telemetry.ShardID]*broken   // replicas not started because of damage
	gone     map[replicaOf]uint32            // of members of shards led here: incarnations below are gone
	table    []Replica                       // the latest
	draining bool
	closed   bool

	ctx  context.Context // ends when the host closes; the lifetime of its goroutines
	stop context.CancelFunc
	done sync.WaitGroup

	opening sync.Mutex // replicas are opened and closed one at a time, except by openNew and Close
}

type hosted struct {
	*Shard
	place atomic.Pointer[Replica]
}

// replica is the table's latest entry for the shard.
func (s *hosted) replica() *Replica { return s.place.Load() }

// OpenHost starts with no shard; Reconcile opens them.
func OpenHost(logger *slog.Logger, reg prometheus.Registerer, cfg HostConfig, deps Deps) (*Host, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if deps.Sessions == nil {
		deps.Sessions = nobody{}
	}
	ctx, cancel := context.WithCancel(context.Background())
	h := &Host{
		streams:      stream.Server{Logger: logger},
		bucketMemory: querymem.NewPool(querymem.DefaultBytes, bucketQueriesSmall),
		largeQueries: make(chan struct{}, largeQueriesMax()),
		tierQueries:  make(chan struct{}, largeQueriesMax()),
		promQL:       engine.NewWorker(logger, engine.DefaultLimits),

		logger: logger, metrics: newMetrics(reg), cfg: cfg, deps: deps,
		flushes: flush.New(logger, reg, cfg.Flush, deps.Stores.Local, deps.Stores.Shared),
		shards:  map[telemetry.ShardID]*hosted{}, turns: newTurns(runtime.GOMAXPROCS(0)), ctx: ctx, stop: cancel,
		builds: map[telemetry.ShardID]time.Time{}, brokens: map[telemetry.ShardID]*broken{}, gone: map[replicaOf]uint32{},
	}
	h.chunks = tail.NewCache()
	h.follower, h.merges = h.newFollower(), newMergeTimer(cfg.MergeDelay)
	h.merges.expectRounds(cfg.RoundMergeDelay)
	h.groups = raftgroup.New(logger, raftgroup.Config{
		Self: cfg.Self, ElectionTimeout: electionTimeout, Patience: patience, GateMax: cfg.Limits.Gate, Scrub: cfg.Scrub,
	}, raftgroup.Deps{
		Transport: deps.Transport, Ask: h.askRaft, BadDisk: deps.BadDisk, Starting: deps.Starting, Unfit: deps.Unfit,
		Alive:     func(group uint32) bool { return deps.Sessions.Unreachable(rpc.ShardOfGroup(group)) },
		OnCorrupt: func(err error) { h.countDamage(err) },
		Metrics:   raftgroup.Metrics{Campaigns: h.metrics.stands, Transfers: h.metrics.handOvers, Refusals: h.metrics.abstentions, Gated: h.metrics.abstaining},
	})
	h.done.Go(func() { h.keepSnapshots(ctx) })
	return h, nil
}

// Run watches over leaderships and the groups' members until ctx ends.
func (h *Host) Run(ctx context.Context, peers Peers) {
	var loops sync.WaitGroup
	defer loops.Wait()
	loops.Go(func() { h.groups.Run(ctx) })
	loops.Go(func() { h.follower.Run(ctx) })
	loops.Go(func() { h.keepPurging(ctx) })
	loops.Go(func() { raftgroup.Every(ctx, balanceEvery, func(time.Time) { h.balance(ctx) }) }) // a transfer may wait for seconds
	loops.Go(func() { raftgroup.Every(ctx, membersEvery, func(time.Time) { h.tendMembers(ctx, peers) }) })
	loops.Go(func() { raftgroup.Every(ctx, compareEvery, func(time.Time) { h.compareMembers(ctx, peers) }) })
	loops.Go(func() { raftgroup.Every(ctx, goneEvery, func(time.Time) { h.reportGone(ctx, peers) }) })
}

// Reconcile follows the table: it opens the replicas that live here and are not
// open, tells the open ones of their peers, and deletes those that have left. An
// error of one shard does not keep it from the others; call it again then. A damaged
// replica is no error, see Damaged.
func (h *Host) Reconcile(table []Replica) error {
	h.mu.Lock()
	h.table = table
	h.mu.Unlock()
	if h.merges != nil {
		h.merges.setTable(table)
	}
	errs := h.openNew(table)
	for i, r := range table {
		if errs[i] == nil {
			errs[i] = h.follow(r)
		}
	}
	return errors.Join(errs...)
}

// openNew opens the replicas that belong here and have not been opened, on all cores, because each loads its snapshot.
// It returns an error or nil for each row of the table.
func (h *Host) openNew(table []Replica) []error {
	isNew := func(r Replica) bool {
		h.mu.RLock()
		defer h.mu.RUnlock()
		return h.shards[r.Shard] == nil && h.brokens[r.Shard] == nil && !r.Left && (r.Here || slices.Contains(r.Peers, h.cfg.Self))
	}
	errs := make([]error, len(table))
	if !slices.ContainsFunc(table, isNew) {
		return errs
	}
	h.opening.Lock()
	defer h.opening.Unlock()
	var loading errgroup.Group
	loading.SetLimit(runtime.GOMAXPROCS(0))
	for i, r := range table {
		if isNew(r) {
			loading.Go(func() error { errs[i] = h.openOrKeep(r); return nil })
		}
	}
	_ = loading.Wait() // the errors are in errs
	return errs
}

func (h *Host) follow(r Replica) error {
	h.mu.RLock()
	s, b := h.shards[r.Shard], h.brokens[r.Shard]
	h.mu.RUnlock()
	if s != nil && !r.Left {
		s.place.Store(&r)
		return nil
	}
	if s == nil && b == nil && !r.Here && !slices.Contains(r.Peers, h.cfg.Self) && !(r.Left && h.remains(r.Shard)) {
		return nil
	}
	h.opening.Lock()
	defer h.opening.Unlock()
	h.mu.RLock()
	s, b = h.shards[r.Shard], h.brokens[r.Shard] // nobody changes them now
	h.mu.RUnlock()
	if r.Left && b == nil && h.needed(r, s) {
		r.Left, r.Here = false, true // those of the table are built from it, and then it leaves
	}
	switch {
	case r.Left:
		return h.retire(r.Shard, s)
	case b != nil:
		return h.keepBroken(r, b.err)
	case s != nil:
		s.place.Store(&r)
		return nil
	}
	return h.openOrKeep(r)
}

// openOrKeep opens a replica, or remembers that it is damaged. The caller holds opening.
func (h *Host) openOrKeep(r Replica) error {
	err := h.open(r)
	var damage *raftgroup.CorruptError
	if errors.As(err, &damage) {
		return h.keepBroken(r, damage)
	}
	if errors.As(err, new(*DivergedError)) {
		return h.keepBroken(r, err)
	}
	return err
}

func (h *Host) open(r Replica) error {
	cfg := replicaConfig{
		id: r.Shard, self: h.cfg.Self, retain: h.cfg.Retain, limits: h.cfg.Limits, clock: h.cfg.Clock,
		snapshots: h.dir(r.Shard),
	}
	log := h.deps.Log(rpc.GroupOf(r.Shard))
	if err := h.finishRetirement(r.Shard, log); err != nil {
		return err
	}
	if err := h.checkDiverged(r.Shard); err != nil {
		return err
	}
	if err := h.checkSnapshots(r.Shard, cfg.snapshots, log); err != nil {
		return err
	}
	var err error
	if cfg.incarnation, err = incarnationOf(log); err != nil {
		return fmt.Errorf("read incarnation of shard %d: %w", r.Shard, err)
	}
	for _, p := range r.Seed {
		if cfg.incarnation == serverid.First { // the group has begun long before any other
			cfg.bootstrap.Servers = append(cfg.bootstrap.Servers, raft.Server{ID: serverid.Of(p, serverid.First), Address: raft.ServerAddress(p)})
		}
	}
	hs := &hosted{}
	hs.place.Store(&r)
	s, err := openShard(h.logger, h.metrics, cfg, replicaDeps{
		log: log, stores: h.deps.Stores, det: h.deps.Detector, groups: h.groups, spec: h.raftSpec(hs, r.Shard), chunks: h.chunks,
		emit: h.deps.Emit, parts: h.deps.Relay, hasWebhook: h.deps.HasWebhook, onLead: h.leads, leading: h.deps.Leading, flushes: h.flushes, pressure: &h.pressure, turns: h.turns, merges: h.merges, sessions: h.deps.Sessions, feature: h.deps.Feature, settings: h.deps.clusterSettings(),
		rules: h.deps.HealthRules, memoryRoom: h.memoryRoom, memoryQuota: h.deps.MemoryQuota, hold: h.deps.Hold, features: h.deps.Features, paused: h.deps.Paused, others: h.deps.Others,
		layout: h.deps.Layout, trace: h.deps.Trace, storedUpTo: h.deps.StoredUpTo,
	})
	if err != nil {
		return err
	}
	hs.Shard = s
	h.mu.Lock()
	defer h.mu.Unlock()
	h.shards[r.Shard] = hs
	return nil
}

// raftSpec is what the raft group of a shard is told of the table, the rows, and how it is opened
// again.
func (h *Host) raftSpec(s *hosted, id telemetry.ShardID) raftgroup.Spec {
	return raftgroup.Spec{
		Name: nameOf(id), Group: rpc.GroupOf(id),
		Preferred: func() string { return s.replica().Preferred },
		MayLead: func(peer string) bool { // not while it is leaving, or has not arrived
			return slices.Contains(s.replica().Peers, peer) && !h.isDraining(peer)
		},
		Corrupt: func() error {
			if h.deps.CorruptRows == nil || !h.deps.CorruptRows(id) {
				return nil
			}
			return fmt.Errorf("rows of shard %d are damaged", id)
		},
		Shut:   func(*raftgroup.Replica) bool { return h.shut(s) },
		Reopen: func() error { return h.openAgain(s) },
	}
}

// nameOf is what a shard is called in messages.
func nameOf(id telemetry.ShardID) string { return fmt.Sprintf("shard %d", id) }

// shut closes a replica that will be opened again; false when another one runs by now.
func (h *Host) shut(s *hosted) bool {
	h.opening.Lock() // waits for the end of its opening, too
	defer h.opening.Unlock()
	if s.Shard == nil || !h.detach(s) {
		return false
	}
	if err := s.close(); err != nil {
		s.logger.Error("cannot close replica for reopening", "err", err)
	}
	return true
}

// openAgain opens the successor of a closed replica, unless there is one or must be none.
func (h *Host) openAgain(s *hosted) error {
	h.opening.Lock()
	defer h.opening.Unlock()
	r := *s.replica()
	h.mu.RLock()
	if i := slices.IndexFunc(h.table, func(r Replica) bool { return r.Shard == s.id }); i >= 0 {
		r = h.table[i]
	}
	done := h.shards[s.id] != nil || h.brokens[s.id] != nil
	h.mu.RUnlock()
	if done || r.Left || h.ctx.Err() != nil {
		return nil
	}
	if err := h.openOrKeep(r); err != nil {
		return err
	}
	if _, ok := h.Shard(s.id); ok {
		s.logger.Info("replica reopened")
	}
	return nil
}

// Shard returns the local replica of a shard.
func (h *Host) Shard(id telemetry.ShardID) (*Shard, bool) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	s, ok := h.shards[id]
	if !ok {
		return nil, false
	}
	return s.Shard, true
}

// Stored tells, for every replica here, up to which log index its rows should
// be in the local store.
func (h *Host) Stored() map[telemetry.ShardID]uint64 {
	out := map[telemetry.ShardID]uint64{}
	for _, s := range h.all() {
		out[s.id] = s.machine.Progress().Durable
	}
	return out
}

// Fetched counts segments that were fetched from peers.
func (h *Host) Fetched(n int) { h.metrics.fetched.Add(float64(n)) }

// all returns the local replicas in the order of their ids.
func (h *Host) all() []*hosted {
	h.mu.RLock()
	defer h.mu.RUnlock()
	out := make([]*hosted, 0, len(h.shards))
	for _, s := range h.shards {
		out = append(out, s)
	}
	slices.SortFunc(out, func(a, b *hosted) int { return int(a.id) - int(b.id) })
	return out
}

// Close stops every replica. Entries committed and not applied yet are applied
// again after the next start. The contexts of Run and PeerDown end before it.
func (h *Host) Close() error {
	h.mu.Lock()
	h.closed = true
	h.mu.Unlock()
	h.stop()
	h.groups.Close()
	h.done.Wait()
	var wg sync.WaitGroup
	wg.Go(h.streams.Close) // a query may wait for a replica that is closed here
	all := h.all()
	errs := make([]error, len(all))
	for i, s := range all {
		wg.Go(func() { errs[i] = s.close() })
	}
	wg.Wait()
	return errors.Join(errs...)
}
