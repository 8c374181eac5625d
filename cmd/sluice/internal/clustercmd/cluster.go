package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/telemetry"
)

// ClusterCmd is the command "sluice cluster".
type ClusterCmd struct {
	Init     clusterInitCmd     `cmd:"" role:"admin" help:"Initialise a new cluster from the nodes that have discovered each other."`
	Install  clusterInstallCmd  `cmd:"" help:"Configure and start the machines of sluice cert init over SSH, and create the cluster."`
	Invite   clusterInviteCmd   `cmd:"" role:"admin" help:"Create a single-use join token for a new node."`
	Security securityCmd        `cmd:"" help:"Require credentials on all nodes, or allow anonymous requests."`
	Config   clusterConfigCmd   `cmd:"" role:"viewer" help:"Show the cluster-wide configuration in force, and the nodes whose files differ."`
	Replicas clusterReplicasCmd `cmd:"" role:"admin" help:"Show or change the replication factor."`
	Changes  clusterChangesCmd  `cmd:"" role:"viewer" help:"Show cluster changes in progress, which block other changes."`
	Upgrade  clusterUpgradeCmd  `cmd:"" help:"Run a rolling upgrade or rollback, or finalise an upgrade."`
	Recover  clusterRecoverCmd  `cmd:"" help:"Recover from a stopped surviving node after a majority of disks is permanently lost."`
	Resume   clusterResumeCmd   `cmd:"" role:"admin" help:"List and resume the jobs, actions and messages that a restore, recovery or rollback withholds from devices."`
}

type clusterInitCmd struct {
	connect.APIFlags
	Shards   uint32             `default:"64" help:"Number of shards: about 16 to 24 per node. 'sluice shards resize' changes it later."`
	Replicas int                `default:"0" help:"Replication factor; 0 means 3. Shards have fewer replicas until enough nodes join."`
	Nodes    []telemetry.NodeID `placeholder:"ID" help:"Initial members; default: all live nodes."`
	WaitFor  int                `placeholder:"N" help:"Wait until N nodes have discovered each other, and succeed if the cluster already exists; for startup scripts."`
	Zones    int                `placeholder:"N" help:"With --wait-for: also wait until the nodes span N zones."`
	Timeout  time.Duration      `default:"10m" help:"With --wait-for: how long to wait."`
}

func (c *clusterInitCmd) Run(ctx context.Context) error {
	if c.Shards == 0 {
		return errors.New("--shards must be at least 1")
	}
	if c.WaitFor < 0 || c.Zones > c.WaitFor {
		return fmt.Errorf("%d nodes cannot span %d zones: --wait-for must be at least --zones", c.WaitFor, c.Zones)
	}
	if c.WaitFor > 0 {
		return c.whenThere(ctx)
	}
	return c.With(func(cl *client.Client) error {
		st, err := cl.Init(ctx, v1.InitRequest{Shards: c.Shards, Replicas: c.Replicas, Nodes: c.Nodes})
		if err != nil {
			return err
		}
		printCreated(output.Stdout, &st)
		printFirstSteps(ctx, cl)
		return nil
	})
}

// printCreated says what the new cluster consists of, and what it still lacks.
func printCreated(w io.Writer, st *v1.Status) {
	fmt.Fprintf(w, "cluster %s created: %d shards on %d nodes\n", st.ClusterID, len(st.Shards), len(st.Nodes))
	var names []string
	zones := map[telemetry.Zone]bool{}
	for _, n := range st.Nodes {
		names = append(names, fmt.Sprintf("%s/%s", n.ID, n.Zone))
		zones[n.Zone] = true
	}
	copies := min(st.Replicas, len(st.Nodes))
	fmt.Fprintf(w, "  nodes     %s; zones: %d\n", strings.Join(names, " "), len(zones))
	fmt.Fprintf(w, "  replicas  %d per shard, replication factor %d\n", copies, st.Replicas)
	if missing := st.Replicas - len(st.Nodes); missing > 0 {
		fmt.Fprintf(w, "  missing nodes: %d, ideally in other zones. Start them with the same secret and seeds. They join automatically and receive their replicas within minutes. Until then %s\n",
			missing, risk(copies))
	} else if len(zones) < min(st.Replicas, zonesSafe) {
		fmt.Fprintf(w, "  missing nodes in other zones: the loss of one zone would stop shards. When they join, replicas are rebalanced automatically\n")
	}
}

// zonesSafe is how many zones it takes to survive the loss of one.
const zonesSafe = 3

// risk is what the loss of one node means.
func risk(copies int) string {
	if copies == 1 {
		return "a single disk failure loses acknowledged data"
	}
	return "shards are unavailable while one of their nodes is down"
}

type clusterReplicasCmd struct {
	connect.APIFlags
	Replicas int  `arg:"" optional:"" help:"New replication factor, 1 to 7."`
	Wait     bool `help:"Show progress until all shards have that many replicas."`
	Force    bool `help:"Proceed even if this reduces fault tolerance or another change is in progress."`
}

func (c *clusterReplicasCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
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
		fmt.Fprintf(output.Stdout, "replication factor: %d; reached by %d of %d shards\n", st.Replicas, complete, len(st.Shards))
		if missing := st.Replicas - len(st.Nodes); missing > 0 {
			fmt.Fprintf(output.Stdout, "nodes missing: %d; the remaining shards are updated automatically, see sluice status\n", missing)
		} else if complete < len(st.Shards) {
			fmt.Fprintln(output.Stdout, "the remaining shards are updated automatically, see sluice status; sluice rebalance shows progress")
		}
		return nil
	})
}

// DrainCmd is the command "sluice drain".
type DrainCmd struct {
	connect.APIFlags
	Node   telemetry.NodeID `arg:"" help:"Node id."`
	Cancel bool             `xor:"wait" help:"Cancel the drain. The node serves clients within seconds and receives leaders and replicas again."`
	Wait   bool             `xor:"wait" help:"Show progress until the node is drained. Fails if the node could not be stopped safely afterwards."`
}

// Run executes the command.
func (c *DrainCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		if c.Cancel {
			if err := cl.EndDrain(ctx, c.Node); err != nil {
				return err
			}
			fmt.Fprintf(output.Stdout, "%s is no longer draining: it accepts clients again within seconds; leaders and replicas return as the cluster rebalances; see sluice status\n", c.Node)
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
		fmt.Fprintf(output.Stdout, "%s is draining: it completes in-flight requests, disconnects its clients and transfers leadership; after ten seconds its replicas move to other nodes where possible; see sluice status\n", c.Node)
		asking, cancel := context.WithTimeout(ctx, connect.ConnectMax)
		defer cancel()
		if problem := (*client.Error)(nil); errors.As(cl.MayStop(asking, c.Node), &problem) && errors.Is(problem, v1.ErrConflict) {
			fmt.Fprintf(output.Stdout, "WARNING: the node is still a voter; do not stop it now: %s\n", problem.Detail)
		}
		return nil
	})
}

// NodesCmd is the command "sluice nodes".
type NodesCmd struct {
	List     nodesListCmd     `cmd:"" role:"viewer" default:"withargs" help:"List the nodes."`
	Usage    nodesUsageCmd    `cmd:"" role:"viewer" help:"Show what fills memory and disk, by kind and largest owner."`
	Remove   nodesRemoveCmd   `cmd:"" role:"admin" help:"Decommission running nodes: drain them, wait until they are empty, then evict them."`
	OKToStop nodesOKToStopCmd `cmd:"" name:"ok-to-stop" role:"viewer" help:"Fail if stopping a node would cost a shard or the cluster its quorum."`
	Evict    nodesEvictCmd    `cmd:"" role:"admin" help:"Permanently remove a dead or fully drained node. Its id can be reused with an empty data directory."`
}

type nodesEvictCmd struct {
	connect.APIFlags
	Node  telemetry.NodeID `arg:"" help:"Node id."`
	Wait  bool             `help:"Show progress until the node's replicas have been rebuilt elsewhere."`
	Force bool             `help:"Evict even if shards have no quorum without the node. Acknowledged data held only by this node is lost."`
}

func (c *nodesEvictCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		evict := cl.Evict
		if c.Force {
			evict = cl.ForceEvict
		}
		if err := evict(ctx, c.Node); err != nil {
			return err
		}
		fmt.Fprintf(output.Stdout, "%s is evicted: its data directory cannot be reused, and its replicas move to other nodes where possible; see sluice status\n", c.Node)
		if c.Wait {
			return awaitMoves(ctx, cl, nil)
		}
		return nil
	})
}
