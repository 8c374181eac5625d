package meta

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/cluster/raftgroup"
)

const (
	// servers is how many forwarded requests are worked on at once: each waits
	// for a commit, so a few keep raft's batching busy.
	servers = 8
	// requestQueue bounds the forwarded requests that wait. 99 nodes that start
	// at once send three each.
	requestQueue = 512
	// forwardTimeout ends one attempt at one node; the next goes elsewhere.
	forwardTimeout = 3 * time.Second
)

// Meta is this node's part of the meta group.
type Meta struct {
	logger  *slog.Logger
	cfg     Config
	deps    Deps
	metrics *metrics
	board   *board
	groups  *raftgroup.Runtime

	opening sync.Mutex // over opening and closing of
	replica atomic.Pointer[raftgroup.Replica]

	requests chan request
	wake     chan struct{} // membership may have to change
	initLock sync.Mutex    // one Init at a time

	closing chan struct{}
	cancel  context.CancelFunc
	once    sync.Once
	wg      sync.WaitGroup
}

// Open starts the node's part of the group: with existing state it continues,
// with empty stores it waits for Init here or to be contacted by a leader.
func Open(logger *slog.Logger, reg prometheus.Registerer, cfg Config, deps Deps) (*Meta, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("configure meta group: %w", err)
	}
	if err := deps.validate(); err != nil {
		return nil, fmt.Errorf("configure meta group: %w", err)
	}
	m := &Meta{
		logger:   logger,
		cfg:      cfg,
		deps:     deps,
		metrics:  newMetrics(reg),
		board:    newBoard(),
		requests: make(chan request, requestQueue),
		wake:     make(chan struct{}, 1),
		closing:  make(chan struct{}),
	}
	m.groups = raftgroup.New(logger, raftgroup.Config{
		Self: cfg.Peer, ElectionTimeout: cfg.ElectionTimeout, GateMax: cfg.GateMax, Scrub: cfg.Scrub,
	}, raftgroup.Deps{
		Transport: deps.Transport, Ask: m.askRaft, BadDisk: deps.BadDisk, Unfit: deps.Unfit, OnCorrupt: deps.OnCorrupt,
		Metrics: raftgroup.Metrics{Campaigns: m.metrics.stands},
	})
	if err := m.open(); err != nil {
		m.groups.Close()
		return nil, err
	}
	m.registerGauges(reg)
	ctx, cancel := context.WithCancel(context.Background())
	m.cancel = cancel
	m.wg.Go(func() { m.groups.Run(ctx) })
	m.wg.Go(func() { m.keepMembers(ctx) })
	for range servers {
		m.wg.Go(func() { m.serve(ctx) })
	}
	return m, nil
}

// open starts a raft instance over the stores, after the one before has been shut.
func (m *Meta) open() error {
	m.opening.Lock()
	defer m.opening.Unlock()
	r, err := m.groups.Open(raftgroup.Spec{
		Name: "the meta group", Group: Group, Logger: m.logger, Raft: m.cfg.raft(), FSM: newFSM(m.deps.Stores, m.board),
		Log: m.deps.Stores, Snapshots: m.deps.Snapshots, Dir: m.deps.Dir, Shut: m.shut, Reopen: m.open,
	})
	if err != nil {
		return err
	}
	m.observe(r)
	m.replica.Store(r)
	return nil
}

// shut implements raftgroup.Spec.Shut. Until the next raft is open, everybody uses the closed one, which
// knows no leader.
func (m *Meta) shut(r *raftgroup.Replica) bool {
	m.opening.Lock()
	defer m.opening.Unlock()
	if m.replica.Load() != r {
		return false
	}
	if err := r.Close(); err != nil {
		m.logger.Error("cannot close the meta group for reopening", "err", err)
	}
	return true
}

// raft is the replica here. Another one takes its place when it has to be opened again, so take it
// once for what belongs together.
func (m *Meta) raft() *raftgroup.Replica { return m.replica.Load() }

// observe counts leaders and wakes the duties when leadership changes. The
// filter runs on raft's goroutines and must not block; nothing is delivered.
func (m *Meta) observe(r *raftgroup.Replica) {
	r.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		switch d := o.Data.(type) {
		case raft.LeaderObservation:
			if d.LeaderID != "" {
				m.metrics.changes.Inc()
			}
			rouse(m.wake)
		case raft.RaftState:
			rouse(m.wake)
		}
		return false
	}))
}

func rouse(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// State is what this node knows. It never blocks and never returns nil.
func (m *Meta) State() *State { return m.board.state.Load() }

// Watch returns a channel that is closed when State changes. Take the channel
// before the state: then no change is missed.
func (m *Meta) Watch() <-chan struct{} { return m.board.watch() }

// Leader is the peer that leads as far as this node knows, "" when it knows none.
func (m *Meta) Leader() string { return m.raft().Leader() }

// LeaderDown tells the group that the detector holds a peer for gone. If that is the
// leader, it is replaced without waiting for raft's timers.
func (m *Meta) LeaderDown(peer string) { m.groups.PeerDown(peer) }

// Corrupt lists corrupt snapshots until they have been replaced.
func (m *Meta) Corrupt() []error { return m.groups.Corrupt() }

// IsLeader reports whether this node leads; it may just have been deposed.
func (m *Meta) IsLeader() bool { return m.raft().State() == raft.Leader }

// Voters lists the peers that vote, in the order of the latest configuration this
// node has, which need not be committed yet.
func (m *Meta) Voters() []string { return m.raft().Voters() }

// Members lists the peers of the raft group, voters or not.
func (m *Meta) Members() []string {
	var peers []string
	for _, s := range m.raft().Servers() {
		peers = append(peers, string(s.ID))
	}
	return peers
}

// HandOver gives the leadership to another voter, so that a planned stop costs
// no election. It does nothing on a node that does not lead, and returns an
// error when no other voter could take over.
func (m *Meta) HandOver(ctx context.Context) error {
	if !m.IsLeader() || len(m.Voters()) < 2 {
		return nil
	}
	return m.raft().Transfer(ctx)
}

// Snapshot compacts the log now. raft.ErrNothingNewToSnapshot is no error.
func (m *Meta) Snapshot(ctx context.Context) error {
	r := m.raft()
	err := r.Await(ctx, r.Snapshot())
	if err != nil && err != raft.ErrNothingNewToSnapshot {
		return fmt.Errorf("snapshot meta group: %w", err)
	}
	return nil
}

// Close stops the group and waits for its goroutines. The transport is closed
// with it, the stores stay open for the caller to close.
func (m *Meta) Close() error {
	var err error
	m.once.Do(func() {
		close(m.closing)
		m.cancel()
		m.groups.Close() // from now on nobody opens another raft
		err = m.raft().Close()
		m.wg.Wait()
	})
	if err != nil {
		return fmt.Errorf("close meta group: %w", err)
	}
	return nil
}
