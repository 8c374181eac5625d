package clustercmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/buildinfo"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/control/upgrade"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

type upgradeNodesCmd struct {
	connect.APIFlags
	Binary        string        `xor:"release" type:"existingfile" placeholder:"FILE" help:"Executable of the target release, runnable on this machine; default: this executable."`
	To            string        `xor:"release" placeholder:"VERSION" help:"Target version as printed by sluice version, instead of --binary."`
	Exec          string        `xor:"how" placeholder:"COMMAND" help:"Shell command that upgrades and restarts one node. Its environment has NODE_ID, NODE_ZONE, NODE_HOST, VERSION and BINARY."`
	Local         string        `xor:"how" type:"existingdir" placeholder:"DIR" help:"Instead of --exec and --api: restart the processes of sluice dev --data DIR."`
	All           bool          `help:"Also restart nodes that already run the target release."`
	AllowDowntime bool          `help:"Proceed even if shards have fewer than three replicas and will be unavailable during a restart."`
	Pause         time.Duration `default:"5s" help:"Delay between nodes; allow enough time for your load balancer to route to a restarted node again."`
	Timeout       time.Duration `default:"10m" help:"Timeout for each command, and for each node to catch up."`
	DryRun        bool          `help:"Only run the upgrade check, and list the nodes that would be restarted, in order."`
	SkipCheck     bool          `help:"Do not run sluice cluster upgrade check first."`

	ConfiguredOpen bool `help:"Confirm that the nodes' files permit access without credentials (http.auth.anonymous, cluster.init_closed: false)."`
}

func (c *upgradeNodesCmd) Run(ctx context.Context) error {
	switch {
	case c.Exec == "" && c.Local == "" && !c.DryRun:
		return errors.New(`specify how to install the release: for example --exec 'ssh "$NODE_HOST" "sudo apt-get install -y sluice=${VERSION#v}-1 && sudo systemctl restart sluice"', or --local DIR for sluice dev`)
	case c.Local != "" && c.To != "":
		return errors.New("--local needs an executable: use --binary instead of --to")
	case c.Timeout <= 0 || c.Pause < 0:
		return errors.New("--timeout must be positive, and --pause must not be negative")
	}
	roll := &upgrade.Roll{Again: c.All, Downtime: c.AllowDowntime, Patience: c.Timeout, Pause: c.Pause, Status: c.statusAgain}
	if err := c.findRelease(ctx, roll); err != nil {
		return err
	}
	roll.Restart = func(ctx context.Context, n v1.Node) error { return c.restart(ctx, &n, roll.Version) }
	st, err := c.status(ctx)
	if err != nil {
		return err
	}
	plan, err := roll.Plan(&st)
	if err != nil {
		return err
	}
	if err := c.check(ctx, roll, &st); err != nil {
		return err
	}
	for _, n := range plan {
		fmt.Fprintf(output.Stdout, "%s (zone %s, %s): %s -> %s\n", n.ID, n.Zone, n.State, n.Version, roll.Version)
	}
	if len(plan) > 0 && c.DryRun {
		return nil
	}
	if len(plan) > 0 {
		if err := c.run(ctx, roll, plan); err != nil {
			return err
		}
		if st, err = c.status(ctx); err != nil {
			return err
		}
	}
	fmt.Fprintf(output.Stdout, "all %d nodes run %s\n", len(st.Nodes), roll.Version)
	if upgrade.Examine(&st) != nil {
		fmt.Fprintln(output.Stdout, upgrade.Describe(&st))
	}
	return nil
}

func (c *upgradeNodesCmd) run(ctx context.Context, roll *upgrade.Roll, plan []v1.Node) error {
	p := progress.Start(false, "restarting nodes")
	defer p.Stop()
	roll.Waiting = func(done, total int, what string) { p.Set(int64(done), int64(total), what) }
	roll.Done = func(n v1.Node, took time.Duration) {
		p.Printf("%s runs %s and caught up in %v\n", n.ID, roll.Version, took.Round(100*time.Millisecond))
	}
	return c.ask(func(cl *client.Client) error {
		if plan[0].State != v1.NodeAlive { // whatever else is under way may be waiting for that node
			return roll.Run(ctx, plan)
		}
		release, err := cl.HoldChange(ctx, v1.Change{Kind: "upgrade", What: "to " + roll.Version})
		if err != nil {
			return err
		}
		defer release()
		return roll.Run(ctx, plan)
	})
}

// findRelease asks the program that the nodes are to run what it is, which also shows that it runs.
func (c *upgradeNodesCmd) findRelease(ctx context.Context, roll *upgrade.Roll) (err error) {
	if c.To != "" {
		roll.Version = c.To
		return nil
	}
	if c.Binary == "" {
		roll.Version, roll.Level = buildinfo.Version, feature.Latest
		c.Binary, err = os.Executable()
		return err
	}
	if c.Binary, err = filepath.Abs(c.Binary); err != nil {
		return err
	}
	var about struct {
		Version string `json:"version"`
		Level   uint32 `json:"feature_level"`
	}
	out, err := exec.CommandContext(ctx, c.Binary, "version", "--json").Output()
	if err == nil && (json.Unmarshal(out, &about) != nil || about.Version == "" || about.Level == 0) {
		err = fmt.Errorf("unexpected output %.40q", out)
	}
	if err != nil {
		return fmt.Errorf("cannot get the sluice version of %s (%w): specify an executable that runs on this machine, or a version with --to", c.Binary, err)
	}
	roll.Version = about.Version
	roll.Level = about.Level
	return nil
}

// ask uses a new client each time: nodes come and go, and make their own tokens anew when they start.
func (c *upgradeNodesCmd) ask(f func(*client.Client) error) error {
	flag := c.APIFlags
	if c.Local == "" {
		return flag.With(f)
	}
	nodes, err := devcluster.Load(c.Local)
	if err != nil {
		return err
	}
	err = fmt.Errorf("the local cluster is unreachable: start it with sluice dev --data %s", c.Local)
	for i := range nodes {
		conn, refused := net.DialTimeout("tcp", nodes[i].HTTP, connect.ConnectMax)
		if refused != nil {
			continue
		}
		conn.Close()
		cl, err := nodes[i].Client()
		if err != nil {
			return err
		}
		defer cl.Close()
		return f(cl)
	}
	return err
}

func (c *upgradeNodesCmd) status(ctx context.Context) (st v1.Status, err error) {
	err = c.ask(func(cl *client.Client) error {
		st, err = cl.Status(ctx)
		return err
	})
	return st, err
}

// statusAgain is status for a token that was good at first.
func (c *upgradeNodesCmd) statusAgain(ctx context.Context) (v1.Status, error) {
	st, err := c.status(ctx)
	if problem, ok := errors.AsType[*client.Error](err); ok && problem.Status == http.StatusUnauthorized {
		err = fmt.Errorf("%w (%s): a node regenerates admin.token when it starts, so use a token from `sluice token create`", upgrade.ErrDenied, problem.Detail)
	}
	return st, err
}

// restart passes what the cluster says of a node in variables, so that no shell reads it as a command.
func (c *upgradeNodesCmd) restart(ctx context.Context, n *v1.Node, version string) error {
	if c.Local != "" {
		return devcluster.Replace(ctx, c.Local, string(n.ID), c.Binary)
	}
	host, _, err := net.SplitHostPort(n.HTTP)
	if err != nil {
		host = n.HTTP
	}
	cmd := exec.CommandContext(ctx, "sh", "-c", c.Exec)
	cmd.Env = append(os.Environ(), "NODE_ID="+string(n.ID), "NODE_ZONE="+string(n.Zone), "NODE_HOST="+host, "VERSION="+version, "BINARY="+c.Binary)
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	if err := cmd.Run(); errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("the --exec command did not finish within --timeout %v", c.Timeout)
	} else if err != nil {
		return fmt.Errorf("--exec command: %w", err)
	}
	return nil
}
