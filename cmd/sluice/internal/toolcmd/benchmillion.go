package toolcmd

import (
	"context"
	"errors"

	"github.com/sluice-iot/sluice/bench/command"
	"github.com/sluice-iot/sluice/bench/million"
)

type benchMillionCmd struct {
	million.Config
	Capacity bool   `help:"Search for the highest rate that passes, starting at --interval, then run the faults at 70% of it."`
	Baseline string `type:"existingfile" placeholder:"PATH" help:"With --capacity: also measure this sluice executable, in alternating trials."`
	command.Flags
}

func (c *benchMillionCmd) Run(ctx context.Context) error {
	c.Setup.Seed = c.Flags.Seed
	if c.Capacity {
		return runScenario(ctx, c.Flags, c.Config, func(ctx context.Context, cfg million.Config) (*million.CapacityResult, error) {
			return million.FindCapacity(ctx, cfg, c.Baseline)
		})
	}
	if c.Baseline != "" {
		return errors.New("--baseline requires --capacity")
	}
	return runScenario(ctx, c.Flags, c.Config, million.Run)
}
