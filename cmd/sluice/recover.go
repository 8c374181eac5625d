package main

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

	"github.com/sluice-iot/sluice/cluster/recovery"
	"github.com/sluice-iot/sluice/node"
	"github.com/sluice-iot/sluice/telemetry"
)

type clusterRecoverCmd struct {
	Config     string              `required:"" type:"existingfile" placeholder:"FILE" help:"Configuration of the stopped node."`
	Set        []string            `sep:"none" placeholder:"KEY=VALUE" help:"Override a key of the file; may be repeated."`
	Survivors  []telemetry.NodeID  `placeholder:"ID" help:"All nodes whose directories are whole, in the same order on each; default: this one alone. The first goes on with the registry."`
	AcceptLoss []telemetry.ShardID `placeholder:"SHARD" help:"Shards of which no survivor has a copy: they are given up, and begin anew, empty."`
	Confirm    bool                `help:"Do it. Without this, nothing is decided."`
	JSON       bool                `name:"json" help:"Print JSON."`
}

func (clusterRecoverCmd) Help() string {
	return `For a cluster without a quorum whose other disks will not come back. First look, then confirm,
then start the node:

  sluice cluster recover --config node.yaml
  sluice cluster recover --config node.yaml --confirm

The node keeps all that it has, its log included, and goes on alone. The lost nodes are evicted.
Empty nodes, with new ids or with theirs, join as usual and get copies. What the lost nodes
acknowledged without this one is gone: messages since it last heard of them, if it was behind.`
}

func (c *clusterRecoverCmd) Run(ctx context.Context) error {
	cfg, err := node.LoadConfig(c.Config, os.Environ(), c.Set)
	if err != nil {
		return err
	}
	logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	p := startProgress(c.JSON, "reading the log")
	v, err := node.Recover(ctx, logger, cfg, recovery.Request{
		Survivors: c.Survivors, AcceptLoss: c.AcceptLoss, Confirm: c.Confirm,
		Progress: func(step string, done, total int) {
			p.step(step)
			p.set(int64(done), int64(total), "")
		},
	})
	p.stop()
	if v == nil {
		return err
	}
	if c.JSON {
		if perr := printJSON(stdout, v); err == nil {
			err = perr
		}
		return err
	}
	if perr := printSurvey(stdout, v); err == nil {
		err = perr
	}
	if err == nil {
		c.next(stdout, v)
	}
	return err
}

func printSurvey(w io.Writer, v *recovery.Survey) error {
	fmt.Fprintf(w, "cluster %s, as %s has it in %s\n", v.ClusterID, v.Node, v.Data)
	fmt.Fprintf(w, "latest message in its log: received %s\n", moment(v.Received))
	fmt.Fprintf(w, "registry of the cluster: up to entry %d of term %d; it %s\n\n", v.Meta.Last, v.Meta.Term, plans[v.Meta.Plan])
	t := newTable(w, "NODE", "ZONE", "STATE")
	for _, n := range v.Nodes {
		t.row(string(n.ID), string(n.Zone), nodeFate(v, &n))
	}
	if err := t.flush(); err != nil {
		return err
	}
	fmt.Fprintln(w)
	t = newTable(w, "SHARD", ">LAST ENTRY", "LATEST MESSAGE", "VOTERS", "PLAN")
	for i := range v.Shards {
		s := &v.Shards[i]
		last := "-"
		if s.Last > 0 {
			last = count(s.Last)
		}
		t.row(strconv.Itoa(int(s.ID)), last, moment(s.Received), join(s.Voters, " "), plans[s.Plan]+shardNote(s))
	}
	return t.flush()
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
	recovery.PlanKeep:     "has a quorum, stays as it is",
	recovery.PlanAlone:    "goes on with what is here",
	recovery.PlanTogether: "goes on with the survivor that has most of it",
	recovery.PlanOther:    "goes on with what another survivor has",
	recovery.PlanMissing:  "NO COPY LEFT: stays without a leader",
	recovery.PlanEmpty:    "NO COPY LEFT: begins empty",
}

// shardNote names what is missing of a copy.
func shardNote(s *recovery.SurveyedShard) string {
	note := ""
	if s.Stored > s.Last && s.Last > 0 {
		note += fmt.Sprintf("; LACKS entries %d to %d, whose rows are stored", s.Last+1, s.Stored)
	} else if s.Stored > s.Last {
		note += "; the rows that are stored stay"
	}
	if s.Stored > s.Last && s.Plan == recovery.PlanTogether {
		note += fmt.Sprintf("; if no survivor has entry %d, name one survivor alone", s.Stored)
	}
	if len(s.Missing) > 0 {
		note += "; LACKS the rows of entries " + strings.Join(s.Missing, ", ")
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
		return "RUNS with its data: it is not lost"
	}
	return "lost for ever"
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
		fmt.Fprintf(w, "Not known is what is stored, and --confirm needs it: %s\n\n", v.Unknown)
	}
	switch {
	case !v.Done && allSurvive:
		fmt.Fprintln(w, "Nothing is decided yet. To carry this out, repeat the command with --confirm.")
	case !v.Done:
		fmt.Fprint(w, `Nothing is decided yet. What the lost nodes acknowledged without this one is not here, and will be
lost: compare the latest messages above with the time at which they failed. To go on with what is
here, and never with the data of the lost nodes again, repeat the command with --confirm.
`)
	case v.Meta.Plan == recovery.PlanKeep:
		fmt.Fprintln(w, "Done. Start this node. If shards have no leader then (sluice status), do the same with the next survivor.")
	case len(others) > 0:
		fmt.Fprintf(w, "Done here. Run the same command on %s before any node is started. Then start %s first, then the\nothers, then empty nodes, which get copies by themselves (sluice status).\n", join(others, ", "), c.Survivors[0])
	default:
		fmt.Fprintln(w, "Done. Start this node; then start empty nodes, which get copies by themselves (sluice status).")
	}
	if len(lost) > 0 {
		fmt.Fprintf(w, `
No copy is left of %d of %d shards. If another node still has its directory, name it, too: --survivors %s,ID.
Otherwise their devices, sessions and messages are lost, and to let them begin empty takes
  --accept-loss %s
`, len(lost), len(v.Shards), v.Node, join(lost, ","))
	}
}
