package devicecmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

type loginsCmd struct {
	connect.APIFlags
	Mode  string `arg:"" optional:"" help:"off, learn, learn-users or required; omit to show the current mode."`
	Force bool   `help:"With required: disconnect unauthenticated clients."`
	JSON  bool   `name:"json" help:"Print JSON."`
}

// Help is shown with --help.
func (loginsCmd) Help() string {
	return `The mode applies to MQTT on all nodes immediately, without a restart.

  off          no credentials are required
  learn        trust on first use: a client ID without registered credentials has those it
               presents registered; all other devices must authenticate
  learn-users  the same, but passwords are registered by user name, so client IDs may be random
  required     all clients must authenticate

To migrate a running fleet, use learn until every device has reconnected, then required.`
}

// Run implements kong.
func (c *loginsCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		ask := cl.DeviceLogins
		if c.Mode != "" {
			ask = func(ctx context.Context) (v1.DeviceLogins, error) { return cl.SetDeviceLogins(ctx, c.Mode, c.Force) }
		}
		now, err := ask(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, now)
		}
		fmt.Fprintf(output.Stdout, "credentials: %s\n", now.Mode)
		if now.Unproven > 0 {
			fmt.Fprintf(output.Stdout, "connected without credentials: %d, such as %s\n", now.Unproven, output.Printable(strings.Join(now.Some, ", ")))
		}
		return nil
	})
}
