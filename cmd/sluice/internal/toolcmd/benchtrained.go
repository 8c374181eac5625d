package toolcmd

import (
	"context"
	"errors"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/trained"
)

type benchTrainedCmd struct {
	Data string `required:"" placeholder:"DIR" help:"Directory containing tep/tep.tar.xz and, optionally, healthy/healthy.tar.xz."`
	benchFlags
}

func (c *benchTrainedCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.benchFlags, c.Data, trained.Run)
}

type benchONNXCmd struct {
	Models string `default:"internal/model/onnx/testdata/models.zip" help:"Archive of models with onnxruntime's results. The default is in the source tree; make test-onnx writes a larger one."`
	benchFlags
}

func (c *benchONNXCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.benchFlags, c.Models, trained.RunONNX)
}

type benchLifeCmd struct {
	trained.LifeExample
	benchFlags
}

func (c *benchLifeCmd) Run(ctx context.Context) error {
	setup := bench.Setup{Shards: 6}
	return runScenario(ctx, c.benchFlags, c.LifeExample, func(ctx context.Context, example trained.LifeExample) (*trained.LifeResult, error) {
		cluster, stop, err := setup.Cluster(ctx)
		if err != nil {
			return nil, err
		}
		result, err := example.Run(ctx, setup.Binary, cluster.Nodes()[0].URL(), setup.Progress)
		return result, errors.Join(err, stop())
	}, setup.AfterApply(), c.Check(ctx))
}
