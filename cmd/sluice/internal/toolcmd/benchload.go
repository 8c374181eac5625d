package toolcmd

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/bench/command"
	"github.com/sluice-iot/sluice/bench/million"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

type benchLoadCmd struct {
	Run    benchLoadRunCmd    `cmd:"" role:"admin" help:"Register a fleet, generate its load and verify every stored reading."`
	Merge  benchLoadMergeCmd  `cmd:"" help:"Combine the results of several generators into one report."`
	Remove benchLoadRemoveCmd `cmd:"" role:"admin" help:"Delete the devices, readings and policy that load tests of a fleet have created."`
}

type benchLoadRunCmd struct {
	million.LoadConfig
	connect.APIFlags
	connect.MQTTTLSFlags
	command.Flags
}

func (c *benchLoadRunCmd) Run(ctx context.Context) (err error) {
	target := million.Target{Progress: output.Stderr}
	if target.APIs, err = c.Clients(); err != nil {
		return err
	}
	if target.TLS, err = c.TLSConfig(); err != nil {
		return err
	}
	return runScenario(ctx, c.Flags, c.LoadConfig, func(ctx context.Context, cfg million.LoadConfig) (*million.LoadResult, error) {
		return million.RunLoad(ctx, cfg, target, c.Seed)
	})
}

type benchLoadMergeCmd struct {
	Files []string `arg:"" help:"Output of each generator with --json, or logs that contain it."`
	command.Flags
}

func (c *benchLoadMergeCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.Flags, c.Files, func(_ context.Context, files []string) (*million.LoadResult, error) {
		return million.MergeLoad(files)
	})
}

type benchLoadRemoveCmd struct {
	File string `arg:"" type:"existingfile" help:"Fleet file (YAML)."`
	connect.APIFlags
}

func (c *benchLoadRemoveCmd) Run(ctx context.Context) error {
	apis, err := c.Clients()
	if err != nil {
		return err
	}
	removed, err := million.RemoveLoad(ctx, c.File, million.Target{APIs: apis, Progress: output.Stderr})
	if err == nil {
		fmt.Fprintf(output.Stdout, "removed %s devices with their data\n", output.Count(removed))
	}
	return err
}
