package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/telemetry"
)

type nodesRemoveCmd struct {
	connect.APIFlags
	Nodes  []telemetry.NodeID `arg:"" name:"node" help:"Node ids."`
	DryRun bool               `help:"Only show what would move, and whether the removal would be rejected."`
}

// Help is shown with --help.
func (nodesRemoveCmd) Help() string {
	return `The nodes disconnect their clients, transfer leadership and replicas to other nodes, and are evicted,
which stops their processes. The removal is rejected if it would leave too few nodes or reduce fault
tolerance, while a node is unreachable, and during another change.

After an interruption, repeat the command, or cancel the removal with sluice drain NODE --cancel.`
}

// Run implements kong.
func (c *nodesRemoveCmd) Run(ctx context.Context) error {
	if c.DryRun {
		return (&RebalanceCmd{APIFlags: c.APIFlags, DryRun: true, Remove: c.Nodes, Batch: 1}).Run(ctx)
	}
	nodes := slices.Compact(slices.Sorted(slices.Values(c.Nodes)))
	return c.With(func(cl *client.Client) error {
		if err := cl.Leave(ctx, nodes...); err != nil {
			return err
		}
		w := newMoveWatch(cl, false)
		defer w.Stop()
		if err := w.moves(ctx, stillDraining(nodes...)); err != nil {
			return err
		}
		if i := slices.Index(nodes, w.plan.Node); i >= 0 { // it has to answer until the end
			nodes = append(slices.Delete(nodes, i, i+1), w.plan.Node)
		}
		for _, id := range nodes {
			if err := evictEmpty(ctx, w, id); err != nil {
				return fmt.Errorf("%s is drained, but not evicted: %w", id, err)
			}
		}
		w.Printf("%s left the cluster; %s\nan evicted node exits, and its data directory cannot be reused: disable the service and delete the directory\n", join(nodes, ", "), w.summary())
		return nil
	})
}

// stillDraining fails when one of some nodes serves again.
func stillDraining(nodes ...telemetry.NodeID) func(*v1.Rebalance) error {
	return func(plan *v1.Rebalance) error {
		for _, id := range nodes {
			if n := nodeIn(plan, id); n != nil && n.State == v1.NodeAlive {
				return fmt.Errorf("%s is no longer draining: it was restarted, or the drain was canceled; repeat the command to continue", id)
			}
		}
		return nil
	}
}

// evictMax is how long the meta group may take to do without the node that was evicted before.
const evictMax = 30 * time.Second

func evictEmpty(ctx context.Context, w *moveWatch, id telemetry.NodeID) error {
	w.Step("evicting " + string(id))
	for began := time.Now(); ; {
		err := w.cl.Evict(ctx, id)
		if err == nil || errors.Is(err, v1.ErrNotFound) { // of an attempt whose answer was lost
			return nil
		}
		if !errors.Is(err, v1.ErrConflict) && !errors.Is(err, v1.ErrUnavailable) || time.Since(began) > evictMax {
			return err
		}
		w.Set(0, 0, err.Error())
		if !retry.Wait(ctx, watchEvery) {
			return err
		}
	}
}

// awaitMoves follows the moves that a command has brought about.
func awaitMoves(ctx context.Context, cl *client.Client, check func(*v1.Rebalance) error) error {
	w := newMoveWatch(cl, false)
	defer w.Stop()
	if err := w.moves(ctx, check); err != nil {
		return err
	}
	w.Printf("all replicas are in place; %s\n", w.summary())
	return nil
}

// awaitDrained waits until a node has given away what it can.
func awaitDrained(ctx context.Context, cl *client.Client, id telemetry.NodeID) error {
	w := newMoveWatch(cl, false)
	defer w.Stop()
	if err := w.moves(ctx, stillDraining(id)); err != nil {
		return err
	}
	w.Step("draining " + string(id))
	began, n := time.Now(), &v1.NodeLoad{}
	err := w.until(ctx, func() (bool, error) {
		if n = nodeIn(&w.plan, id); n == nil || n.State != v1.NodeDraining {
			return false, fmt.Errorf("%s is unreachable or no longer draining: see sluice status", id)
		}
		idle := n.Now.Leaders == 0 && (n.Clients == nil || *n.Clients == 0)
		if !idle && time.Since(began) > stuckMax {
			return false, fmt.Errorf("%s still leads %d shards or has clients: no other node can take them, see sluice status", id, n.Now.Leaders)
		}
		return idle, nil
	})
	if err != nil {
		return err
	}
	w.Printf("%s is drained and still holds %d replicas; %s\n", id, n.Now.Replicas, w.summary())
	return cl.MayStop(ctx, id)
}

type nodesOKToStopCmd struct {
	connect.APIFlags
	Node telemetry.NodeID `arg:"" help:"Node id."`
}

// Run implements kong.
func (c *nodesOKToStopCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		if err := cl.MayStop(ctx, c.Node); err != nil {
			return err
		}
		fmt.Fprintf(output.Stdout, "%s is safe to stop: no quorum depends on it\n", c.Node)
		return nil
	})
}

type clusterChangesCmd struct {
	connect.APIFlags
	End  string `placeholder:"KIND" help:"End a pause, or clear an upgrade, backup or restore whose command has crashed. Requires the admin role."`
	JSON bool   `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *clusterChangesCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		if c.End != "" {
			if err := cl.EndChange(ctx, c.End, ""); err != nil {
				return err
			}
		}
		changes, err := cl.Changes(ctx)
		switch {
		case err != nil:
			return err
		case c.JSON:
			return output.JSON(output.Stdout, v1.ChangeList{Changes: changes})
		case len(changes) == 0:
			fmt.Fprintln(output.Stdout, "no change in progress")
			return nil
		}
		t := output.NewTable(output.Stdout, "KIND", "WHAT")
		for _, change := range changes {
			t.Row(change.Kind, output.Printable(change.What))
		}
		return t.Flush()
	})
}
