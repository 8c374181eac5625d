package clustercmd

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/telemetry"
)

type clusterInviteCmd struct {
	connect.APIFlags
	Node    telemetry.NodeID `arg:"" help:"Id of the new node."`
	Expires string           `default:"1h" help:"How long the token is valid, 1m to 7d."`
}

// Help is shown with --help.
func (clusterInviteCmd) Help() string {
	return `Anyone with the token can join this cluster as a node and obtain its secret. On the new machine, run one of:

  sluice node --config FILE --join TOKENFILE      # - reads the token from standard input
  SLUICE_JOIN=TOKEN sluice node --config FILE

The new node's configuration must set node.id, node.zone, node.data and the listen addresses.`
}

// Run implements kong.
func (c *clusterInviteCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		i, err := cl.Invite(ctx, v1.InvitationRequest{Node: c.Node, Expires: c.Expires})
		if err != nil {
			return err
		}
		fmt.Fprintf(output.Stderr, "single-use token, valid for %s: save it to a file on the new machine and run sluice node --config FILE --join TOKENFILE\n", c.Expires)
		fmt.Fprintln(output.Stdout, i.Token)
		return nil
	})
}
