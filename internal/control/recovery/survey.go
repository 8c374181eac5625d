package recovery

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/raftgroup"
	"github.com/sluice-iot/sluice/cluster/recovery/lostquorum"
	"github.com/sluice-iot/sluice/cluster/serverid"
	"github.com/sluice-iot/sluice/cluster/snapfile"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/wal"
)

// Survey is what a stopped node has of its cluster, and what becomes of it if only the
// survivors are left.
type Survey struct {
	ClusterID string           `json:"cluster_id"`
	Node      telemetry.NodeID `json:"node"`
	Data      string           `json:"data"`
	// Received is when the latest message was received that is in the log: a leader was heard
	// of until then, at least. nil: no log has a message.
	Received *time.Time      `json:"received,omitempty"`
	Nodes    []SurveyedNode  `json:"nodes"`
	Meta     SurveyedGroup   `json:"meta"`
	Shards   []SurveyedShard `json:"shards"`
	Warning  string          `json:"warning,omitempty"` // about the configuration
	Unknown  string          `json:"unknown,omitempty"` // why the database or the archive does not say what it holds
	Done     bool            `json:"done"`              // it was carried out
}

// SurveyedNode is a node of the registry.
type SurveyedNode struct {
	ID       telemetry.NodeID `json:"id"`
	Zone     telemetry.Zone   `json:"zone"`
	Survives bool             `json:"survives"`
	Runs     bool             `json:"runs"` // it answers, with its data
}

// SurveyedGroup is a raft group as this node has it.
type SurveyedGroup struct {
	Last   uint64             `json:"last"` // index of the last entry, 0: nothing is here
	Term   uint64             `json:"term"`
	Voters []telemetry.NodeID `json:"voters"`
	Plan   Plan               `json:"plan"`
}

// SurveyedShard is a shard.
type SurveyedShard struct {
	ID telemetry.ShardID `json:"id"`
	SurveyedGroup
	Received *time.Time `json:"received,omitempty"` // as Survey.Received
	// Stored is up to which entry the database, or the archive, has rows. If that is behind Last,
	// entries were acknowledged that are not here.
	Stored uint64 `json:"stored,omitempty"`
	Damage string `json:"damage,omitempty"` // why the copy here cannot be used
	// Missing are ranges of the log whose rows are not in the store of this node any more, as
	// "from-to".
	Missing []string `json:"missing_rows,omitempty"`
}

// Plan is what becomes of a raft group.
type Plan string

// The plans.
const (
	PlanKeep     Plan = "keep"     // it has a quorum without the lost nodes
	PlanAlone    Plan = "alone"    // it goes on with the copy of this node
	PlanTogether Plan = "together" // it goes on with the best of the survivors' copies
	PlanOther    Plan = "other"    // it goes on with the copy of another survivor
	PlanMissing  Plan = "missing"  // no survivor has a copy
	PlanEmpty    Plan = "empty"    // the same, and it begins anew
)

// ReadMeta reads the meta group as the log of a node has it. data is the node's directory.
func ReadMeta(logger *slog.Logger, data string, log *wal.Group) (*meta.Stopped, error) {
	snaps, err := snapfile.Open(filepath.Join(data, "meta"), 2, obs.Hclog(logger, hclog.Warn), log.Keyring())
	if err != nil {
		return nil, fmt.Errorf("open snapshots of the meta group: %w", err)
	}
	return meta.ReadStopped(log, snaps)
}

// read reads everything but the rows.
func (s *stopped) read() error {
	name, err := raftgroup.CheckSnapshots(s.Logger, filepath.Join(s.Data, "meta"), s.Meta, func(string, error) {})
	if name != "" {
		return fmt.Errorf("snapshot %s of the meta group is damaged, so the cluster's node registry is lost: %w", name, err)
	}
	if err == nil {
		s.meta, err = ReadMeta(s.Logger, s.Data, s.Meta)
	}
	if err != nil {
		return err
	}
	st := s.meta.State
	if _, ok := st.ByPeer(s.Identity.Peer()); !ok {
		return fmt.Errorf("%w: unknown node %s", ErrNoNode, s.Identity.Peer())
	}
	for id := range telemetry.ShardID(len(st.Table)) {
		s.progress("reading shards", int(id), len(st.Table))
		sh, err := shard.ReadStopped(s.Logger, filepath.Join(s.Data, "shards"), s.Identity.Peer(), id, s.Shard(id), s.Features)
		if err != nil {
			return err
		}
		s.shards = append(s.shards, sh)
	}
	return nil
}

// survey describes what was read.
func (s *stopped) survey(ctx context.Context, stored map[telemetry.ShardID]telemetry.Watermarks) (*Survey, error) {
	st := s.meta.State
	out := &Survey{ClusterID: st.ClusterID, Node: s.Identity.Node(), Data: s.Data}
	var err error
	if s.others, err = s.askOthers(ctx); err != nil {
		return nil, err
	}
	for id, n := range st.Nodes {
		out.Nodes = append(out.Nodes, SurveyedNode{ID: id, Zone: n.Zone, Survives: slices.Contains(s.survivors, id), Runs: s.others.runs[n.Peer()]})
	}
	slices.SortFunc(out.Nodes, func(a, b SurveyedNode) int { return cmp.Compare(a.ID, b.ID) })
	out.Meta = surveyed(&s.meta.Replica)
	if out.Meta.Plan = plan(s.Identity.Peer(), s.meta.Replica.Servers, s.survives); out.Meta.Plan != PlanKeep {
		out.Meta.Plan = PlanOther
		if s.survivors[0] == out.Node {
			out.Meta.Plan = PlanAlone
		}
	}
	for _, sh := range s.shards {
		v := s.surveyShard(sh)
		if s.Database != nil || s.Archived != nil {
			v.Stored = shard.End(stored[sh.Shard])
		}
		if v.Received != nil && (out.Received == nil || v.Received.After(*out.Received)) {
			out.Received = v.Received
		}
		out.Shards = append(out.Shards, v)
	}
	return out, nil
}

func surveyed(r *lostquorum.Replica) SurveyedGroup {
	return SurveyedGroup{Last: r.Last, Term: r.Term, Voters: nodesOf(r.Voters())}
}

func (s *stopped) surveyShard(sh *shard.Stopped) SurveyedShard {
	v := SurveyedShard{ID: sh.Shard, SurveyedGroup: surveyed(&sh.Replica)}
	servers := sh.Replica.Servers
	if !sh.Whole() {
		v.Voters, servers = s.meta.State.Table[sh.Shard].Replicas, nil
		for _, id := range v.Voters {
			peer := s.meta.State.Nodes[id].Peer() // of nobody, if it is not registered any more
			servers = append(servers, raft.Server{ID: raft.ServerID(peer)})
		}
	}
	v.Plan = plan(s.Identity.Peer(), servers, func(peer string) bool {
		if peer == s.Identity.Peer() {
			return sh.Whole()
		}
		return s.survives(peer) && !s.others.bare[replicaAt{peer, sh.Shard}]
	})
	if sh.Damage != nil {
		v.Damage = obs.OneLine(sh.Damage.Error())
	}
	if !sh.Received.IsZero() {
		v.Received = &sh.Received
	}
	for _, r := range s.missing(sh) {
		v.Missing = append(v.Missing, fmt.Sprintf("%d-%d", r.From+1, r.To))
	}
	return v
}

// plan is what self does with a group of which some peers have a copy left. All of them decide
// alike, from the same configuration.
func plan(self string, servers []raft.Server, has func(peer string) bool) Plan {
	voters := 0
	var left, learners []string // survivors with a copy
	for _, srv := range servers {
		if srv.Suffrage == raft.Voter {
			voters++
		}
		switch p := serverid.Peer(srv.ID); {
		case !has(p):
		case srv.Suffrage == raft.Voter:
			left = append(left, p)
		default:
			learners = append(learners, p)
		}
	}
	if len(left) == 0 && len(learners) > 0 {
		left = []string{slices.Min(learners)} // they cannot be compared: one has to do
	}
	switch {
	case 2*len(left) > voters && voters > 0:
		return PlanKeep
	case len(left) == 0:
		return PlanMissing
	case !slices.Contains(left, self):
		return PlanOther
	case len(left) == 1:
		return PlanAlone
	}
	return PlanTogether
}

// missing are the ranges whose rows nobody can bring back: they are not in the store of this
// node, and the log counts on that.
func (s *stopped) missing(sh *shard.Stopped) []store.Range {
	if s.Files == nil {
		return nil
	}
	return s.Files.Missing(sh.Shard, sh.Durable)
}

func nodesOf(servers []raft.Server) (out []telemetry.NodeID) {
	for _, srv := range servers {
		if id, _, err := cluster.SplitPeer(serverid.Peer(srv.ID)); err == nil {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}
