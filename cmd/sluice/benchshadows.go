package main

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/bench"
)

type benchShadowsCmd struct {
	bench.ShadowsConfig
	benchFlags
}

func (c *benchShadowsCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.benchFlags, c.ShadowsConfig, bench.RunShadows, within("devices", c.Devices, 1, 5000), within("rate", c.Rate, 1, 100_000),
		within("duration", c.Duration, time.Second, time.Hour), within("fill", c.Fill, 0, 10_000_000), shards(c.Shards))
}
