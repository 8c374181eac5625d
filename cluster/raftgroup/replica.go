package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster/serverid"
	"github.com/sluice-iot/sluice/internal/lib/obs"
)

// AppendEntriesMax is how many entries one message to a follower has at most.
const AppendEntriesMax = 64

// Log is the log of a group, with term and vote.
type Log interface {
	raft.LogStore
	raft.StableStore
}

// Spec is one replica. The functions must not block unless they say so.
type Spec struct {
	Name        string // of the group, in messages: "shard 3"
	Group       uint32
	Incarnation uint32 // 0 is the first
	Logger      *slog.Logger
	// Raft is what the owner wants of raft; Open sets the rest: names, time limits of
	// elections, and the logger.
	Raft      *raft.Config
	FSM       raft.FSM
	Log       Log
	Snapshots SnapshotStore
	Dir       string // where the snapshots are; "": they are not read back
	// Bootstrap begins the group if the log is empty; without servers, nothing does.
	Bootstrap raft.Configuration
	// Preferred is the peer that should lead, "" if that makes no difference. nil: the same.
	Preferred func() string
	// MayLead reports whether a voter may be given the leadership. nil: each may.
	MayLead func(peer string) bool
	// Applied is the index that the state machine has reached; it does not block. One that is far behind its
	// log is handed no leadership, because it would answer nothing until it is there. nil: it is never behind.
	Applied func() uint64
	// Corrupt says what is corrupt in the replica beside its snapshots and not repaired yet.
	// nil: nothing.
	Corrupt func() error
	// Snapshot takes a snapshot; it may block. nil: raft does.
	Snapshot func(*Replica) error
	// Shut closes a replica whose raft is of no use any more. It returns false if another one runs
	// by now, and waits for the end of an Open that is under way.
	Shut func(*Replica) bool
	// Reopen opens its successor, or returns nil if there must be none. After an error it is called
	// again. Both are called on a goroutine of their own.
	Reopen func() error
}

// Replica is one replica of a group, for the life of one raft instance. Proposals and changes of
// members are the owner's: raft is there for that.
type Replica struct {
	*raft.Raft
	Server raft.ServerID // of this incarnation

	rt     *Runtime
	spec   Spec
	logger *slog.Logger
	trans  GroupTransport
	opened atomic.Bool // Raft is set; callbacks of the transport may come before

	mu       sync.Mutex // a leaf, over the following
	election election
	corrupt  *CorruptError // the latest snapshot, until it is replaced
	gated    bool          // as the log says

	logEnd   logEnd
	verifier verifier
	caughtUp atomic.Uint64 // term in which everything earlier leaders acknowledged is applied here
	elected  atomic.Uint64 // term of the last election that it has won
	refusing atomic.Pointer[refusal]
	awaited  atomic.Int32 // futures of Await without an answer
	replaced atomic.Bool  // the owner has been told to open it again

	ctx   context.Context // ends when the replica begins to close
	stop  context.CancelFunc
	ended chan struct{} // closed before raft stops
	end   sync.Once
}

// Open starts a replica. The owner closes it, and opens no second one of the group before.
func (rt *Runtime) Open(spec Spec) (*Replica, error) {
	spec.Incarnation = max(spec.Incarnation, serverid.First)
	r := &Replica{Server: serverid.Of(rt.cfg.Self, spec.Incarnation), rt: rt, spec: spec, logger: spec.Logger, ended: make(chan struct{})}
	r.ctx, r.stop = context.WithCancel(rt.ctx)
	t := rt.deps.Transport
	r.trans = t.Group(spec.Group, spec.Incarnation)
	r.logEnd.offered(spec.Log) // the group exists already, and a snapshot may have been offered
	t.OnElection(spec.Group, r.refuse)
	t.OnSnapshot(spec.Group, r.offered, r.installed)
	if err := r.start(); err != nil {
		r.stop()
		if c, ok := r.trans.(raft.WithClose); ok {
			err = errors.Join(err, c.Close())
		}
		return nil, fmt.Errorf("open the replica of %s: %w", spec.Name, err)
	}
	rt.mu.Lock()
	defer rt.mu.Unlock()
	rt.replicas[spec.Group] = r
	return r, nil
}

func (r *Replica) start() (err error) {
	s := &r.spec
	if err := dropReplaced(s.Log, s.Snapshots); err != nil {
		return fmt.Errorf("drop the replaced log: %w", err)
	}
	rc := *s.Raft
	rc.LocalID = r.Server
	rc.HeartbeatTimeout, rc.ElectionTimeout = r.rt.cfg.ElectionTimeout, r.rt.cfg.ElectionTimeout
	rc.MaxAppendEntries = AppendEntriesMax
	rc.ShutdownOnRemove = false
	rc.NoLegacyTelemetry = true
	rc.Logger = obs.Hclog(r.logger, hclog.Warn)
	if len(s.Bootstrap.Servers) > 0 {
		err := raft.BootstrapCluster(&rc, s.Log, s.Log, s.Snapshots, r.trans, s.Bootstrap)
		if err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
			return fmt.Errorf("bootstrap: %w", err)
		}
	}
	if r.Raft, err = raft.NewRaft(&rc, s.FSM, &watchedLog{s.Log, r}, s.Log, s.Snapshots, r.trans); err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	r.trans.KeepAlive(r.Raft, rc.LeaderLeaseTimeout)
	term := r.CurrentTerm()
	r.mu.Lock()
	r.election = election{term: term}
	r.mu.Unlock()
	r.opened.Store(true)
	r.observe()
	return nil
}

// observe notes what raft does. The filter runs on raft's own goroutines: it must not block, and
// nothing is delivered.
func (r *Replica) observe() {
	r.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		switch d := o.Data.(type) {
		case raft.RaftState:
			r.refusing.Store(nil)
			if d == raft.Leader {
				r.elected.Store(r.CurrentTerm())
			}
		case raft.RequestVoteRequest:
			if d.LastLogIndex <= r.LastIndex() {
				r.rt.Go(func() { r.overtake(d) })
			}
		}
		return false
	}))
}

// Interrupt begins to close the replica, while raft still runs and answers futures: nobody
// looks after it any more, and it waits for no peer.
func (r *Replica) Interrupt() {
	r.rt.mu.Lock()
	if r.rt.replicas[r.spec.Group] == r {
		delete(r.rt.replicas, r.spec.Group)
	}
	r.rt.mu.Unlock()
	r.stop()
	r.trans.Interrupt()
}

// drainMax is how long raft gets to take awaited futures out of its queues. One that it drops keeps a goroutine for ever.
const drainMax = 100 * time.Millisecond

// Close stops raft. It forgets the futures in its queues; whoever waits for one should use Await.
func (r *Replica) Close() error {
	r.Interrupt()
	r.verifier.close()
	r.end.Do(func() { close(r.ended) })
	for end := time.Now().Add(drainMax); r.awaited.Load() > 0 && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
	if err := r.Shutdown().Error(); err != nil {
		return fmt.Errorf("stop raft of %s: %w", r.spec.Name, err)
	}
	return nil
}

// Await waits for a future of raft, the end of ctx or of raft, whichever is first. It does not wait
// for its goroutine: a shutdown of raft 1.8.0 drops futures that its goroutines have not reached, and
// those never answer. While raft runs, it answers all.
func (r *Replica) Await(ctx context.Context, f raft.Future) error {
	done := make(chan error, 1)
	r.awaited.Add(1)
	go func() {
		defer r.awaited.Add(-1)
		done <- f.Error()
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-r.ended:
		return ErrClosed
	}
}

// Leader is the peer that leads, as far as this replica knows; it may be this node. "" is none.
//
// A replica that was told to campaign and has lost stays a candidate until its election times
// out, seconds later. It follows the winner meanwhile, and raft names it. But raft also names the
// old leader if that one was heard between the order to campaign and the new term, and does so for
// ever if it is gone. So a candidate believes raft only if a leader has spoken in the present term,
// within the election timeout.
func (r *Replica) Leader() string {
	if r.State() == raft.Candidate {
		if r.trans.LeaderTerm() != r.CurrentTerm() || time.Since(r.LastContact()) > r.rt.cfg.ElectionTimeout {
			return ""
		}
	}
	_, id := r.LeaderWithID()
	return serverid.Peer(id)
}

// Servers is the group's latest configuration, committed or not.
func (r *Replica) Servers() []raft.Server {
	f := r.GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	return f.Configuration().Servers
}

// Voters lists the peers that vote in it.
func (r *Replica) Voters() []string {
	var out []string
	for _, srv := range r.Servers() {
		if srv.Suffrage == raft.Voter {
			out = append(out, serverid.Peer(srv.ID))
		}
	}
	return out
}

// Member is this very incarnation of the replica in it.
func (r *Replica) Member() (srv raft.Server, ok bool) {
	servers := r.Servers()
	i := slices.IndexFunc(servers, func(srv raft.Server) bool { return srv.ID == r.Server })
	if i < 0 {
		return raft.Server{}, false
	}
	return servers[i], true
}

// Votes reports whether it is a voter there.
func (r *Replica) Votes() bool {
	srv, ok := r.Member()
	return ok && srv.Suffrage == raft.Voter
}

func (r *Replica) preferred() string {
	if r.spec.Preferred == nil {
		return ""
	}
	return r.spec.Preferred()
}
