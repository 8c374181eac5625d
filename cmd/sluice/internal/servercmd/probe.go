package servercmd

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// ProbeCmd is the command "sluice probe".
type ProbeCmd struct {
	connect.APIFlags
	What string        `arg:"" enum:"live,started,serving,ready" help:"live, started, serving or ready."`
	Wait time.Duration `placeholder:"TIME" help:"Keep retrying for this long; default: try once."`
}

// Help is shown with --help.
func (ProbeCmd) Help() string {
	return `  live     the process responds (/healthz)
  started  the node has caught up since starting, so the next node may be stopped (/startupz)
  serving  the node can serve clients (/readyz?scope=node)
  ready    the node accepts publishes, and every shard has a leader (/readyz)`
}

// Run implements kong.
func (c *ProbeCmd) Run(ctx context.Context) error {
	probe := map[string]func(*client.Client, context.Context) error{
		"live": (*client.Client).Health, "started": (*client.Client).Started, "serving": (*client.Client).Serving, "ready": (*client.Client).Ready,
	}[c.What]
	if err := c.Await(ctx, c.Wait, func(ctx context.Context, cl *client.Client) error { return probe(cl, ctx) }); err != nil {
		return err
	}
	fmt.Fprintln(output.Stdout, c.What)
	return nil
}
