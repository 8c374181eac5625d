package main

import (
	"context"

	"github.com/sluice-iot/sluice/bench"
)

type benchJobsCmd struct {
	bench.JobsConfig
	benchFlags
}

// Run implements kong.
func (c *benchJobsCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.benchFlags, c.JobsConfig, bench.RunJobs, within("devices", c.Devices, 1, 2_000_000), within("connections", c.Connections, 1, 150_000),
		within("devices for each connection, --devices / --connections,", c.Devices/max(1, c.Connections), 0, 4000), shards(c.Shards))
}
