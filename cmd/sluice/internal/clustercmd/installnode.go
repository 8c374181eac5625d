package clustercmd

import (
	"archive/tar"
	"bytes"
	"context"
	_ "embed" // for install.sh
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

//go:embed install.sh
var installScript string

const (
	watchInterval = time.Second
	probeTimeout  = 10 * time.Second
	// sshFailed is the exit code of ssh for an error of its own, such as a lost connection.
	sshFailed = 255
)

// remoteNode is a node that is installed over SSH.
type remoteNode struct {
	machine
	destination string
	api         connect.APIFlags // with the token of the running process
	token       []byte
	served      bool // before this installation
}

func newRemoteNode(m machine, user, clusterDir, tokenDir string) *remoteNode {
	n := &remoteNode{machine: m, destination: m.host}
	if user != "" {
		n.destination = user + "@" + m.host
	}
	n.api = connect.APIFlags{
		API:       "https://" + m.HTTP.Advertise,
		CA:        filepath.Join(clusterDir, "ca.pem"),
		TokenFile: filepath.Join(tokenDir, filepath.Base(m.dir)),
	}
	return n
}

func (n *remoteNode) failure(err error) error {
	return fmt.Errorf("install %s on %s: %w", n.dir, n.host, err)
}

// start installs the files and starts the node, unless it already serves clients.
func (n *remoteNode) start(ctx context.Context) (err error) {
	var files bytes.Buffer
	archive := tar.NewWriter(&files)
	if err := errors.Join(archive.AddFS(os.DirFS(n.dir)), archive.Close()); err != nil {
		return err
	}
	if err := os.WriteFile(n.api.TokenFile, []byte("none"), 0o600); err != nil { // the probe needs no token
		return err
	}
	mode := "start"
	if n.served = n.probe(ctx, func(ctx context.Context, cl *client.Client) error { return cl.Serving(ctx) }) == nil; n.served {
		mode = "keep"
	}
	if n.token, err = n.runScript(ctx, mode, &files); err != nil {
		return err
	}
	return os.WriteFile(n.api.TokenFile, n.token, 0o600)
}

func (n *remoteNode) runScript(ctx context.Context, mode string, input io.Reader) ([]byte, error) {
	command := `$([ "$(id -u)" = 0 ] || echo sudo -n) sh -c ` + quoteForShell(installScript) + " install " + quoteForShell(n.Node.Data) + " " + mode
	ssh := exec.CommandContext(ctx, "ssh", "--", n.destination, command)
	ssh.Stdin = input
	ssh.Stderr = output.Stderr
	out, err := ssh.Output()
	out = bytes.TrimSpace(out)
	return out[bytes.LastIndexByte(out, '\n')+1:], err // a shell profile may print lines of its own
}

func (n *remoteNode) probe(ctx context.Context, ask func(context.Context, *client.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	flags := n.api
	return flags.With(func(cl *client.Client) error { return ask(ctx, cl) })
}

// authenticate succeeds only for the process that has written the token.
func authenticate(ctx context.Context, cl *client.Client) error {
	_, err := cl.Status(ctx)
	return err
}

// watch returns an error once the process of the node has ended, or nil when ctx ends. It asks the machine whenever the API does
// not answer, because that may also be due to a firewall or to load.
func (n *remoteNode) watch(ctx context.Context) error {
	for retry.Wait(ctx, watchInterval) {
		if n.probe(ctx, authenticate) == nil || ctx.Err() != nil {
			continue
		}
		_, err := n.runScript(ctx, "check", bytes.NewReader(n.token))
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() != sshFailed && ctx.Err() == nil {
			return n.failure(errors.New("the node does not keep running: correct the cause above, and repeat this command"))
		}
	}
	return nil
}
