package agreement

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/lib/tick"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	keepEvery = time.Second
	// decideEvery is how often the nodes are asked whether they all want another store.
	decideEvery = 5 * time.Second
	// identityEvery is how often a database that is not used yet is asked who it is.
	identityEvery = 10 * time.Second
	// silenceMax is how long a node postpones its change of store for an earlier node that does not answer, and turnMax how long
	// for one that is changing its own, which includes the replay of its logs.
	silenceMax = 30 * time.Second
	turnMax    = 5 * time.Minute
)

// Meta is the meta group, see package meta.
type Meta interface {
	State() *meta.State
	Watch() <-chan struct{} // closed when the state changes
	IsLeader() bool
	Propose(context.Context, meta.Command) error
}

// Node is what a node tells the others: Choice.Named and Choice.Uses.
type Node struct {
	Named, Uses string
	Ready       bool // it serves clients, and has applied its logs
}

// Keeper keeps a node at the cluster's store and, on the leader of the meta group, the cluster's
// store at what the nodes want.
type Keeper struct {
	Logger *slog.Logger
	Meta   Meta
	Choice *Choice
	Self   telemetry.NodeID
	Open   Kind // of the store that this node has opened
	// Identity asks the database of the configuration who it is; nil: it names none.
	Identity func(context.Context) (string, error)
	Readmit  func() // has the open database ask Choice.Admit again; nil without one
	// Migrate is called when all nodes name a database while the cluster uses files. Unless it returns false, it takes over the
	// change of store. It may be nil.
	Migrate func(ctx context.Context, target string) bool
	// Nodes asks all nodes; one that does not answer is left out.
	Nodes func(context.Context) map[telemetry.NodeID]Node
}

// Run works until ctx ends, or until this node should open a store of another kind: it reports
// that.
func (k *Keeper) Run(ctx context.Context) (other bool) {
	ticker := tick.New(keepEvery)
	defer ticker.Stop()
	var asked, decided time.Time
	var turn turn
	for {
		changed := k.Meta.Watch()
		st := k.Meta.State()
		if k.Choice.Hear(st) && k.Readmit != nil {
			k.Readmit()
		}
		if k.Identity != nil && k.Readmit == nil && time.Since(asked) > identityEvery {
			asked = time.Now()
			k.identify(ctx)
		}
		if k.Choice.Kind(k.Identity != nil) == k.Open {
			turn.awaited = ""
		} else if turn.reached(k.Self, st, k.Nodes(ctx), time.Now()) {
			k.Logger.Info("switching to the cluster's new store", "store", Describe(st.Store))
			return true
		}
		if k.Meta.IsLeader() && (st.Store == "" || time.Since(decided) > decideEvery) {
			decided = time.Now()
			k.decide(ctx, st)
		}
		select {
		case <-ctx.Done():
			return false
		case <-changed:
		case <-ticker.Next():
		}
	}
}

// identify asks the database of the configuration who it is, without using it.
func (k *Keeper) identify(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, identityEvery)
	defer cancel()
	identity, err := k.Identity(ctx)
	if err != nil {
		k.Logger.Debug("cannot identify the configured database", "err", err)
		return
	}
	k.Choice.Name(database + identity)
}

// turn makes nodes change their store in the order of their IDs, so that quorums hold and clients have somewhere to go.
type turn struct {
	awaited      telemetry.NodeID // all earlier nodes have changed or timed out
	since, heard time.Time        // when the wait for it began, and when it last answered
}

// reached reports whether the nodes before self have changed their store.
func (t *turn) reached(self telemetry.NodeID, st *meta.State, nodes map[telemetry.NodeID]Node, now time.Time) bool {
	for _, id := range slices.Sorted(maps.Keys(st.Nodes)) {
		if id < t.awaited || id >= self {
			continue
		}
		if id != t.awaited {
			*t = turn{awaited: id, since: now, heard: now}
		}
		n, answers := nodes[id]
		if answers {
			t.heard = now
		}
		changed := n.Ready && (n.Uses == "" || Same(n.Uses, st.Store))
		if !changed && now.Sub(t.heard) < silenceMax && now.Sub(t.since) < turnMax {
			return false
		}
	}
	return true
}

// decide proposes what the nodes want.
func (k *Keeper) decide(ctx context.Context, st *meta.State) {
	next := next(st, k.Nodes(ctx))
	if next == "" || st.Store == Files && k.Migrate != nil && k.Migrate(ctx, next) {
		return
	}
	if err := k.Meta.Propose(ctx, meta.SetStore{Expect: st.Store, Store: next}); err != nil {
		k.Logger.Debug("the cluster has not agreed on a store yet", "err", err)
		return
	}
	k.Logger.Info("the cluster has agreed on a store", "store", Describe(next), "before", st.Store)
}

// next is the store that the cluster should go over to, "" for none: at first the one that
// most nodes name, later the one that all name which are there, if they are more than half. Files
// never follow a database: no node could read what that has.
func next(st *meta.State, nodes map[telemetry.NodeID]Node) string {
	votes, best, there := map[string]int{}, "", 0
	for _, id := range slices.Sorted(maps.Keys(st.Nodes)) {
		n, ok := nodes[id]
		if !ok {
			continue
		}
		there++
		if n.Named == "" {
			continue // its database has not answered yet
		}
		votes[n.Named]++
		if best == "" || votes[n.Named] > votes[best] {
			best = n.Named
		}
	}
	most := 2*votes[best] > len(st.Nodes)
	switch {
	case best == "" || Same(best, st.Store) || st.Store != "" && best == Files:
		return ""
	case st.Store == "" && (most || there == len(st.Nodes)):
		return best
	case st.Store != "" && most && votes[best] == there:
		return best
	}
	return ""
}
