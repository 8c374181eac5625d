package main

import (
	"context"

	"github.com/sluice-iot/sluice/bench/command"
	"github.com/sluice-iot/sluice/bench/forecasts"
)

type forecastCmd struct {
	Data string `required:"" placeholder:"PATH" help:"File of hourly series with the columns series, time and value, or a directory of such files."`
	command.Flags
}

func (forecastCmd) Help() string {
	return "Holds back the last 48 values of each series, and forecasts them with the default settings and with the seasonal naive method. " +
		"The files may also be in the subdirectory forecast. Those named m4_hourly and sensors_hourly are also checked for a regression."
}

func (c *forecastCmd) Run(ctx context.Context) error {
	return command.Run(ctx, program, c.Flags, c.Data, forecasts.Run)
}
