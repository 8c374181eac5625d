package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/telemetry"
)

type nodesRemoveCmd struct {
	apiFlag
	Nodes  []telemetry.NodeID `arg:"" name:"node" help:"Ids of the nodes."`
	DryRun bool               `help:"Only show what would move, and whether it would be refused."`
}

// Help is shown with --help.
func (nodesRemoveCmd) Help() string {
	return `The nodes let their clients go, give their leaderships and replicas to the others, and are evicted,
which ends their processes. It is refused if the others would be too few or less safe, while a node
does not answer, and during another change.

After an interruption, repeat the command, or take it back with sluice drain NODE --cancel.`
}

// Run implements kong.
func (c *nodesRemoveCmd) Run(ctx context.Context) error {
	if c.DryRun {
		return (&rebalanceCmd{apiFlag: c.apiFlag, DryRun: true, Remove: c.Nodes, Batch: 1}).Run(ctx)
	}
	nodes := slices.Compact(slices.Sorted(slices.Values(c.Nodes)))
	return c.with(func(cl *client.Client) error {
		if err := cl.Leave(ctx, nodes...); err != nil {
			return err
		}
		w := newMoveWatch(cl, false)
		defer w.stop()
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
		w.printf("%s left the cluster; %s\nan evicted process ends, and its data directory may not come back: disable the service, and delete the directory\n", join(nodes, ", "), w.summary())
		return nil
	})
}

// stillDraining fails when one of some nodes serves again.
func stillDraining(nodes ...telemetry.NodeID) func(*api.Rebalance) error {
	return func(plan *api.Rebalance) error {
		for _, id := range nodes {
			if n := nodeIn(plan, id); n != nil && n.State == api.NodeAlive {
				return fmt.Errorf("%s is not drained any more: it was started again, or somebody has cancelled that; repeat the command to go on", id)
			}
		}
		return nil
	}
}

// evictMax is how long the meta group may take to do without the node that was evicted before.
const evictMax = 30 * time.Second

func evictEmpty(ctx context.Context, w *moveWatch, id telemetry.NodeID) error {
	w.step("evicting " + string(id))
	for began := time.Now(); ; {
		err := w.cl.Evict(ctx, id)
		if err == nil || errors.Is(err, api.ErrNotFound) { // of an attempt whose answer was lost
			return nil
		}
		if !errors.Is(err, api.ErrConflict) && !errors.Is(err, api.ErrUnavailable) || time.Since(began) > evictMax {
			return err
		}
		w.set(0, 0, err.Error())
		select {
		case <-ctx.Done():
			return err
		case <-time.After(watchEvery):
		}
	}
}

// awaitMoves follows the moves that a command has brought about.
func awaitMoves(ctx context.Context, cl *client.Client, check func(*api.Rebalance) error) error {
	w := newMoveWatch(cl, false)
	defer w.stop()
	if err := w.moves(ctx, check); err != nil {
		return err
	}
	w.printf("replicas are where they should be; %s\n", w.summary())
	return nil
}

// awaitDrained waits until a node has given away what it can.
func awaitDrained(ctx context.Context, cl *client.Client, id telemetry.NodeID) error {
	w := newMoveWatch(cl, false)
	defer w.stop()
	if err := w.moves(ctx, stillDraining(id)); err != nil {
		return err
	}
	w.step("draining " + string(id))
	began, n := time.Now(), &api.NodeLoad{}
	err := w.until(ctx, func() (bool, error) {
		if n = nodeIn(&w.plan, id); n == nil || n.State != api.NodeDraining {
			return false, fmt.Errorf("%s does not answer, or is not drained any more: see sluice status", id)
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
	w.printf("%s is drained, and keeps %d replicas; %s\n", id, n.Now.Replicas, w.summary())
	return cl.MayStop(ctx, id)
}

type nodesOKToStopCmd struct {
	apiFlag
	Node telemetry.NodeID `arg:"" help:"Id of the node."`
}

// Run implements kong.
func (c *nodesOKToStopCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		if err := cl.MayStop(ctx, c.Node); err != nil {
			return err
		}
		fmt.Fprintf(stdout, "%s may stop now: no quorum depends on it\n", c.Node)
		return nil
	})
}

type clusterChangesCmd struct {
	apiFlag
	End  string `placeholder:"KIND" help:"End a pause, or the upgrade, backup or restore of a command that has died. Needs the role admin."`
	JSON bool   `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *clusterChangesCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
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
			return printJSON(stdout, api.ChangeList{Changes: changes})
		case len(changes) == 0:
			fmt.Fprintln(stdout, "no change is under way")
			return nil
		}
		t := newTable(stdout, "KIND", "WHAT")
		for _, change := range changes {
			t.row(change.Kind, printable(change.What))
		}
		return t.flush()
	})
}
