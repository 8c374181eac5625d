package toolcmd

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
)

type benchTraceCmd struct {
	bench.TraceConfig
	benchFlags
}

func (c *benchTraceCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.benchFlags, c.TraceConfig, bench.RunTrace, flagvalue.Within("rounds", c.Rounds, 2, 1000),
		flagvalue.Within("duration", c.Duration, time.Second, 10*time.Minute), flagvalue.Within("sample", c.Sample, 0, 1), shards(c.Shards))
}
