package raftgroup

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster/serverid"
	"github.com/sluice-iot/sluice/internal/lib/mutate"
)

// verifier gathers those who want to know whether this replica still leads, so that one round to
// the quorum answers all who asked before it began. Its goroutine exists while somebody waits.
type verifier struct {
	mu      sync.Mutex
	next    *round // not begun; nil when nobody waits
	running bool
	closed  bool
	done    sync.WaitGroup
}

type round struct {
	done chan struct{}
	err  error
}

// CatchUp makes sure, once per leadership, that everything earlier leaders acknowledged is applied
// here.
func (r *Replica) CatchUp(ctx context.Context) error {
	term := r.CurrentTerm()
	if r.caughtUp.Load() == term && r.State() == raft.Leader {
		return nil
	}
	err := r.Await(ctx, r.Barrier(r.rt.cfg.ElectionTimeout))
	r.Took(err)
	if err == nil {
		r.caughtUp.Store(term)
	}
	return err
}

// Verify returns nil when this replica leads now and has applied everything acknowledged before the
// call: what is read after it is not stale. It needs a CatchUp in the present term.
func (r *Replica) Verify() error {
	if mutate.On(mutate.StaleRead) && r.State() == raft.Leader {
		return nil
	}
	term := r.CurrentTerm()
	if r.State() != raft.Leader || r.caughtUp.Load() != term {
		return ErrNotLeader
	}
	v := r.join()
	if v == nil {
		return ErrNotLeader
	}
	<-v.done
	if v.err == nil && r.CurrentTerm() != term {
		return ErrNotLeader // deposed and elected again: what came between may not be applied here
	}
	return v.err
}

// Claim returns the term of this replica and, if it leads and has caught up in that term, the peers that vote. It lets
// another node make the proof of Verify for many groups at once: state that is read after Claim is current as of any
// earlier moment since which a quorum of these voters has reported no later term.
func (r *Replica) Claim() (term uint64, voters []string) {
	term = r.CurrentTerm()
	if r.State() != raft.Leader || r.caughtUp.Load() != term {
		return term, nil
	}
	servers := r.Servers()
	voters = make([]string, 0, len(servers))
	for _, srv := range servers {
		if srv.Suffrage == raft.Voter {
			voters = append(voters, serverid.Peer(srv.ID))
		}
	}
	if later := r.CurrentTerm(); later != term {
		return later, nil
	}
	return term, voters
}

// join enters the round that begins next; nil after the end.
func (r *Replica) join() *round {
	q := &r.verifier
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return nil
	}
	if q.next == nil {
		q.next = &round{done: make(chan struct{})}
	}
	if !q.running {
		q.running = true
		q.done.Go(r.verify)
	}
	return q.next
}

// begin takes the next round; nil when nobody waits, and the goroutine ends.
func (q *verifier) begin() *round {
	q.mu.Lock()
	defer q.mu.Unlock()
	v := q.next
	q.next, q.running = nil, v != nil
	return v
}

func (q *verifier) close() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	q.done.Wait()
}

// verify runs the rounds, one after the other.
func (r *Replica) verify() {
	for v := r.verifier.begin(); v != nil; v = r.verifier.begin() {
		if !r.proves(r.ctx) {
			v.err = ErrNotLeader
		}
		close(v.done)
	}
}

// roundMax is how long a round waits for a quorum: as long as a machine that is busy may take, and
// less than a query waits for its answer.
const roundMax = time.Second

// proves asks the other voters for their terms. A voter whose term is not later than ours has not
// helped to elect anybody after us. If a quorum says so, nobody had been elected up to the moment of
// asking. The answer of a later incarnation counts for the voter that it replaces: that one will
// never vote again, and its term has been taken over.
//
// raft's own VerifyLeader also accepts answers to heartbeats from before the question. A process that
// stood still finds such answers in its socket, from a time before its successor was elected, and
// would read stale state.
func (r *Replica) proves(ctx context.Context) bool {
	term, servers := r.CurrentTerm(), r.Servers()
	if r.State() != raft.Leader {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, roundMax)
	var asked sync.WaitGroup
	defer asked.Wait() // at once, since cancel comes first
	defer cancel()
	voters, votes := 0, 0
	answers := make(chan bool, len(servers))
	for _, srv := range servers {
		switch {
		case srv.Suffrage != raft.Voter:
			continue
		case srv.ID == r.Server:
			votes++
		default:
			asked.Go(func() {
				st, err := r.rt.ask(ctx, serverid.Peer(srv.ID), r.spec.Group)
				answers <- err == nil && len(st) == 1 && st[0].term <= term
			})
		}
		voters++
	}
	for open := voters - votes; votes <= voters/2; open-- {
		if open == 0 {
			return false
		}
		if <-answers {
			votes++
		}
	}
	return true
}
