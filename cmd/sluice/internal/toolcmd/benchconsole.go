package toolcmd

import (
	"context"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
)

type benchConsoleCmd struct {
	bench.ConsoleConfig
	benchFlags
}

func (c *benchConsoleCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.benchFlags, c.ConsoleConfig, bench.RunConsole, flagvalue.Within("devices", c.Devices, 10, 9_999_999), flagvalue.Within("nodes", c.Nodes, 1, 9),
		flagvalue.Within("visits", c.Visits, 1, 10_000), shards(c.Shards))
}
