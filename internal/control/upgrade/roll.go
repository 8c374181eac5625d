package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	lookEvery = 250 * time.Millisecond
	// looksSteady is how many looks in a row must find everything well: one may be lucky.
	looksSteady = 3
	// lagMax is how many committed entries a replica may lack and count as caught up: a fifth of a second of a shard
	// that commits every 2 ms, which is less than the answers of a status lie apart.
	lagMax = 100
	// copiesSafe is how many replicas a shard needs to go on without one.
	copiesSafe = 3
	// deniedMax is how long a token may be denied: a node that has just started may not know it yet.
	deniedMax = 20 * time.Second
)

// ErrDenied is what Roll.Status wraps when a node answers and does not accept the token.
var ErrDenied = errors.New("the token is no longer accepted")

// Roll brings all nodes to one release, a later or an earlier one.
type Roll struct {
	Version string // as the nodes will tell it
	// Level is the highest feature level that the release may understand; 0 if that is not known. A cluster above it
	// is refused before any node is stopped.
	Level    uint32
	Again    bool          // also restart nodes that run Version
	Downtime bool          // go on although shards stop while one of their nodes is away
	Patience time.Duration // for each restart, and for each wait until the cluster is well
	Pause    time.Duration // behind each node but the last, for load balancers and clients to come back

	// Status asks any node. It may fail while that one restarts.
	Status func(context.Context) (v1.Status, error)
	// Restart has a node stopped and started with the release. With Again it must not return before it has stopped.
	Restart func(context.Context, v1.Node) error
	// Waiting hears what the roll waits for, Done of each node that is back.
	Waiting func(done, total int, what string)
	Done    func(n v1.Node, took time.Duration)
}

// Plan lists the nodes that are to be restarted, or says why that is not safe. Nodes that are down come first, since
// the others wait for them and an earlier roll may have left one so; then zone by zone.
func (r *Roll) Plan(st *v1.Status) ([]v1.Node, error) {
	if st.ClusterID == "" {
		return nil, errors.New("the cluster is not initialised: restart its nodes in any order")
	}
	if r.Level > 0 && r.Level < st.FeatureLevel {
		return nil, fmt.Errorf("%s is older than the cluster, which is at feature level %d: a finished upgrade can only be undone by restoring an earlier backup", r.Version, st.FeatureLevel)
	}
	var plan []v1.Node
	for _, n := range st.Nodes {
		if r.Again || !there(&n) || !r.runsOn(&n) {
			plan = append(plan, n)
		}
	}
	for _, n := range plan {
		if n.State == v1.NodeDraining {
			return nil, fmt.Errorf("node %s is draining, and a restart would cancel the drain: evict it once it is empty, or run `sluice drain %s --cancel`", n.ID, n.ID)
		}
	}
	few := 0
	for i := range st.Shards {
		if len(st.Shards[i].Replicas) < copiesSafe {
			few++
		}
	}
	if few > 0 && len(plan) > 0 && !r.Downtime {
		return nil, fmt.Errorf("%d of %d shards have fewer than %d replicas and will reject writes while one of their nodes restarts: add nodes or replicas, or pass --allow-downtime", few, len(st.Shards), copiesSafe)
	}
	slices.SortFunc(plan, func(a, b v1.Node) int {
		switch {
		case there(&a) && !there(&b):
			return 1
		case there(&b) && !there(&a):
			return -1
		}
		return cmp.Or(cmp.Compare(a.Zone, b.Zone), cmp.Compare(a.ID, b.ID))
	})
	return plan, nil
}

func (r *Roll) runsOn(n *v1.Node) bool {
	return strings.TrimPrefix(n.Version, "v") == strings.TrimPrefix(r.Version, "v")
}

// Run restarts the nodes of a plan, each when all others are well. It ends at the first that does not come back.
func (r *Roll) Run(ctx context.Context, plan []v1.Node) error {
	for i, n := range plan {
		tell := func(what string) { r.Waiting(i, len(plan), what) }
		othersDown := i < len(plan)-1 && !there(&plan[i+1])
		if there(&n) {
			if err := r.await(ctx, tell, unwell); err != nil {
				return fmt.Errorf("%s was not stopped: %w. %s", n.ID, err, goOn(i, len(plan)))
			}
		}
		began := time.Now()
		if err := r.restart(ctx, n, tell, othersDown); err != nil {
			return fmt.Errorf("%w. %s", err, goOn(i, len(plan)))
		}
		r.Done(n, time.Since(began))
		if i < len(plan)-1 {
			r.Waiting(i+1, len(plan), "pausing before "+string(plan[i+1].ID))
			if err := retry.Sleep(ctx, r.Pause); err != nil {
				return fmt.Errorf("%w. %s", err, goOn(i+1, len(plan)))
			}
		}
	}
	return nil
}

func goOn(done, total int) string {
	return fmt.Sprintf("%d of %d nodes are done and no others will be restarted; run this command again to continue, or with the previous release to roll back", done, total)
}

// restart returns when the node is back and the cluster well; where others are still down, when the node is back.
func (r *Roll) restart(ctx context.Context, n v1.Node, tell func(string), othersDown bool) error {
	tell("restarting " + string(n.ID))
	restarting, cancel := context.WithTimeout(ctx, r.Patience)
	defer cancel()
	if err := r.Restart(restarting, n); err != nil {
		if !there(&n) {
			return fmt.Errorf("restart %s, which was down: %w; if it is permanently lost, run `sluice nodes evict %s`", n.ID, err, n.ID)
		}
		return fmt.Errorf("restart %s: %w", n.ID, err)
	}
	err := r.await(ctx, tell, func(st *v1.Status) string {
		i := slices.IndexFunc(st.Nodes, func(o v1.Node) bool { return o.ID == n.ID })
		switch {
		case i < 0: // replaced by a node of another name
		case !there(&st.Nodes[i]):
			return fmt.Sprintf("%s is %s; see its log", n.ID, st.Nodes[i].State)
		case !r.runsOn(&st.Nodes[i]):
			return fmt.Sprintf("%s runs %s, not %s", n.ID, st.Nodes[i].Version, r.Version)
		}
		if othersDown {
			return ""
		}
		return unwell(st)
	})
	switch {
	case errors.Is(err, ErrDenied):
		return fmt.Errorf("%s was restarted, but %w", n.ID, err)
	case err != nil:
		return fmt.Errorf("%s did not recover: %w", n.ID, err)
	}
	return nil
}

// await returns when missing has found nothing several times in a row.
func (r *Roll) await(ctx context.Context, tell func(string), missing func(*v1.Status) string) error {
	waiting, cancel := context.WithTimeout(ctx, r.Patience)
	defer cancel()
	why := "no node responded"
	for steady, undenied := 0, time.Now(); ; {
		st, err := r.Status(waiting)
		if !errors.Is(err, ErrDenied) {
			undenied = time.Now()
		} else if time.Since(undenied) > deniedMax {
			return err
		}
		now := ""
		if err != nil {
			now = err.Error()
		} else {
			now = missing(&st)
		}
		if steady++; now != "" && waiting.Err() == nil {
			steady, why = 0, now
			tell(why)
		} else if now == "" && steady == looksSteady {
			return nil
		}
		if retry.Sleep(waiting, lookEvery) != nil {
			return cmp.Or(ctx.Err(), fmt.Errorf("timed out after %v: %s", r.Patience, why))
		}
	}
}

// unwell says why no node should stop now, "" if any one may.
func unwell(st *v1.Status) string {
	if st.ClusterID == "" || len(st.Shards) == 0 {
		return fmt.Sprintf("responding node %s has no cluster state yet", st.Node)
	}
	held := map[telemetry.NodeID]uint64{}
	for i := range st.Shards {
		for _, rep := range st.Shards[i].Replicas {
			held[rep.Node]++
		}
	}
	for _, n := range st.Nodes {
		switch {
		case !there(&n):
			return fmt.Sprintf("%s is %s", n.ID, n.State)
		case n.Lag == nil:
			return fmt.Sprintf("%s is not responding", n.ID)
		case *n.Lag > lagMax*held[n.ID]:
			return fmt.Sprintf("%s is %d entries behind", n.ID, *n.Lag)
		}
	}
	if len(st.Moves) > 0 {
		return fmt.Sprintf("replicas of %d shards are being moved", len(st.Moves))
	}
	for i := range st.Shards {
		s := &st.Shards[i]
		if s.Leader == "" {
			return fmt.Sprintf("shard %d has no leader", s.ID)
		}
		for _, rep := range s.Replicas {
			if rep.Role == v1.RoleNonvoter {
				return fmt.Sprintf("%s is not a voter in shard %d", rep.Node, s.ID)
			}
		}
	}
	return ""
}
