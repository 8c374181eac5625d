package clustercmd

import (
	"archive/tar"
	"bytes"
	"context"
	_ "embed" // for install.sh
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/auth"
	"github.com/sluice-iot/sluice/auth/nodecert"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

//go:embed install.sh
var installScript string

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
It is safe to repeat, and refuses a machine that has the data of another node.`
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
	first := connect.APIFlags{
		API:       "https://" + machines[0].HTTP.Advertise,
		CA:        filepath.Join(c.Dir, "ca.pem"),
		TokenFile: filepath.Join(c.Dir, ".bootstrap.token"),
	}
	defer os.Remove(first.TokenFile)
	for i, m := range machines {
		secret, err := c.start(ctx, m)
		if err == nil && i == 0 {
			err = os.WriteFile(first.TokenFile, secret, 0o600)
		}
		if err != nil {
			return fmt.Errorf("install %s on %s: %w", m.dir, m.host, err)
		}
		fmt.Fprintf(output.Stdout, "%s runs on %s\n", filepath.Base(m.dir), m.host)
	}
	create := clusterInitCmd{APIFlags: first, Shards: c.Shards, WaitFor: len(machines), Timeout: c.Timeout}
	if err := create.Run(ctx); err != nil {
		return err
	}
	if err := first.Await(ctx, c.Timeout, func(ctx context.Context, cl *client.Client) error { return cl.Ready(ctx) }); err != nil {
		return err
	}
	public := first
	if public.API, err = apiAddresses(machines); err != nil {
		return err
	}
	return first.With(func(cl *client.Client) error { return c.writeEnv(ctx, cl, public) })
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

// start returns the admin.token of the running node.
func (c *clusterInstallCmd) start(ctx context.Context, m machine) ([]byte, error) {
	var files bytes.Buffer
	archive := tar.NewWriter(&files)
	if err := errors.Join(archive.AddFS(os.DirFS(m.dir)), archive.Close()); err != nil {
		return nil, err
	}
	destination := m.host
	if c.User != "" {
		destination = c.User + "@" + m.host
	}
	command := `$([ "$(id -u)" = 0 ] || echo sudo -n) sh -c ` + quoteForShell(installScript) + " install " + quoteForShell(m.Node.Data)
	ssh := exec.CommandContext(ctx, "ssh", "--", destination, command)
	ssh.Stdin = &files
	ssh.Stderr = output.Stderr
	out, err := ssh.Output()
	out = bytes.TrimSpace(out)
	return out[bytes.LastIndexByte(out, '\n')+1:], err // a shell profile may print lines of its own
}

func (c *clusterInstallCmd) writeEnv(ctx context.Context, cl *client.Client, flags connect.APIFlags) error {
	name := "admin-" + time.Now().UTC().Format("20060102-150405.000")
	created, err := cl.CreateToken(ctx, api.TokenRequest{Name: name, Role: auth.Admin, Expires: "90d"})
	if err != nil {
		return err
	}
	path := filepath.Join(c.Dir, "env")
	text := fmt.Sprintf("export SLUICE_API=%s\nexport SLUICE_API_CA=%s\nexport SLUICE_TOKEN=%s\n", quoteForShell(flags.API), quoteForShell(flags.CA), created.Secret)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		return err
	}
	fmt.Fprintf(output.Stdout, "the token %s is valid until %s; to use it, run:\n  . %s\n", name, created.Expires, quoteForShell(path))
	return nil
}

func quoteForShell(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
