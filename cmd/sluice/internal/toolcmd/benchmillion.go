package toolcmd

import (
	"context"

	"github.com/sluice-iot/sluice/bench/million"
)

type benchMillionCmd struct {
	million.Config
	benchFlags
}

func (c *benchMillionCmd) Run(ctx context.Context) error {
	c.Setup.Seed = c.benchFlags.Seed
	return runScenario(ctx, c.benchFlags, c.Config, million.Run)
}
