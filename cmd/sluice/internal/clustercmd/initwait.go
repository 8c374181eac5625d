package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/telemetry"
)

// whenThere creates the cluster as soon as its nodes know each other, unless it exists: for who runs at every
// start of an installation.
func (c *clusterInitCmd) whenThere(ctx context.Context) error {
	return c.Await(ctx, c.Timeout, func(ctx context.Context, cl *client.Client) error {
		err := c.ifThere(ctx, cl)
		// 409: the node that was asked is new, and will hear of the cluster in a moment.
		if e := (*client.Error)(nil); errors.As(err, &e) && e.Status < http.StatusInternalServerError && e.Status != http.StatusConflict && e.Status != http.StatusTooManyRequests {
			return connect.PermanentError{Err: err}
		}
		return err
	})
}

func (c *clusterInitCmd) ifThere(ctx context.Context, cl *client.Client) error {
	st, err := cl.Status(ctx)
	if err != nil {
		return err
	}
	if st.ClusterID != "" {
		fmt.Fprintf(output.Stdout, "cluster %s already exists: nothing changed\n", st.ClusterID)
		if n := len(st.Shards); n > 0 && n != int(c.Shards) {
			fmt.Fprintf(output.Stdout, "  it has %d shards: --shards %d applies only to a new cluster\n", n, c.Shards)
		}
		return nil
	}
	alive, zones := 0, map[telemetry.Zone]bool{}
	for _, n := range st.Nodes {
		if n.State == v1.NodeAlive {
			alive, zones[n.Zone] = alive+1, true
		}
	}
	if alive < c.WaitFor {
		return fmt.Errorf("%d of %d nodes discovered: start the others with the same secret and seeds", alive, c.WaitFor)
	}
	if len(zones) < c.Zones {
		return fmt.Errorf("the nodes are in %d of %d zones: start nodes in the other zones, or lower --zones and accept that a zone failure stops the cluster", len(zones), c.Zones)
	}
	if st, err = cl.Init(ctx, v1.InitRequest{Shards: c.Shards, Replicas: c.Replicas, Nodes: c.Nodes}); err != nil {
		return err
	}
	printCreated(output.Stdout, &st)
	printFirstSteps(ctx, cl)
	return nil
}
