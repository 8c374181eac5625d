package main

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
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/bench/devcluster"
	"github.com/sluice-iot/sluice/cluster/upgrade"
	"github.com/sluice-iot/sluice/internal/feature"
)

type upgradeNodesCmd struct {
	apiFlag
	Binary        string        `xor:"release" type:"existingfile" placeholder:"FILE" help:"The release to go to, as a program that runs on this machine; default: this one."`
	To            string        `xor:"release" placeholder:"VERSION" help:"The same by its version, as sluice version prints it."`
	Exec          string        `xor:"how" placeholder:"COMMAND" help:"Shell command that installs it on one node and restarts that. It has NODE_ID, NODE_ZONE, NODE_HOST, VERSION and BINARY."`
	Local         string        `xor:"how" type:"existingdir" placeholder:"DIR" help:"In place of --exec and --api: restart the processes of sluice dev --data DIR."`
	All           bool          `help:"Also restart the nodes that run the release already."`
	AllowDowntime bool          `help:"Go on although shards have fewer than three copies, and stop while one of their nodes restarts."`
	Pause         time.Duration `default:"5s" help:"Time between two nodes; at least what your load balancer takes to use a node again."`
	Timeout       time.Duration `default:"10m" help:"Give up when a command, or a node that catches up, takes longer."`
	DryRun        bool          `help:"Only say which nodes would be restarted, in their order."`
}

func (c *upgradeNodesCmd) Run(ctx context.Context) error {
	switch {
	case c.Exec == "" && c.Local == "" && !c.DryRun:
		return errors.New(`say how a node gets the release: --exec 'ssh "$NODE_HOST" "sudo apt-get install -y sluice=${VERSION#v}-1 && sudo systemctl restart sluice"' for example, or --local DIR for sluice dev`)
	case c.Local != "" && c.To != "":
		return errors.New("--local starts a program: name it with --binary in place of --to")
	case c.Timeout <= 0 || c.Pause < 0:
		return errors.New("--timeout must be more than 0, and --pause at least 0")
	}
	roll := &upgrade.Roll{Again: c.All, Downtime: c.AllowDowntime, Patience: c.Timeout, Pause: c.Pause, Status: c.statusAgain}
	if err := c.findRelease(ctx, roll); err != nil {
		return err
	}
	roll.Restart = func(ctx context.Context, n api.Node) error { return c.restart(ctx, &n, roll.Version) }
	st, err := c.status(ctx)
	if err != nil {
		return err
	}
	plan, err := roll.Plan(&st)
	if err != nil {
		return err
	}
	for _, n := range plan {
		fmt.Fprintf(stdout, "%s (zone %s, %s): %s -> %s\n", n.ID, n.Zone, n.State, n.Version, roll.Version)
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
	fmt.Fprintf(stdout, "all %d nodes run %s\n", len(st.Nodes), roll.Version)
	if upgrade.Examine(&st) != nil {
		fmt.Fprintln(stdout, upgrade.Describe(&st))
	}
	return nil
}

func (c *upgradeNodesCmd) run(ctx context.Context, roll *upgrade.Roll, plan []api.Node) error {
	p := startProgress(false, "restarting nodes")
	defer p.stop()
	roll.Waiting = func(done, total int, what string) { p.set(int64(done), int64(total), what) }
	roll.Done = func(n api.Node, took time.Duration) {
		p.printf("%s runs %s and has caught up, after %v\n", n.ID, roll.Version, took.Round(100*time.Millisecond))
	}
	return c.ask(func(cl *client.Client) error {
		if plan[0].State != api.NodeAlive { // whatever else is under way may be waiting for that node
			return roll.Run(ctx, plan)
		}
		release, err := cl.HoldChange(ctx, api.Change{Kind: "upgrade", What: "to " + roll.Version})
		switch {
		case errors.Is(err, api.ErrNotFound): // the release before announces no changes
		case err != nil:
			return err
		case roll.Level > 0 && roll.Level < feature.Operations: // nor could it take one back
			release()
		default:
			defer release()
		}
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
		roll.Version, roll.Level = version, feature.Latest
		c.Binary, err = os.Executable()
		return err
	}
	if c.Binary, err = filepath.Abs(c.Binary); err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, c.Binary, "version").Output()
	words := strings.Fields(string(out))
	if err == nil && (len(words) < 2 || words[0] != "sluice") {
		err = fmt.Errorf("it says %.40q", out)
	}
	if err != nil {
		return fmt.Errorf("%s does not tell a version of sluice (%w): name a program that runs on this machine, or its version with --to", c.Binary, err)
	}
	about := struct {
		Level uint32 `json:"feature_level"`
	}{feature.Management} // releases up to this level do not tell it
	if out, err := exec.CommandContext(ctx, c.Binary, "version", "--json").Output(); err == nil {
		_ = json.Unmarshal(out, &about) // the same
	}
	roll.Version, roll.Level = words[1], about.Level
	return nil
}

// ask uses a new client each time: nodes come and go, and make their own tokens anew when they start.
func (c *upgradeNodesCmd) ask(f func(*client.Client) error) error {
	flag := c.apiFlag
	if c.Local == "" {
		return flag.with(f)
	}
	nodes, err := devcluster.Load(c.Local)
	if err != nil {
		return err
	}
	err = fmt.Errorf("no node of the local cluster answers: start it with sluice dev --data %s", c.Local)
	for i := range nodes {
		conn, refused := net.DialTimeout("tcp", nodes[i].HTTP, connectMax)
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

func (c *upgradeNodesCmd) status(ctx context.Context) (st api.Status, err error) {
	err = c.ask(func(cl *client.Client) error {
		st, err = cl.Status(ctx)
		return err
	})
	return st, err
}

// statusAgain is status for a token that was good at first.
func (c *upgradeNodesCmd) statusAgain(ctx context.Context) (api.Status, error) {
	st, err := c.status(ctx)
	if problem, ok := errors.AsType[*client.Error](err); ok && problem.Status == http.StatusUnauthorized {
		err = fmt.Errorf("%w (%s): a node makes its admin.token anew when it starts, so use one of `sluice token create`", upgrade.ErrDenied, problem.Detail)
	}
	return st, err
}

// restart passes what the cluster says of a node in variables, so that no shell reads it as a command.
func (c *upgradeNodesCmd) restart(ctx context.Context, n *api.Node, version string) error {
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
		return fmt.Errorf("the command of --exec has not ended within --timeout %v", c.Timeout)
	} else if err != nil {
		return fmt.Errorf("the command of --exec: %w", err)
	}
	return nil
}
