package modelcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/sluice-iot/sluice/anomaly/scoring"
	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// specFlags connect an ONNX model to sensors.
type specFlags struct {
	Features string `placeholder:"LIST" help:"SENSOR or SENSOR:FUNCTION:READINGS for each input column; default: the metadata sluice.features, or the input names."`
	Outputs  string `placeholder:"LIST" help:"Name of each output column, or _ to discard it; default: the metadata sluice.outputs, or the output names."`
	Missing  string `placeholder:"hold|nan" help:"Value of a sensor that is absent from a row: its latest one (hold, the default), or NaN."`
}

func (f *specFlags) spec() scoring.Spec {
	return scoring.Spec{Features: scoring.SplitList(f.Features), Outputs: scoring.SplitList(f.Outputs), Missing: f.Missing}
}

func readModelFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	file, err := io.ReadAll(io.LimitReader(f, v1.ModelBytesMax+1))
	if len(file) > v1.ModelBytesMax {
		return nil, fmt.Errorf("%s exceeds %d MiB: use fewer or shallower trees", path, v1.ModelBytesMax>>20)
	}
	return file, err
}

type addCmd struct {
	connect.APIFlags
	File string `arg:"" help:"ONNX file, or a detector written by sluice model train --output."`
	Name string `help:"Name of the model; default: the name of the file, without its extension."`
	specFlags
	Note string `help:"Description of this version."`
	JSON bool   `name:"json" help:"Print the version as JSON."`
}

// Run implements kong.
func (c *addCmd) Run(ctx context.Context) error {
	file, err := readModelFile(c.File)
	if err != nil {
		return err
	}
	name := cmp.Or(c.Name, strings.TrimSuffix(filepath.Base(c.File), filepath.Ext(c.File)))
	return c.With(func(cl *client.Client) error {
		spec := c.spec()
		if model, err := scoring.Load(file, spec); err == nil && model.MayBeRenamed() { // the cluster reports an invalid model
			if spec.Features, err = restoreNames(ctx, model, &history{client: cl}); err != nil {
				return err
			}
		}
		v, err := cl.AddModel(ctx, name, file, v1.ModelSpec(spec), c.Note)
		if err != nil {
			return err
		} else if c.JSON {
			return output.JSONLine(output.Stdout, v)
		}
		fmt.Fprintf(output.Stdout, "features: %s\n", abridge(v.Features))
		printAdded(name, &v)
		return nil
	})
}

func printAdded(name string, v *v1.ModelVersion) {
	var series []string
	for _, o := range v.Outputs {
		if o != scoring.Discard {
			series = append(series, scoring.Series(name, o))
		}
	}
	fmt.Fprintf(output.Stdout, "outputs: %s\nsaved as %s@%d; to run it: sluice model assign %[2]s@%[3]d --group GROUP\n", abridge(series), name, v.Version)
}

type getCmd struct {
	connect.APIFlags
	Model  string `arg:"" help:"NAME for the latest version, or NAME@VERSION."`
	Output string `short:"o" required:"" placeholder:"FILE" help:"File to write."`
}

// Run implements kong.
func (c *getCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		_, file, err := download(ctx, cl, c.Model)
		if err != nil {
			return err
		}
		return os.WriteFile(c.Output, file, 0o644)
	})
}

type deleteCmd struct {
	connect.APIFlags
	Model string `arg:"" help:"NAME for all versions, or NAME@VERSION."`
}

// Run implements kong.
func (c *deleteCmd) Run(ctx context.Context) error {
	name, version, err := splitVersion(c.Model)
	if err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		if err := cl.DeleteModel(ctx, name, version); err != nil {
			return err
		}
		fmt.Fprintf(output.Stdout, "model %s deleted\n", c.Model)
		return nil
	})
}
