package clustercmd

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/control/recovery"
	"github.com/sluice-iot/sluice/internal/node"
	"github.com/sluice-iot/sluice/telemetry"
)

type clusterRecoverCmd struct {
	Config     string              `required:"" type:"existingfile" placeholder:"FILE" help:"Configuration of the stopped node."`
	Set        []string            `sep:"none" placeholder:"KEY=VALUE" help:"Override a configuration key; may be repeated."`
	Survivors  []telemetry.NodeID  `placeholder:"ID" help:"All nodes with intact data, in the same order on each; default: only this node. The first provides the cluster registry."`
	AcceptLoss []telemetry.ShardID `placeholder:"SHARD" help:"Shards with no surviving replica, to be recreated empty."`
	Confirm    bool                `help:"Perform the recovery. Otherwise only show the plan."`
	JSON       bool                `name:"json" help:"Print JSON."`
}

func (clusterRecoverCmd) Help() string {
	return `Use this when the cluster has lost quorum and the other disks cannot be recovered. Review the plan,
confirm it, then start the node:

  sluice cluster recover --config node.yaml
  sluice cluster recover --config node.yaml --confirm

The node keeps all its data, including its log, and continues alone. The lost nodes are evicted.
Empty nodes, with new or reused ids, join as usual and receive replicas. If this node was lagging,
messages that the lost nodes acknowledged without it are lost.`
}

func (c *clusterRecoverCmd) Run(ctx context.Context) error {
	cfg, err := node.LoadConfig(c.Config, os.Environ(), c.Set)
	if err != nil {
		return err
	}
	logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	p := progress.Start(c.JSON, "reading the log")
	v, err := node.Recover(ctx, logger, cfg, recovery.Request{
		Survivors: c.Survivors, AcceptLoss: c.AcceptLoss, Confirm: c.Confirm,
		Progress: func(step string, done, total int) {
			p.Step(step)
			p.Set(int64(done), int64(total), "")
		},
	})
	p.Stop()
	if v == nil {
		return err
	}
	if c.JSON {
		if perr := output.JSON(output.Stdout, v); err == nil {
			err = perr
		}
		return err
	}
	if perr := printSurvey(output.Stdout, v); err == nil {
		err = perr
	}
	if err == nil {
		c.next(output.Stdout, v)
	}
	return err
}

func printSurvey(w io.Writer, v *recovery.Survey) error {
	fmt.Fprintf(w, "cluster %s, as stored by %s in %s\n", v.ClusterID, v.Node, v.Data)
	fmt.Fprintf(w, "latest message in its log: received %s\n", moment(v.Received))
	fmt.Fprintf(w, "cluster registry: up to entry %d of term %d; it %s\n\n", v.Meta.Last, v.Meta.Term, plans[v.Meta.Plan])
	t := output.NewTable(w, "NODE", "ZONE", "STATE")
	for _, n := range v.Nodes {
		t.Row(string(n.ID), string(n.Zone), nodeFate(v, &n))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(w)
	t = output.NewTable(w, "SHARD", ">LAST ENTRY", "LATEST MESSAGE", "VOTERS", "PLAN")
	for i := range v.Shards {
		s := &v.Shards[i]
		last := "-"
		if s.Last > 0 {
			last = output.Count(s.Last)
		}
		t.Row(strconv.Itoa(int(s.ID)), last, moment(s.Received), join(s.Voters, " "), plans[s.Plan]+shardNote(s))
	}
	return t.Flush()
}

func join[T any](list []T, by string) string {
	out := make([]string, len(list))
	for i, x := range list {
		out[i] = fmt.Sprint(x)
	}
	return strings.Join(out, by)
}

// plans are the words for what becomes of a group.
var plans = map[recovery.Plan]string{
	recovery.PlanKeep:     "has a quorum, stays unchanged",
	recovery.PlanAlone:    "recovers from this node",
	recovery.PlanTogether: "recovers from the most up-to-date survivor",
	recovery.PlanOther:    "recovers from another survivor",
	recovery.PlanMissing:  "NO REPLICA LEFT: stays without a leader",
	recovery.PlanEmpty:    "NO REPLICA LEFT: starts empty",
}

// shardNote names what is missing of a copy.
func shardNote(s *recovery.SurveyedShard) string {
	note := ""
	if s.Stored > s.Last && s.Last > 0 {
		note += fmt.Sprintf("; MISSING entries %d to %d, whose rows are stored", s.Last+1, s.Stored)
	} else if s.Stored > s.Last {
		note += "; stored rows are kept"
	}
	if s.Stored > s.Last && s.Plan == recovery.PlanTogether {
		note += fmt.Sprintf("; if no survivor has entry %d, specify a single survivor", s.Stored)
	}
	if len(s.Missing) > 0 {
		note += "; MISSING the rows of entries " + strings.Join(s.Missing, ", ")
	}
	if s.Damage != "" {
		note += " (" + s.Damage + ")"
	}
	return note
}

func nodeFate(v *recovery.Survey, n *recovery.SurveyedNode) string {
	switch {
	case n.ID == v.Node:
		return "this node"
	case n.Survives:
		return "survives"
	case n.Runs:
		return "RUNNING with its data: not lost"
	}
	return "permanently lost"
}

func moment(t *time.Time) string {
	if t == nil {
		return "-"
	}
	return t.UTC().Format("2006-01-02T15:04:05.000Z")
}

// next says what comes now.
func (c *clusterRecoverCmd) next(w io.Writer, v *recovery.Survey) {
	allSurvive := !slices.ContainsFunc(v.Nodes, func(n recovery.SurveyedNode) bool { return n.ID != v.Node && !n.Survives })
	var lost []telemetry.ShardID
	for _, s := range v.Shards {
		if s.Plan == recovery.PlanMissing {
			lost = append(lost, s.ID)
		}
	}
	others := slices.DeleteFunc(slices.Clone(c.Survivors), func(id telemetry.NodeID) bool { return id == v.Node })
	fmt.Fprintln(w)
	if v.Warning != "" {
		fmt.Fprintf(w, "WARNING: %s\n\n", v.Warning)
	}
	if v.Unknown != "" {
		fmt.Fprintf(w, "Cannot determine which rows are stored, which --confirm requires: %s\n\n", v.Unknown)
	}
	switch {
	case !v.Done && allSurvive:
		fmt.Fprintln(w, "This is only a plan. To apply it, repeat the command with --confirm.")
	case !v.Done:
		fmt.Fprint(w, `This is only a plan. Messages that the lost nodes acknowledged without this node will be lost:
compare the latest messages above with the time of the failure. To continue with this node's data
and permanently give up the data of the lost nodes, repeat the command with --confirm.
`)
	case v.Meta.Plan == recovery.PlanKeep:
		fmt.Fprintln(w, "Done. Start this node. If shards still have no leader (see sluice status), repeat this on the next survivor.")
	case len(others) > 0:
		fmt.Fprintf(w, "Done on this node. Run the same command on %s before starting any node. Then start %s first, then the\nother survivors, then empty nodes, which receive replicas automatically (see sluice status).\n", join(others, ", "), c.Survivors[0])
	default:
		fmt.Fprintln(w, "Done. Start this node; then start empty nodes, which receive replicas automatically (see sluice status).")
	}
	if len(lost) > 0 {
		fmt.Fprintf(w, `
%d of %d shards have no replica left. If another node still has its data directory, add it: --survivors %s,ID.
Otherwise their devices, sessions and messages are lost. To recreate these shards empty, add
  --accept-loss %s
`, len(lost), len(v.Shards), v.Node, join(lost, ","))
	}
}
