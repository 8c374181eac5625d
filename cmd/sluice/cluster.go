package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/telemetry"
)

type clusterCmd struct {
	Init     clusterInitCmd     `cmd:"" role:"admin" help:"Create the cluster from the nodes that know each other, once in its life."`
	Invite   clusterInviteCmd   `cmd:"" role:"admin" help:"Make a token with which one machine can become a node, once."`
	Replicas clusterReplicasCmd `cmd:"" role:"admin" help:"Show or change how many copies of each shard are wanted."`
	Changes  clusterChangesCmd  `cmd:"" role:"viewer" help:"Show the changes that are under way, and that others have to wait for."`
	Upgrade  clusterUpgradeCmd  `cmd:"" help:"Finish an upgrade for good; before that, bring the nodes to another release one by one, or back."`
	Recover  clusterRecoverCmd  `cmd:"" help:"Go on with a stopped node that is left, after the disks of most nodes are lost for good."`
}

type clusterInitCmd struct {
	apiFlag
	Shards   uint32             `default:"64" help:"Number of shards: about 16 to 24 per node. 'sluice shards resize' changes it later."`
	Replicas int                `default:"0" help:"Copies wanted of each shard; 0: 3. While there are fewer nodes, there are fewer copies."`
	Nodes    []telemetry.NodeID `placeholder:"ID" help:"The first members; default: all that are alive."`
	WaitFor  int                `placeholder:"N" help:"Wait until N nodes know each other, and succeed if the cluster exists: for scripts that run at every start."`
	Zones    int                `placeholder:"N" help:"With --wait-for: wait until the nodes are in N zones, too."`
	Timeout  time.Duration      `default:"10m" help:"With --wait-for: how long to wait."`
}

func (c *clusterInitCmd) Run(ctx context.Context) error {
	if c.Shards == 0 {
		return errors.New("shards is 0: use at least 1")
	}
	if c.WaitFor < 0 || c.Zones > c.WaitFor {
		return fmt.Errorf("%d nodes cannot be in %d zones: give --wait-for at least as many", c.WaitFor, c.Zones)
	}
	if c.WaitFor > 0 {
		return c.whenThere(ctx)
	}
	return c.with(func(cl *client.Client) error {
		st, err := cl.Init(ctx, api.InitRequest{Shards: c.Shards, Replicas: c.Replicas, Nodes: c.Nodes})
		if err != nil {
			return err
		}
		printCreated(stdout, &st)
		return nil
	})
}

// printCreated says what the new cluster consists of, and what it still lacks.
func printCreated(w io.Writer, st *api.Status) {
	fmt.Fprintf(w, "cluster %s created: %d shards on %d nodes\n", st.ClusterID, len(st.Shards), len(st.Nodes))
	var names []string
	zones := map[telemetry.Zone]bool{}
	for _, n := range st.Nodes {
		names = append(names, fmt.Sprintf("%s/%s", n.ID, n.Zone))
		zones[n.Zone] = true
	}
	copies := min(st.Replicas, len(st.Nodes))
	fmt.Fprintf(w, "  nodes   %s; zones: %d\n", strings.Join(names, " "), len(zones))
	fmt.Fprintf(w, "  copies  %d of each shard, %d wanted\n", copies, st.Replicas)
	if missing := st.Replicas - len(st.Nodes); missing > 0 {
		fmt.Fprintf(w, "  missing nodes: %d, best in other zones. Start them with the same secret and seeds. They join by themselves, and each is given its copies within minutes. Until then %s\n",
			missing, risk(copies))
	} else if len(zones) < min(st.Replicas, zonesSafe) {
		fmt.Fprintf(w, "  missing nodes in other zones: the loss of one zone would stop shards. When they join, the copies spread by themselves\n")
	}
}

// zonesSafe is how many zones it takes to survive the loss of one.
const zonesSafe = 3

// risk is what the loss of one node means.
func risk(copies int) string {
	if copies == 1 {
		return "the loss of one disk loses acknowledged data"
	}
	return "shards stop while one of their nodes is away"
}

type clusterReplicasCmd struct {
	apiFlag
	Replicas int  `arg:"" optional:"" help:"The number wanted from now on, 1 to 7."`
	Wait     bool `help:"Show how far the copies are, until all shards have them."`
	Force    bool `help:"Although it is less safe, or another change is under way."`
}

func (c *clusterReplicasCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		if c.Replicas != 0 {
			set := cl.SetReplicas
			if c.Force {
				set = cl.ForceReplicas
			}
			if err := set(ctx, c.Replicas); err != nil {
				return err
			}
		}
		if c.Wait {
			if err := awaitMoves(ctx, cl, nil); err != nil {
				return err
			}
		}
		st, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		if c.Replicas != 0 {
			st.Replicas = c.Replicas // the node that answers may hear of it a little later
		}
		complete := 0
		for i := range st.Shards {
			if len(st.Shards[i].Replicas) == st.Replicas {
				complete++
			}
		}
		fmt.Fprintf(stdout, "copies wanted of each shard: %d; %d of %d shards have them\n", st.Replicas, complete, len(st.Shards))
		if missing := st.Replicas - len(st.Nodes); missing > 0 {
			fmt.Fprintf(stdout, "nodes missing: %d; the others are changed by themselves, see sluice status\n", missing)
		} else if complete < len(st.Shards) {
			fmt.Fprintln(stdout, "the others follow by themselves, see sluice status; sluice rebalance shows how far they are")
		}
		return nil
	})
}

type drainCmd struct {
	apiFlag
	Node   telemetry.NodeID `arg:"" help:"Id of the node."`
	Cancel bool             `xor:"wait" help:"Use the node again: it begins to serve within seconds, and is given leaderships and replicas like any other."`
	Wait   bool             `xor:"wait" help:"Show how far it is, until the node has given away what it can. Refused if it could not stop then."`
}

func (c *drainCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		if c.Cancel {
			if err := cl.EndDrain(ctx, c.Node); err != nil {
				return err
			}
			fmt.Fprintf(stdout, "%s is not to drain: within seconds it takes clients again; leaderships, and replicas that it has given away, come back to it as the cluster is balanced; see sluice status\n", c.Node)
			return nil
		}
		if c.Wait {
			if err := cl.MayStop(ctx, c.Node); err != nil {
				return err
			}
		}
		if err := cl.Drain(ctx, c.Node); err != nil {
			return err
		}
		if c.Wait {
			return awaitDrained(ctx, cl, c.Node)
		}
		fmt.Fprintf(stdout, "%s is draining: it answers what is in flight, lets its clients go and hands its leaders over; its replicas move after ten seconds where other nodes can take them; see sluice status\n", c.Node)
		asking, cancel := context.WithTimeout(ctx, connectMax)
		defer cancel()
		if problem := (*client.Error)(nil); errors.As(cl.MayStop(asking, c.Node), &problem) && errors.Is(problem, api.ErrConflict) {
			fmt.Fprintf(stdout, "WARNING: it goes on voting, but do not stop it now: %s\n", problem.Detail)
		}
		return nil
	})
}

type nodesCmd struct {
	List     nodesListCmd     `cmd:"" role:"viewer" default:"withargs" help:"List the nodes."`
	Remove   nodesRemoveCmd   `cmd:"" role:"admin" help:"Let running nodes leave for ever: drain them, wait until they are empty, evict them."`
	OKToStop nodesOKToStopCmd `cmd:"" name:"ok-to-stop" role:"viewer" help:"Fail if a shard or the cluster would lose its quorum with a node."`
	Evict    nodesEvictCmd    `cmd:"" role:"admin" help:"Remove a node that is gone, or drained and empty, for ever. Its id is free for an empty data directory."`
}

type nodesEvictCmd struct {
	apiFlag
	Node  telemetry.NodeID `arg:"" help:"Id of the node."`
	Wait  bool             `help:"Show how far its replicas are, until they have been rebuilt elsewhere."`
	Force bool             `help:"Although shards have no quorum without it: what only this node has acknowledged is lost."`
}

func (c *nodesEvictCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		evict := cl.Evict
		if c.Force {
			evict = cl.ForceEvict
		}
		if err := evict(ctx, c.Node); err != nil {
			return err
		}
		fmt.Fprintf(stdout, "%s is evicted: its data directory may not come back, and its replicas move to other nodes where there are any; see sluice status\n", c.Node)
		if c.Wait {
			return awaitMoves(ctx, cl, nil)
		}
		return nil
	})
}
