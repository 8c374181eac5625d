package fencing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	// probePauseMin and probePauseMax are the backoff between rounds of probes.
	probePauseMin = 10 * time.Millisecond
	probePauseMax = 500 * time.Millisecond
	// slowPeerTimeout is how long a start waits for a peer that gossip hears but whose handshake times out.
	slowPeerTimeout = 5 * time.Second
	// discoveryTimeout is how long a node that could do without peers waits for gossip to find one.
	discoveryTimeout = 2 * time.Second
	// rivalGoneAfter is how long the other process must be gone before a duplicate starts over: longer than its restart takes.
	rivalGoneAfter = 15 * time.Second
	// resumeAfter is how long a quorum must be missing with all nodes present, so that all objections are in.
	resumeAfter = 2 * time.Second
	// leaderlessTimeout is how long all nodes may be present without leaders, although they seem to have a quorum.
	leaderlessTimeout = time.Minute
)

// ErrRetry asks for a new start of a duplicate whose rival is gone.
var ErrRetry = errors.New("the other process with this node's id is gone")

// StaleError asks for a rebuild of the node from its peers.
type StaleError struct {
	// Diverged is set if not this directory was rolled back, but that of a peer, and the cluster has continued from there.
	Diverged bool
}

func (e *StaleError) Error() string {
	if e.Diverged {
		return "the cluster has continued from an older copy of another node's data directory, without entries that this node may have"
	}
	return "its peers have seen a later state of this node: the data directory is an older copy"
}

// Cluster is how a starting node reaches its peers.
type Cluster struct {
	Members    int  // registered nodes according to the data directory; 0 before there is a cluster
	NeedsPeers bool // it cannot decide anything alone

	Peers func() []string        // that gossip does not consider dead
	Alive func(peer string) bool // gossip hears it
	// Probe runs one handshake, and so Admit, with a timeout.
	Probe func(ctx context.Context, peer string) error
	// Withdraw stops announcing this process's addresses. Peers and Probe must keep working.
	Withdraw func()
}

// waiter is the state of one call of Await.
type waiter struct {
	*Fence
	Cluster
	began     time.Time
	withdrawn bool
	rivalSeen time.Time // latest round with a rival, or without answers
	present   time.Time // since when all nodes are present and it is this node's turn
	needed    time.Time // since when they also lack a quorum
}

// Await probes the peers until this process is active. resumed reports that it continues with an older copy of its data directory.
// The error is a *StaleError, ErrRetry, or that of ctx.
func (f *Fence) Await(ctx context.Context, c Cluster) (resumed bool, err error) {
	w := &waiter{Fence: f, Cluster: c, began: time.Now(), rivalSeen: time.Now()}
	for pause := probePauseMin; ; pause = retry.Next(pause, probePauseMin, probePauseMax) {
		f.mu.Lock()
		now, resumed := f.state, !f.resumedAt.IsZero()
		f.mu.Unlock()
		if now == active {
			return resumed, nil
		}
		slow := w.probe(ctx)
		if ctx.Err() != nil {
			return false, ctx.Err()
		}
		done, err := w.decide(slow, f.deps.View(f.cfg.Peer), time.Now())
		if err != nil {
			return false, err
		}
		if done {
			f.activate()
			continue
		}
		if now == duplicate && !w.withdrawn {
			w.withdrawn = true
			c.Withdraw()
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
}

// probe runs one round, and reports whether a peer that is alive has timed out.
func (w *waiter) probe(ctx context.Context) (slow bool) {
	w.mu.Lock()
	w.answers = map[string]*message{}
	w.mu.Unlock()
	peers := w.Peers()
	errs := make([]error, len(peers))
	var wg sync.WaitGroup
	for i, peer := range peers {
		wg.Go(func() { errs[i] = w.Probe(ctx, peer) })
	}
	wg.Wait()
	for i, err := range errs {
		if (errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded)) && w.Alive(peers[i]) {
			return true
		}
	}
	return false
}

// decide evaluates a round. done says that the process may become active.
func (w *waiter) decide(slow bool, own *View, now time.Time) (done bool, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	rivals := slices.ContainsFunc(slices.Collect(maps.Values(w.answers)), func(m *message) bool { return m.Rival != nil })
	if rivals || len(w.answers) == 0 {
		w.rivalSeen = now
	}
	switch waited := now.Sub(w.began); {
	case w.state == duplicate:
		// A copy at another address never replaces the original by itself: that may only be rebooting.
		if w.history.addr == w.cfg.Addr && now.Sub(w.rivalSeen) > rivalGoneAfter {
			return false, ErrRetry
		}
		return false, nil
	case rivals:
		return false, nil
	case w.state == stale:
		return false, w.decideStale(own, now)
	case slow && waited < slowPeerTimeout:
		return false, nil
	default:
		return len(w.answers) > 0 || !w.NeedsPeers && (w.Members == 1 || waited > discoveryTimeout), nil
	}
}

// decideStale chooses between a rebuild, resuming and waiting; mu is held.
func (w *waiter) decideStale(own *View, now time.Time) error {
	cause := &StaleError{Diverged: w.history.diverged}
	latest := cmp.Or(own, &View{})
	var views []*View // of active peers
	for _, m := range w.answers {
		if m.View == nil {
			continue
		}
		if m.View.Version >= latest.Version {
			latest = m.View
		}
		if m.State == active {
			views = append(views, m.View)
		}
	}
	if len(views) > 0 && !slices.ContainsFunc(views, func(v *View) bool { return !v.Quorum || !v.Led }) {
		return cause
	}
	missing, turn, actives := w.attendance(latest.Members)
	w.alarm = fmt.Sprintf("node %s does not vote: %v. It keeps its data and will be rebuilt when the other nodes have a quorum", w.cfg.Node, cause)
	if len(missing) > 0 {
		w.alarm += fmt.Sprintf(": start %s. If they are permanently lost, stop this node and run `sluice cluster recover` on the others", strings.Join(missing, ", "))
	}
	if len(missing) > 0 || !turn {
		w.present, w.needed = time.Time{}, time.Time{}
		return nil
	}
	w.present, w.needed = cmp.Or(w.present, now), cmp.Or(w.needed, now)
	if slices.ContainsFunc(views, func(v *View) bool { return v.Quorum || len(v.Connected) < actives }) {
		w.needed = now
	}
	if now.Sub(w.needed) >= resumeAfter || now.Sub(w.present) >= leaderlessTimeout {
		w.resume(now)
	}
	return nil
}

// attendance lists the nodes that have not answered, and counts the active ones. turn says that no other node is undecided, or is
// stale with a more recent copy, which has fewer objections; mu is held.
func (w *waiter) attendance(members []string) (missing []string, turn bool, actives int) {
	turn = true
	for _, peer := range members {
		switch m := w.answers[peer]; {
		case peer == w.cfg.Peer:
		case m == nil || m.State == duplicate:
			missing = append(missing, peer[:max(0, strings.LastIndexByte(peer, '.'))])
		case m.State == active:
			actives++
		case m.State == starting || cmp.Or(cmp.Compare(m.Objections, len(w.objections)), cmp.Compare(peer, w.cfg.Peer)) < 0:
			turn = false
		}
	}
	slices.Sort(missing)
	return missing, turn, actives
}

// resume begins a new history whose first start is later than all that the peers have recorded. The process is starting again,
// so the next round saves and checks that history; mu is held.
func (f *Fence) resume(now time.Time) {
	this := f.history.current()
	for _, start := range f.objections {
		this.Start = max(this.Start, start)
	}
	this.Start++
	f.history, f.unsaved.history = history{starts: []mark{this}, addr: f.history.addr}, true
	f.state, f.alarm, f.resumedAt = starting, "", now
	clear(f.objections)
	f.logger.Error("resuming from an older copy of the data directory: all nodes are present, and there is no quorum without this one")
}

// activate saves the history, and makes the process active unless an objection has arrived meanwhile.
func (f *Fence) activate() {
	f.mu.Lock()
	if f.history.addr != f.cfg.Addr {
		f.history.addr, f.unsaved.history = f.cfg.Addr, true
	}
	f.mu.Unlock()
	f.save(false)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.state == starting {
		f.state, f.answers = active, nil
	}
}
