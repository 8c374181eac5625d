package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/telemetry"
)

// whenThere creates the cluster as soon as its nodes know each other, unless it exists: for who runs at every
// start of an installation.
func (c *clusterInitCmd) whenThere(ctx context.Context) error {
	return c.await(ctx, c.Timeout, func(ctx context.Context, cl *client.Client) error {
		err := c.ifThere(ctx, cl)
		// 409: the node that was asked is new, and will hear of the cluster in a moment.
		if e := (*client.Error)(nil); errors.As(err, &e) && e.Status < http.StatusInternalServerError && e.Status != http.StatusConflict && e.Status != http.StatusTooManyRequests {
			return final{err}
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
		fmt.Fprintf(stdout, "cluster %s exists: nothing is changed\n", st.ClusterID)
		if n := len(st.Shards); n > 0 && n != int(c.Shards) {
			fmt.Fprintf(stdout, "  it has %d shards: --shards %d counts for a new cluster only\n", n, c.Shards)
		}
		return nil
	}
	alive, zones := 0, map[telemetry.Zone]bool{}
	for _, n := range st.Nodes {
		if n.State == api.NodeAlive {
			alive, zones[n.Zone] = alive+1, true
		}
	}
	if alive < c.WaitFor {
		return fmt.Errorf("%d of %d nodes know each other: start the others with the same secret and seeds", alive, c.WaitFor)
	}
	if len(zones) < c.Zones {
		return fmt.Errorf("the nodes are in %d of %d zones: start nodes in the others, or ask for fewer zones, and the loss of one stops the cluster", len(zones), c.Zones)
	}
	if st, err = cl.Init(ctx, api.InitRequest{Shards: c.Shards, Replicas: c.Replicas, Nodes: c.Nodes}); err != nil {
		return err
	}
	printCreated(stdout, &st)
	return nil
}
