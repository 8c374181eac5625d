package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/auth/nodecert"
)

type clusterInstallCmd struct {
	Dir     string        `arg:"" type:"existingdir" help:"Directory created by sluice cert init."`
	User    string        `help:"SSH user, who must be root or able to use sudo without a password; default: from your SSH configuration."`
	Shards  uint32        `default:"64" help:"Number of shards: about 16 to 24 per node."`
	Timeout time.Duration `default:"10m" help:"How long to wait for the nodes."`
}

// Help implements kong.
func (clusterInstallCmd) Help() string {
	return `Each machine needs the sluice package. The command copies each node's directory to /etc/sluice, starts the service and
initialises the cluster. It writes the address of the endpoint or of all nodes, the CA and a new admin token to DIR/env.
After a failure, correct the files in DIR and repeat it: a node that does not serve gets them, and is restarted. The command
keeps files that were edited on a machine, and refuses a machine that has the data of another node.`
}

// machine has the keys of a node's configuration that the installation needs.
type machine struct {
	Node struct {
		Data string `yaml:"data"`
	} `yaml:"node"`
	HTTP struct {
		Advertise string `yaml:"advertise"`
	} `yaml:"http"`

	dir, host string
}

func readMachines(dir string) (machines []machine, _ error) {
	paths, _ := filepath.Glob(filepath.Join(dir, "[^.]*", "sluice.yaml")) // an invalid pattern finds nothing
	for _, path := range paths {
		var m machine
		text, err := os.ReadFile(path)
		if err == nil {
			err = yaml.Unmarshal(text, &m)
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", path, err)
		}
		m.dir = filepath.Dir(path)
		if m.host, _, err = net.SplitHostPort(m.HTTP.Advertise); err != nil || m.Node.Data == "" {
			return nil, fmt.Errorf("%s needs http.advertise and node.data", path)
		}
		machines = append(machines, m)
	}
	if len(machines) == 0 {
		return nil, fmt.Errorf("%s has no nodes: create it with sluice cert init", dir)
	}
	return machines, nil
}

// Run implements kong.
func (c *clusterInstallCmd) Run(ctx context.Context) error {
	machines, err := readMachines(c.Dir)
	if err != nil {
		return err
	}
	tokens, err := os.MkdirTemp("", "sluice-install-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tokens)
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var nodes []*remoteNode
	for _, m := range machines {
		n := newRemoteNode(m, c.User, c.Dir, tokens)
		if err := n.start(ctx); err != nil {
			return cmp.Or(context.Cause(ctx), n.failure(err))
		}
		watching.Go(func() { stop(n.watch(ctx)) })
		if err := n.api.Await(ctx, c.Timeout, authenticate); err != nil {
			return cmp.Or(context.Cause(ctx), n.failure(err))
		}
		fmt.Fprintf(output.Stdout, "%s runs on %s\n", filepath.Base(m.dir), m.host)
		nodes = append(nodes, n)
	}
	if err := c.form(ctx, nodes); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	public := nodes[0].api
	if public.API, err = apiAddresses(machines); err != nil {
		return err
	}
	return nodes[0].api.With(func(cl *client.Client) error { return c.writeEnv(ctx, cl, public) })
}

// form creates the cluster, and waits until every node is ready.
func (c *clusterInstallCmd) form(ctx context.Context, nodes []*remoteNode) error {
	// A node that already serves knows whether a cluster exists.
	asked := nodes[max(0, slices.IndexFunc(nodes, func(n *remoteNode) bool { return n.served }))]
	create := clusterInitCmd{APIFlags: asked.api, Shards: c.Shards, WaitFor: len(nodes), Timeout: c.Timeout}
	if err := create.Run(ctx); err != nil {
		return err
	}
	for _, n := range nodes {
		if err := n.api.Await(ctx, c.Timeout, func(ctx context.Context, cl *client.Client) error { return cl.Ready(ctx) }); err != nil {
			return n.failure(err)
		}
	}
	return nil
}

// apiAddresses returns the URL of the endpoint, or those of all nodes if there is none.
func apiAddresses(machines []machine) (string, error) {
	var urls []string
	for _, m := range machines {
		known, err := nodecert.Dir(m.dir).Cluster()
		if err != nil {
			return "", err
		}
		if known != nil && known.Endpoint != "" {
			_, port, err := net.SplitHostPort(m.HTTP.Advertise)
			return "https://" + net.JoinHostPort(known.Endpoint, port), err
		}
		urls = append(urls, "https://"+m.HTTP.Advertise)
	}
	return strings.Join(urls, ","), nil
}

func (c *clusterInstallCmd) writeEnv(ctx context.Context, cl *client.Client, flags connect.APIFlags) error {
	name := "admin-" + time.Now().UTC().Format("20060102-150405.000")
	created, err := cl.CreateToken(ctx, v1.TokenRequest{Name: name, Role: rbac.Admin, Expires: "90d"})
	if err != nil {
		return err
	}
	path := filepath.Join(c.Dir, "env")
	if err := os.WriteFile(path, []byte(envText(flags, created.Secret)), 0o600); err != nil {
		return err
	}
	fmt.Fprintf(output.Stdout, "the token %s is valid until %s; to use it, run:\n  . %s\n", name, created.Expires, quoteForShell(path))
	return nil
}

// envText keeps one URL in SLUICE_API, because scripts pass that variable to programs such as curl.
func envText(flags connect.APIFlags, token string) string {
	first, _, several := strings.Cut(flags.API, ",")
	text := fmt.Sprintf("export SLUICE_API=%s\nexport SLUICE_API_CA=%s\nexport SLUICE_TOKEN=%s\n", quoteForShell(first), quoteForShell(flags.CA), token)
	if several {
		text += fmt.Sprintf("export %s=%s\n", connect.NodesEnv, quoteForShell(flags.API))
	}
	return text
}

func quoteForShell(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
