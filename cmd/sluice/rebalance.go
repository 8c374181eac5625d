package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/telemetry"
)

type rebalanceCmd struct {
	apiFlag
	DryRun   bool               `xor:"pause,clients" help:"Only show what would move, and what each node would carry."`
	Add      []telemetry.Zone   `placeholder:"ZONE" help:"With --dry-run: suppose a new node in each of these zones."`
	Remove   []telemetry.NodeID `placeholder:"ID" help:"With --dry-run: suppose that these nodes leave."`
	Replicas int                `placeholder:"N" help:"With --dry-run: suppose so many copies of each shard."`
	Clients  bool               `xor:"clients,both" help:"Then disconnect clients of the fuller nodes until a load balancer has spread them. Needs the role operator."`
	Batch    int                `default:"500" help:"Clients that are disconnected at once, up to 10,000; the next follow when these are back."`
	Pause    time.Duration      `xor:"pause,both" placeholder:"1h" help:"Begin no move for so long, or until the next rebalance; lost copies are still replaced. Needs the role admin."`
	JSON     bool               `name:"json" help:"Print JSON: the plan, or the state at the end."`
}

// Help is shown with --help.
func (rebalanceCmd) Help() string {
	return `Replicas and leaders move by themselves when nodes come and go. This command ends a pause, shows how far
they are, and returns when they are even. Interrupting it stops nothing.

  sluice rebalance --dry-run --add a,b,c      # before three nodes are started
  sluice rebalance --clients                  # afterwards
  sluice rebalance --dry-run --remove n3      # before sluice nodes remove n3`
}

// Run implements kong.
func (c *rebalanceCmd) Run(ctx context.Context) error {
	q := api.RebalanceQuery{Add: c.Add, Remove: c.Remove, Replicas: c.Replicas}
	switch {
	case !c.DryRun && (len(q.Add)+len(q.Remove) > 0 || q.Replicas != 0):
		return errors.New("--add, --remove and --replicas need --dry-run; to do it, start a node, or use sluice nodes remove or sluice cluster replicas")
	case c.Batch < 1 || c.Batch > api.ShedMax:
		return fmt.Errorf("batch is %d: use 1 to %d", c.Batch, api.ShedMax)
	}
	return c.with(func(cl *client.Client) error {
		if c.Pause != 0 {
			if err := cl.BeginChange(ctx, "pause", api.ChangeRequest{For: c.Pause.String()}); err != nil {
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
			err = printJSON(stdout, plan)
		} else if plan.Refusal == "" || len(plan.Moves) > 0 {
			err = printPlan(stdout, &plan)
		}
		if err == nil && plan.Refusal != "" {
			err = errors.New("this would be refused: " + plan.Refusal)
		}
		return err
	})
}

func (c *rebalanceCmd) carryOut(ctx context.Context, cl *client.Client, before *api.Rebalance) error {
	if before.Paused {
		if err := cl.EndChange(ctx, "pause", ""); err != nil {
			return fmt.Errorf("end the pause: %w", err)
		}
	}
	w := newMoveWatch(cl, c.JSON)
	defer w.stop()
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
	if w.stop(); c.JSON {
		return printJSON(stdout, w.plan)
	}
	if err := printLoads(stdout, before, &w.plan); err != nil {
		return err
	}
	fmt.Fprintf(stdout, "\nreplicas are even; %s\n", w.summary())
	if w.plan.Leaders > 0 {
		fmt.Fprintf(stdout, "%d shards are not led where they should be: a node on a slow or full disk leads none, see sluice status\n", w.plan.Leaders)
	}
	if c.Clients {
		fmt.Fprintf(stdout, "clients are even after %s disconnects\n", count(shed))
	} else if !clientsOf(&w.plan).even() {
		fmt.Fprintln(stdout, "clients are not, and stay where they are: sluice rebalance --clients spreads them")
	}
	return nil
}

func printPlan(w io.Writer, plan *api.Rebalance) error {
	if len(plan.Moves) > 0 {
		t := newTable(w, ">SHARD", "FROM", "TO", ">SIZE", "STATE")
		for _, m := range plan.Moves {
			state := m.State
			if m.Why != "" {
				state += ": " + m.Why
			}
			t.row(strconv.Itoa(int(m.Shard)), string(cmp.Or(m.From, "-")), string(cmp.Or(m.To, "-")), size(m.Bytes), state)
		}
		if err := t.flush(); err != nil {
			return err
		}
		fmt.Fprintln(w)
	}
	if err := printLoads(w, plan, plan); err != nil {
		return err
	}
	fmt.Fprintf(w, "\nto do: %d moves of replicas, about %s; %d changes of leaders\n", len(plan.Moves), size(plan.Bytes), plan.Leaders)
	if !plan.ZoneSafe {
		fmt.Fprintln(w, "afterwards, the loss of one zone would stop some shards")
	}
	if len(plan.Joining) > 0 {
		fmt.Fprintf(w, "not in this plan, because they are still joining: %s\n", join(plan.Joining, ", "))
	}
	if plan.Paused {
		fmt.Fprintln(w, "moves are paused: sluice rebalance lets them go on")
	}
	return nil
}

// printLoads shows what the nodes carried in one plan, and what they are to carry in another.
func printLoads(w io.Writer, from, to *api.Rebalance) error {
	change := func(before, after string) string {
		if before == after {
			return after
		}
		return before + " -> " + after
	}
	clients := func(n *api.NodeLoad) string {
		if n.Clients == nil {
			return "-"
		}
		return count(*n.Clients)
	}
	t := newTable(w, "NODE", "ZONE", "STATE", ">REPLICAS", ">LEADERS", ">SIZE", ">CLIENTS")
	for i := range to.Nodes {
		n := &to.Nodes[i]
		was := cmp.Or(nodeIn(from, n.ID), &api.NodeLoad{})
		t.row(string(n.ID), string(n.Zone), n.State, change(count(was.Now.Replicas), count(n.After.Replicas)),
			change(count(was.Now.Leaders), count(n.After.Leaders)), change(size(was.Now.Bytes), size(n.After.Bytes)), change(clients(was), clients(n)))
	}
	return t.flush()
}

// nodeIn is nil for a node that a plan does not have.
func nodeIn(plan *api.Rebalance, id telemetry.NodeID) *api.NodeLoad {
	for i := range plan.Nodes {
		if plan.Nodes[i].ID == id {
			return &plan.Nodes[i]
		}
	}
	return nil
}
