package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
)

type loginsCmd struct {
	apiFlag
	Mode  string `arg:"" optional:"" help:"off, learn or required; default: show what it is."`
	Force bool   `help:"With required: disconnect clients that have shown no credential."`
	JSON  bool   `name:"json" help:"Print JSON."`
}

// Help is shown with --help.
func (loginsCmd) Help() string {
	return `The mode holds for MQTT on all nodes, at once and without a restart.

  off       nobody is asked for credentials
  learn     a device without credentials gets those that it shows; the others need theirs
  required  nobody gets in without

For a fleet that is running: learn, until every device has connected again, then required.`
}

// Run implements kong.
func (c *loginsCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		ask := cl.DeviceLogins
		if c.Mode != "" {
			ask = func(ctx context.Context) (api.DeviceLogins, error) { return cl.SetDeviceLogins(ctx, c.Mode, c.Force) }
		}
		now, err := ask(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return printJSON(stdout, now)
		}
		fmt.Fprintf(stdout, "credentials: %s\n", now.Mode)
		if now.Unproven > 0 {
			fmt.Fprintf(stdout, "connected without one: %d, such as %s\n", now.Unproven, printable(strings.Join(now.Some, ", ")))
		}
		return nil
	})
}
