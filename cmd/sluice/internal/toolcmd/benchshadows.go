package toolcmd

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
)

type benchShadowsCmd struct {
	bench.ShadowsConfig
	benchFlags
}

func (c *benchShadowsCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.benchFlags, c.ShadowsConfig, bench.RunShadows, flagvalue.Within("devices", c.Devices, 1, 5000), flagvalue.Within("rate", c.Rate, 1, 100_000),
		flagvalue.Within("duration", c.Duration, time.Second, time.Hour), flagvalue.Within("fill", c.Fill, 0, 10_000_000), shards(c.Shards))
}
