package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/auth/nodecert"
	"github.com/sluice-iot/sluice/telemetry"
)

type clusterInviteCmd struct {
	apiFlag
	Node    telemetry.NodeID `arg:"" help:"Id of the new node."`
	Expires string           `default:"1h" help:"How long the token is valid, 1m to 7d."`
}

// Help is shown with --help.
func (clusterInviteCmd) Help() string {
	return `Whoever has the token can become a node of this cluster, and then has its secret. On the new machine:

  sluice node --config FILE --join TOKENFILE      # - reads the token from standard input
  SLUICE_JOIN=TOKEN sluice node --config FILE

The configuration there needs node.id, node.zone, node.data and the addresses to listen on.`
}

// Run implements kong.
func (c *clusterInviteCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		i, err := cl.Invite(ctx, api.InvitationRequest{Node: c.Node, Expires: c.Expires})
		if err != nil {
			return err
		}
		fmt.Fprintf(stderr, "for one machine, within %s: put this into a file there, and start it with sluice node --config FILE --join TOKENFILE\n", c.Expires)
		fmt.Fprintln(stdout, i.Token)
		return nil
	})
}

// joinToken reads the token of a machine that is to become a node, nil if there is none. It is never an argument: other
// users see those.
func joinToken(file string) (*nodecert.Token, error) {
	text := os.Getenv("SLUICE_JOIN")
	switch {
	case nodecert.IsToken(file):
		return nil, fmt.Errorf("--join wants a file with the token, because other users of this machine see arguments: put it into one, into the variable SLUICE_JOIN, or use --join - and paste it")
	case file == "-":
		b, err := io.ReadAll(io.LimitReader(os.Stdin, 64<<10))
		if err != nil {
			return nil, fmt.Errorf("read the token: %w", err)
		}
		text = string(b)
	case file != "":
		b, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("read the token: %w", err)
		}
		text = string(b)
	}
	switch {
	case strings.TrimSpace(text) != "":
	case file != "":
		return nil, fmt.Errorf("--join %s: there is no token in it: sluice cluster invite prints one", file)
	default:
		return nil, nil
	}
	t, err := nodecert.ParseToken(text)
	return &t, err
}
