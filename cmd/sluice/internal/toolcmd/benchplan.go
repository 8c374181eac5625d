package toolcmd

import (
	"context"

	"github.com/sluice-iot/sluice/bench/plan"
)

type benchPlanCmd struct {
	Plan   plan.Config `embed:""`
	Output benchFlags  `embed:""`
}

func (c *benchPlanCmd) Run(ctx context.Context) error {
	c.Plan.Seed = c.Output.Seed
	return runScenario(ctx, c.Output, c.Plan, plan.Make)
}
