package toolcmd

import (
	"context"

	"github.com/sluice-iot/sluice/bench/command"
	"github.com/sluice-iot/sluice/bench/compare"
)

type benchCompareCmd struct {
	compare.Config
	command.Flags
}

func (benchCompareCmd) Help() string {
	return "Starts Sluice, mosquitto and nats-server on loopback, one at a time, and sends the same messages over MQTT 3.1.1 at QoS 1 to each of them " +
		"and to every --target. The defaults take about 20 minutes; use an otherwise idle machine."
}

func (c *benchCompareCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.Flags, c.Config, compare.Run)
}
