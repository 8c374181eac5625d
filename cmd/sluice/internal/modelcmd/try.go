package modelcmd

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/anomaly/scoring"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/features/models"
	"github.com/sluice-iot/sluice/telemetry"
)

type tryCmd struct {
	Model string `arg:"" help:"Model file (a path with a dot or a slash), or NAME or NAME@VERSION in the cluster."`
	sourceFlags
	specFlags
	CSV    bool `name:"csv" xor:"format" help:"Print the outputs of every row as CSV."`
	JSON   bool `name:"json" xor:"format" help:"Print the outputs of every row, one JSON object per line."`
	Alerts bool `help:"With --json: print a detector's anomalies instead of the rows."`
}

// Help returns the detailed help text.
func (tryCmd) Help() string {
	return `Runs the code that the cluster runs. By default, it prints the anomalies of a trained detector, or the outputs of an ONNX model. A model file can be tried on a file of readings without a cluster; if its inputs have no names, they are the columns of that file.`
}

// Run implements kong.
func (c *tryCmd) Run(ctx context.Context) error {
	name, file, spec, err := c.fetch(ctx)
	if err != nil {
		return err
	}
	model, err := scoring.Load(file, spec)
	var wanted []string
	if err == nil {
		wanted = model.Features.Sensors
	} else if !errors.Is(err, scoring.ErrUnnamed) || c.File == "" {
		return fmt.Errorf("%s: %w", c.Model, err)
	}
	return c.open(ctx, wanted, func(in *input) (err error) {
		if model == nil {
			model, err = loadForColumns(ctx, in, file, spec)
		} else if model.MayBeRenamed() {
			if spec.Features, err = restoreNames(ctx, model, in); err == nil {
				model, err = scoring.Load(file, spec)
			}
		}
		if err != nil {
			return fmt.Errorf("%s: %w", c.Model, err)
		}
		t := &trial{model: model, name: name}
		out, err := c.printer(t)
		if err != nil {
			return err
		}
		err = in.eachRow(ctx, model.Features, func(device string, rows []scoring.Row) error { return t.run(ctx, device, rows, out) })
		if err != nil {
			return err
		}
		if advice := (scoring.Staleness{Rows: t.rows, Total: float64(t.rows), InAlert: float64(t.alerting)}).Advice(); advice != "" {
			defer warn("the model is %s", advice)
		}
		return out.end()
	})
}

// fetch returns the model's name and file, with the spec that the flags override.
func (c *tryCmd) fetch(ctx context.Context) (name string, file []byte, spec scoring.Spec, err error) {
	name, _, _ = strings.Cut(c.Model, "@")
	if spec = c.spec(); models.CheckName(name) != nil {
		file, err = readModelFile(c.Model)
		return strings.TrimSuffix(filepath.Base(c.Model), filepath.Ext(c.Model)), file, spec, err
	}
	err = c.With(func(cl *client.Client) error {
		v, downloaded, err := download(ctx, cl, c.Model)
		if file = downloaded; spec.Features == nil {
			spec.Features = v.Features
		}
		if spec.Outputs == nil {
			spec.Outputs = v.Outputs
		}
		if spec.Missing == "" {
			spec.Missing = v.Missing
		}
		return err
	})
	return name, file, spec, err
}

func loadForColumns(ctx context.Context, in *input, file []byte, spec scoring.Spec) (model *scoring.Model, err error) {
	if spec.Features, err = in.sensors(ctx, in.period); err != nil {
		return nil, err
	}
	if model, err = scoring.Load(file, spec); err != nil {
		return nil, fmt.Errorf("%w; the file has the columns %s: select some with --features", err, abridge(spec.Features))
	}
	warn("the model's inputs have no names, using the file's columns: %s", abridge(spec.Features))
	return model, nil
}

// trial is a run of a model over some devices, one after another.
type trial struct {
	model *scoring.Model
	name  string

	alerts         scoring.Alerts // of the current device
	found          []*telemetry.Anomaly
	rows, alerting int
}

func (t *trial) run(ctx context.Context, device string, rows []scoring.Row, out printer) error {
	results, err := t.model.Run(ctx, rows)
	if err != nil {
		return fmt.Errorf("run the model on %s: %w", device, err)
	}
	if t.rows == 0 || t.alerts.Device != device {
		t.alerts = scoring.Alerts{Model: t.name, Device: device}
	}
	for i := range rows {
		if t.rows++; results[i].Verdict != nil {
			if changed := t.alerts.Observe(rows[i].Time, &results[i]); changed != nil {
				t.found = slices.Compact(append(t.found, changed))
			}
			if t.alerts.Active {
				t.alerting++
			}
		}
		if err := out.row(device, rows[i].Time, &results[i]); err != nil {
			return err
		}
	}
	return nil
}
