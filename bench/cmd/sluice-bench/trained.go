package main

import (
	"context"
	"errors"
	"os"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/command"
	"github.com/sluice-iot/sluice/bench/trained"
)

type trainedCmd struct {
	Data string `required:"" placeholder:"DIR" help:"Directory containing tep/tep.tar.xz and, optionally, healthy/healthy.tar.xz."`
	command.Flags
}

func (c *trainedCmd) Run(ctx context.Context) error {
	return command.Run(ctx, program, c.Flags, c.Data, trained.Run)
}

type lifeCmd struct {
	trained.LifeExample
	clusterFlags
}

func (c *lifeCmd) Run(ctx context.Context) error {
	setup := bench.Setup{Shards: 6, Binary: c.clusterFlags.Binary, Progress: os.Stderr}
	return runOnCluster(ctx, c.clusterFlags, c.LifeExample, func(ctx context.Context, example trained.LifeExample) (*trained.LifeResult, error) {
		cluster, stop, err := setup.Cluster(ctx)
		if err != nil {
			return nil, err
		}
		result, err := example.Run(ctx, setup.Binary, cluster.Nodes()[0].URL(), setup.Progress)
		return result, errors.Join(err, stop())
	}, c.Check(ctx))
}
