package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/telemetry"
)

// RebalanceCmd is the command "sluice rebalance".
type RebalanceCmd struct {
	connect.APIFlags
	DryRun   bool               `xor:"pause,clients" help:"Only show the planned moves and the resulting load per node."`
	Add      []telemetry.Zone   `placeholder:"ZONE" help:"With --dry-run: assume a new node in each of these zones."`
	Remove   []telemetry.NodeID `placeholder:"ID" help:"With --dry-run: assume that these nodes are removed."`
	Replicas int                `placeholder:"N" help:"With --dry-run: assume this replication factor."`
	Clients  bool               `xor:"clients,both" help:"Also disconnect clients from busier nodes until the load balancer has spread them evenly. Requires the operator role."`
	Batch    int                `default:"500" help:"Clients to disconnect per batch, up to 10,000; the next batch starts once they have reconnected."`
	Pause    time.Duration      `xor:"pause,both" placeholder:"1h" help:"Start no new moves for this long, or until the next rebalance; lost replicas are still replaced. Requires the admin role."`
	JSON     bool               `name:"json" help:"Print the plan or the final state as JSON."`
}

// Help is shown with --help.
func (RebalanceCmd) Help() string {
	return `Replicas and leaders are rebalanced automatically when nodes join or leave. This command ends any pause,
shows progress, and returns when the cluster is balanced. Interrupting it does not stop rebalancing.

  sluice rebalance --dry-run --add a,b,c      # before starting three nodes
  sluice rebalance --clients                  # afterwards
  sluice rebalance --dry-run --remove n3      # before sluice nodes remove n3`
}

// Run implements kong.
func (c *RebalanceCmd) Run(ctx context.Context) error {
	q := v1.RebalanceQuery{Add: c.Add, Remove: c.Remove, Replicas: c.Replicas}
	switch {
	case !c.DryRun && (len(q.Add)+len(q.Remove) > 0 || q.Replicas != 0):
		return errors.New("--add, --remove and --replicas need --dry-run; to apply the change, start a node, or use sluice nodes remove or sluice cluster replicas")
	case c.Batch < 1 || c.Batch > v1.ShedMax:
		return fmt.Errorf("invalid --batch %d: use 1 to %d", c.Batch, v1.ShedMax)
	}
	return c.With(func(cl *client.Client) error {
		if c.Pause != 0 {
			if err := cl.BeginChange(ctx, "pause", v1.ChangeRequest{For: c.Pause.String()}); err != nil {
				return err
			}
		}
		plan, err := cl.Rebalance(ctx, q)
		if err != nil {
			return err
		}
		if !c.DryRun && c.Pause == 0 {
			return c.carryOut(ctx, cl, &plan)
		}
		if c.JSON {
			err = output.JSON(output.Stdout, plan)
		} else if plan.Refusal == "" || len(plan.Moves) > 0 {
			err = printPlan(output.Stdout, &plan)
		}
		if err == nil && plan.Refusal != "" {
			err = errors.New("this change would be rejected: " + plan.Refusal)
		}
		return err
	})
}

func (c *RebalanceCmd) carryOut(ctx context.Context, cl *client.Client, before *v1.Rebalance) error {
	if before.Paused {
		if err := cl.EndChange(ctx, "pause", ""); err != nil {
			return fmt.Errorf("end the pause: %w", err)
		}
	}
	w := newMoveWatch(cl, c.JSON)
	defer w.Stop()
	err := w.moves(ctx, nil)
	if err == nil {
		err = w.leaders(ctx)
	}
	if err != nil {
		return err
	}
	shed := 0
	if c.Clients {
		if shed, err = w.spreadClients(ctx, c.Batch); err != nil {
			return err
		}
	}
	if w.Stop(); c.JSON {
		return output.JSON(output.Stdout, w.plan)
	}
	if err := printLoads(output.Stdout, before, &w.plan); err != nil {
		return err
	}
	fmt.Fprintf(output.Stdout, "\nreplicas are balanced; %s\n", w.summary())
	if w.plan.Leaders > 0 {
		fmt.Fprintf(output.Stdout, "%d shards are not led by their preferred node: nodes with a slow or full disk do not lead shards, see sluice status\n", w.plan.Leaders)
	}
	if c.Clients {
		fmt.Fprintf(output.Stdout, "clients are balanced after %s disconnects\n", output.Count(shed))
	} else if !clientsOf(&w.plan).even() {
		fmt.Fprintln(output.Stdout, "clients are not balanced: use sluice rebalance --clients to redistribute them")
	}
	return nil
}

func printPlan(w io.Writer, plan *v1.Rebalance) error {
	if len(plan.Moves) > 0 {
		t := output.NewTable(w, ">SHARD", "FROM", "TO", ">SIZE", "STATE")
		for _, m := range plan.Moves {
			state := m.State
			if m.Why != "" {
				state += ": " + m.Why
			}
			t.Row(strconv.Itoa(int(m.Shard)), string(cmp.Or(m.From, "-")), string(cmp.Or(m.To, "-")), output.Size(m.Bytes), state)
		}
		if err := t.Flush(); err != nil {
			return err
		}
		fmt.Fprintln(w)
	}
	if err := printLoads(w, plan, plan); err != nil {
		return err
	}
	fmt.Fprintf(w, "\nplan: %d replica moves, about %s; %d leader transfers\n", len(plan.Moves), output.Size(plan.Bytes), plan.Leaders)
	if !plan.ZoneSafe {
		fmt.Fprintln(w, "afterwards, the loss of one zone would stop some shards")
	}
	if len(plan.Joining) > 0 {
		fmt.Fprintf(w, "not in this plan, because they are still joining: %s\n", join(plan.Joining, ", "))
	}
	if plan.Paused {
		fmt.Fprintln(w, "moves are paused: run sluice rebalance to resume")
	}
	return nil
}

// printLoads shows what the nodes carried in one plan, and what they are to carry in another.
func printLoads(w io.Writer, from, to *v1.Rebalance) error {
	change := func(before, after string) string {
		if before == after {
			return after
		}
		return before + " -> " + after
	}
	clients := func(n *v1.NodeLoad) string {
		if n.Clients == nil {
			return "-"
		}
		return output.Count(*n.Clients)
	}
	t := output.NewTable(w, "NODE", "ZONE", "STATE", ">REPLICAS", ">LEADERS", ">SIZE", ">CLIENTS")
	for i := range to.Nodes {
		n := &to.Nodes[i]
		was := cmp.Or(nodeIn(from, n.ID), &v1.NodeLoad{})
		t.Row(string(n.ID), string(n.Zone), n.State, change(output.Count(was.Now.Replicas), output.Count(n.After.Replicas)),
			change(output.Count(was.Now.Leaders), output.Count(n.After.Leaders)), change(output.Size(was.Now.Bytes), output.Size(n.After.Bytes)), change(clients(was), clients(n)))
	}
	return t.Flush()
}

// nodeIn is nil for a node that a plan does not have.
func nodeIn(plan *v1.Rebalance, id telemetry.NodeID) *v1.NodeLoad {
	for i := range plan.Nodes {
		if plan.Nodes[i].ID == id {
			return &plan.Nodes[i]
		}
	}
	return nil
}
