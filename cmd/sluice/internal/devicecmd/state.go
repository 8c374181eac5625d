package devicecmd

import (
	"context"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
)

type stateFlags struct {
	connect.APIFlags
	someDevices
	Reason string `help:"One-line reason, recorded in the audit log and shown while the device is out of service."`
}

func (c *stateFlags) set(ctx context.Context, state, done string) error {
	return c.With(func(cl *client.Client) error {
		return c.change(ctx, cl, done, func(ids []string) (v1.FleetChange, error) {
			return cl.SetState(ctx, v1.StateRequest{State: state, Reason: c.Reason}, ids...)
		})
	})
}

type suspendCmd struct{ stateFlags }

// Run implements kong.
func (c *suspendCmd) Run(ctx context.Context) error { return c.set(ctx, "suspended", "suspended") }

type retireCmd struct{ stateFlags }

// Help is shown with --help.
func (retireCmd) Help() string {
	return `A retired device cannot log in, loses its session, raises no anomalies, and is excluded from
commands, jobs and rollouts. Its readings, attributes and credentials are kept, and sluice device
activate puts it back into service.

  sluice device retire pump-7 --reason 'replaced by pump-8'
  sluice device retire --where 'state = "active" and last_seen < -365d' --confirm`
}

// Run implements kong.
func (c *retireCmd) Run(ctx context.Context) error { return c.set(ctx, "retired", "retired") }

type activateCmd struct{ stateFlags }

// Run implements kong.
func (c *activateCmd) Run(ctx context.Context) error { return c.set(ctx, "active", "back in service") }
