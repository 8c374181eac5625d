package modelcmd

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/anomaly/scoring"
)

// restoreNames returns the features of a model whose inputs skl2onnx may have renamed.
func restoreNames(ctx context.Context, model *scoring.Model, from source) ([]string, error) {
	sensors, err := from.allSensors(ctx)
	if err != nil {
		return nil, fmt.Errorf("match the model's inputs to sensors: %w; list them with --features", err)
	}
	features, unmatched := scoring.RestoreNames(model.Spec.Features, sensors)
	if len(unmatched) > 0 {
		warn("no single sensor matches the inputs %s: if the export changed their names, list them with --features", abridge(unmatched))
	}
	return features, nil
}

func (f *file) allSensors(context.Context) ([]string, error) { return f.names, nil }

func (h *history) allSensors(ctx context.Context) ([]string, error) {
	return h.client.PromQLLabelValues(ctx, "__name__")
}
