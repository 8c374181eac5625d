package agreement

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/tick"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	keepEvery = time.Second
	// decideEvery is how often the nodes are asked whether they all want another store.
	decideEvery = 5 * time.Second
	// identityEvery is how often a database that is not used yet is asked who it is.
	identityEvery = 10 * time.Second
	// turnMax is how long a node waits for those before it to go over to another store.
	turnMax = 30 * time.Second
)

// Meta is the meta group, see package meta.
type Meta interface {
	State() *meta.State
	Watch() <-chan struct{} // closed when the state changes
	IsLeader() bool
	Propose(context.Context, meta.Command) error
}

// Node is what a node tells the others: Choice.Named and Choice.Uses.
type Node struct{ Named, Uses string }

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
	// Nodes asks all nodes; one that does not answer is left out.
	Nodes func(context.Context) map[telemetry.NodeID]Node
}

// Run works until ctx ends, or until this node should open a store of another kind: it reports
// that.
func (k *Keeper) Run(ctx context.Context) (other bool) {
	ticker := tick.New(keepEvery)
	defer ticker.Stop()
	var since, asked, decided time.Time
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
			since = time.Time{}
		} else if since.IsZero() {
			since = time.Now()
		}
		if !since.IsZero() && (time.Since(since) > turnMax || k.myTurn(ctx, st)) {
			k.Logger.Info("switching to the cluster's new store", "store", show(st.Store))
			return true
		}
		if k.Meta.IsLeader() && st.Feature >= featureStore && (st.Store == "" || time.Since(decided) > decideEvery) {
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

// myTurn reports whether the nodes before this one have gone over already: one after the other
// leaves the clients somewhere to go.
func (k *Keeper) myTurn(ctx context.Context, st *meta.State) bool {
	for id, n := range k.Nodes(ctx) {
		if id < k.Self && n.Uses != "" && !Same(n.Uses, st.Store) {
			return false
		}
	}
	return true
}

// decide proposes what the nodes want.
func (k *Keeper) decide(ctx context.Context, st *meta.State) {
	next := next(st, k.Nodes(ctx))
	if next == "" {
		return
	}
	if err := k.Meta.Propose(ctx, meta.SetStore{Expect: st.Store, Store: next}); err != nil {
		k.Logger.Debug("the cluster has not agreed on a store yet", "err", err)
		return
	}
	k.Logger.Info("the cluster has agreed on a store", "store", show(next), "before", st.Store)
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
