package toolcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/alecthomas/kong"

	"github.com/sluice-iot/sluice/bench/command"
	"github.com/sluice-iot/sluice/bench/plan"
)

type benchPlanCmd struct {
	Plan   plan.Config   `embed:""`
	Output command.Flags `embed:""`
}

// AfterApply rejects the flags that a fleet file would override.
func (c *benchPlanCmd) AfterApply(parsed *kong.Context) error {
	described := []string{"devices", "interval", "sensors", "direct", "per-gateway", "tls"}
	for _, step := range parsed.Path {
		if c.Plan.FleetFile != "" && step.Flag != nil && slices.Contains(described, step.Flag.Name) {
			return fmt.Errorf("--%s cannot be combined with --fleet: change the file instead", step.Flag.Name)
		}
	}
	return nil
}

func (c *benchPlanCmd) Run(ctx context.Context) error {
	c.Plan.Seed = c.Output.Seed
	return runScenario(ctx, c.Output, c.Plan, plan.Make)
}
