package toolcmd

import (
	"context"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
)

type benchJobsCmd struct {
	bench.JobsConfig
	benchFlags
}

// Run implements kong.
func (c *benchJobsCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.benchFlags, c.JobsConfig, bench.RunJobs, flagvalue.Within("devices", c.Devices, 1, 2_000_000), flagvalue.Within("connections", c.Connections, 1, 150_000),
		flagvalue.Within("devices per connection (--devices / --connections)", c.Devices/max(1, c.Connections), 0, 4000), shards(c.Shards))
}
