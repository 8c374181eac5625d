package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/telemetry"
)

// StatusCmd is the command "sluice status".
type StatusCmd struct {
	connect.APIFlags
	JSON bool `name:"json" help:"Print JSON: the /api/v1/status response plus the ledger."`
}

// fullStatus is what the command shows.
type fullStatus struct {
	v1.Status
	Ledger      *v1.Ledger `json:"ledger,omitempty"`
	LedgerError string     `json:"ledger_error,omitempty"`
}

// Run executes the command.
func (c *StatusCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		st, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		full := fullStatus{Status: st}
		if lost := leaderless(&st); lost > 0 {
			full.LedgerError = fmt.Sprintf("%d of %d shards have no leader", lost, len(st.Shards))
		} else if st.ClusterID != "" {
			// The ledger needs every shard's leader, the status does not.
			if led, err := cl.Ledger(ctx); err == nil {
				full.Ledger = &led
			} else {
				full.LedgerError = obs.OneLine(err.Error())
			}
		}
		if c.JSON {
			return output.JSON(output.Stdout, full)
		}
		return printStatus(output.Stdout, &full)
	})
}

// printAlarms gives each text a line, for scripts that search for ALARM. The code and runbook follow on the next line.
func printAlarms(w io.Writer, st *v1.Status) {
	for _, a := range st.AlarmDetails {
		fmt.Fprintln(w, "ALARM:", a.Text)
		fmt.Fprintf(w, "       %s, %s: %s\n", a.Severity, strings.TrimSpace(string(a.Code)+" "+a.Subject), a.Runbook)
	}
}

// shardsShown is how many shards the status lists one by one; of more it lists
// those that need attention.
const shardsShown = 32

func printStatus(w io.Writer, st *fullStatus) error {
	if st.ClusterID == "" {
		fmt.Fprintf(w, "The cluster is not initialised; nodes discovered: %d. Initialise it with: sluice cluster init --shards N\n", len(st.Nodes))
		printAlarms(w, &st.Status)
		fmt.Fprintln(w)
		return printNodes(w, &st.Status)
	}
	fmt.Fprintf(w, "cluster %s, version %s, store %s, answered by %s%s\n", st.ClusterID, st.Version, st.Store, st.Node, levelText(st.FeatureLevel))
	if !st.ZoneSafe {
		fmt.Fprintln(w, "NOT ZONE SAFE: the loss of one zone would stop some shards")
	}
	printTolerance(w, &st.Status)
	printAlarms(w, &st.Status)
	for _, n := range st.Notices {
		fmt.Fprintln(w, "note:", n)
	}
	fmt.Fprintln(w)
	if err := printNodes(w, &st.Status); err != nil {
		return err
	}
	printBacklogs(w, st.Nodes)
	printResources(w, &st.Status)
	printHeadroom(w, &st.Status)
	printDamages(w, st.Nodes)
	fmt.Fprintf(w, "\n%s\n", shardSummary(&st.Status))
	shown := st.Shards
	if len(shown) > shardsShown {
		shown = slices.DeleteFunc(slices.Clone(shown), func(s v1.Shard) bool { return shardProblem(&s) == "" })
		slices.SortStableFunc(shown, worstFirst)
		attention := len(shown)
		shown = shown[:min(attention, shardsShown)]
		if attention > 0 {
			fmt.Fprintf(w, "%d need attention, %d shown below; ", attention, len(shown))
		}
		fmt.Fprintln(w, "all shards: sluice shards")
	}
	if len(shown) > 0 {
		fmt.Fprintln(w)
		if err := printShards(w, shown); err != nil {
			return err
		}
	}
	return printLedger(w, st)
}

func printHeadroom(w io.Writer, st *v1.Status) {
	h := st.Headroom
	if h == nil {
		return
	}
	fmt.Fprintf(w, "\nheadroom %.0f %%, limited by %s on %s", 100*h.Ratio, h.Resource, h.Node)
	if after := h.AfterZoneLoss; st.SurvivesZoneLoss() {
		fmt.Fprintf(w, "; after the loss of a zone %.0f %%, limited by %s on %s", 100*after.Ratio, after.Resource, after.Node)
	}
	fmt.Fprintln(w)
}

// backlogHoursMax is more than anyone plans for: an idle cluster would have decades.
const backlogHoursMax = 24 * 365

// printBacklogs is a line per node that says how much waits for the store.
func printBacklogs(w io.Writer, nodes []v1.Node) {
	first := true
	for _, n := range nodes {
		b := n.Backlog
		if b == nil {
			continue
		}
		if first {
			fmt.Fprintln(w)
			first = false
		}
		left := ""
		if b.HoursLeft >= 0 && b.HoursLeft < backlogHoursMax {
			left = fmt.Sprintf(", %s left at %s/s", obs.Hours(b.HoursLeft), output.Size(int64(b.Rate)))
		}
		fmt.Fprintf(w, "backlog %s  %s, %s messages%s; the log uses %s of %s (%.0f %%)\n",
			n.ID, output.Size(b.Waiting), output.Count(b.Messages), left, output.Size(b.Used), output.Size(b.Budget), 100*b.Share())
	}
}

// printDamages is a line per file that was found damaged: most of them are
// repaired, but a disk that rots is to be replaced.
func printDamages(w io.Writer, nodes []v1.Node) {
	first := true
	for _, n := range nodes {
		for _, d := range n.Damages {
			if first {
				fmt.Fprintln(w)
				first = false
			}
			fmt.Fprintf(w, "damage %s  %s %s: %s\n", n.ID, d.Time, d.Kind, d.What)
		}
	}
}

// printNodes is a line per node with what it carries.
func printNodes(w io.Writer, st *v1.Status) error {
	leads, holds := map[telemetry.NodeID]int{}, map[telemetry.NodeID]int{}
	for i := range st.Shards {
		leads[st.Shards[i].Leader]++
		for _, r := range st.Shards[i].Replicas {
			holds[r.Node]++
		}
	}
	t := output.NewTable(w, "NODE", "ZONE", "STATE", ">LEADS", ">REPLICAS", "MQTT", "HTTP", "VERSION", ">LAG")
	for _, n := range st.Nodes {
		t.Row(string(n.ID), string(n.Zone), n.State, strconv.Itoa(leads[n.ID]), strconv.Itoa(holds[n.ID]), n.MQTT, n.HTTP, n.Version, lagText(n.Lag))
	}
	return t.Flush()
}

// lagText is empty for a node that did not say.
func lagText(lag *uint64) string {
	if lag == nil {
		return ""
	}
	return output.Count(*lag)
}

// shardLag is how many entries are committed and not applied.
func shardLag(s *v1.Shard) uint64 {
	if s.Applied >= s.Committed {
		return 0
	}
	return s.Committed - s.Applied
}

// lagNoticed is more than a busy shard has between two looks.
const lagNoticed = 1000

// shardProblem is why a shard needs attention, "" for none.
func shardProblem(s *v1.Shard) string {
	voters := 0
	for _, r := range s.Replicas {
		if r.Role != v1.RoleNonvoter {
			voters++
		}
	}
	switch {
	case s.Leader == "":
		return "no leader"
	case voters < len(s.Replicas):
		return "being repaired"
	case shardLag(s) > lagNoticed:
		return "behind"
	}
	return ""
}

// worstFirst puts shards without a leader first, then those furthest behind.
func worstFirst(a, b v1.Shard) int {
	if lost := (a.Leader == ""); lost != (b.Leader == "") {
		if lost {
			return -1
		}
		return 1
	}
	return cmp.Compare(shardLag(&b), shardLag(&a))
}

func leaderless(st *v1.Status) (lost int) {
	for i := range st.Shards {
		if st.Shards[i].Leader == "" {
			lost++
		}
	}
	return lost
}

func shardSummary(st *v1.Status) string {
	var lag uint64
	var backlog int64
	for i := range st.Shards {
		lag = max(lag, shardLag(&st.Shards[i]))
		backlog += st.Shards[i].BacklogBytes
	}
	text := "shards: " + output.Count(len(st.Shards))
	if i := slices.IndexFunc(st.Shards, func(s v1.Shard) bool { return s.WithoutDevices }); i >= 0 {
		text = fmt.Sprintf("shards: %s and %s without devices", output.Count(i), output.Count(len(st.Shards)-i))
	}
	if lost := leaderless(st); lost > 0 {
		text += fmt.Sprintf(", %d WITHOUT A LEADER", lost)
	} else {
		text += ", all with a leader"
	}
	if n := len(st.Moves); n > 0 {
		text += fmt.Sprintf(", %d moving", n)
	}
	return text + fmt.Sprintf("; at most %s entries not applied, %s not flushed", output.Count(lag), output.Size(backlog))
}

// printShards is a line per shard. Replicas are the leader first, nonvoters in
// parentheses.
func printShards(w io.Writer, shards []v1.Shard) error {
	t := output.NewTable(w, ">SHARD", "LEADER", "REPLICAS", ">COMMITTED", ">LAG", ">UNFLUSHED", ">BACKLOG", "NOTE")
	for i := range shards {
		s := &shards[i]
		leader := string(s.Leader)
		if leader == "" {
			leader = "-"
		}
		unflushed := uint64(0)
		if s.Applied > s.Flushed {
			unflushed = s.Applied - s.Flushed
		}
		t.Row(strconv.Itoa(int(s.ID)), leader, replicas(s), output.Count(s.Committed), output.Count(shardLag(s)), output.Count(unflushed), output.Size(s.BacklogBytes), shardRemark(s))
	}
	return t.Flush()
}

func replicas(s *v1.Shard) string {
	var names []string
	for _, r := range s.Replicas {
		name := fmt.Sprintf("%s/%s", r.Node, r.Zone)
		if r.Role == v1.RoleNonvoter {
			name = "(" + name + ")"
		}
		names = append(names, name)
	}
	return strings.Join(names, " ")
}

// printLedger shows that every message is somewhere.
func printLedger(w io.Writer, st *fullStatus) error {
	if st.Ledger == nil {
		_, err := fmt.Fprintf(w, "\nledger unavailable: %s\n", st.LedgerError)
		return err
	}
	l := &st.Ledger.Totals
	_, err := fmt.Fprintf(w, "\nledger  received %s = refused %s + quarantined %s + duplicate %s + applied %s\n        applied %s = flushed %s + pending %s\n",
		output.Count(l.Received), output.Count(l.Refused), output.Count(l.Quarantined), output.Count(l.Duplicate), output.Count(l.Applied), output.Count(l.Applied), output.Count(l.Flushed), output.Count(l.Pending))
	if err != nil {
		return fmt.Errorf("write output: %w", err)
	}
	if l.Repeats > 0 {
		fmt.Fprintf(w, "        %s duplicate readings in applied messages were stored only once\n", output.Count(l.Repeats))
	}
	if l.Received != l.Refused+l.Quarantined+l.Duplicate+l.Applied || l.Applied != l.Flushed+l.Pending {
		fmt.Fprintln(w, "        THE LEDGER DOES NOT ADD UP: please report this and include the node logs")
	}
	return nil
}

type nodesListCmd struct {
	connect.APIFlags
	JSON bool `name:"json" help:"Print JSON."`
}

func (c *nodesListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		st, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, st.Nodes)
		}
		return printNodes(output.Stdout, &st)
	})
}

// ShardsCmd is the command "sluice shards".
type ShardsCmd struct {
	List       shardsListCmd       `cmd:"" role:"viewer" default:"withargs" help:"List the shards with leaders, replicas and backlog."`
	Resize     shardsResizeCmd     `cmd:"" role:"admin" help:"Split or merge shards while the cluster is running. Publishes are delayed briefly."`
	AcceptLoss shardsAcceptLossCmd `cmd:"" role:"admin" help:"Accept data loss reported by an alarm: rows missing from both store and log, or a log rollback."`
}

type shardsListCmd struct {
	connect.APIFlags
	JSON bool `name:"json" help:"Print JSON."`
}

func (c *shardsListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		st, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, st.Shards)
		}
		return printShards(output.Stdout, st.Shards)
	})
}
