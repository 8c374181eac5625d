package modelcmd

import (
	"context"
	"encoding/csv"
	"math"

	"github.com/sluice-iot/sluice/anomaly/scoring"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/spreadsheet"
)

type featuresCmd struct {
	sourceFlags
	Features string `required:"" placeholder:"LIST" help:"Comma-separated features: SENSOR for the latest value, or SENSOR:FUNCTION:READINGS."`
	Missing  string `placeholder:"hold|nan" help:"Value of a sensor that is absent from a row: its latest one (hold, the default), or NaN."`
}

// Help returns the detailed help text.
func (featuresCmd) Help() string {
	return `Computes features with the code that serves models. A function covers the latest READINGS values of its sensor: mean, std, min, max, slope (per reading), delta (latest minus oldest), oldest, or change (their mean minus that of the sensor's first READINGS values).`
}

// Run implements kong.
func (c *featuresCmd) Run(ctx context.Context) error {
	features, err := scoring.ParseFeatures(scoring.SplitList(c.Features), c.Missing)
	if err != nil {
		return err
	}
	return c.open(ctx, features.Sensors, func(in *input) error {
		w := newCSV(features.Names)
		err := in.eachRow(ctx, features, func(device string, rows []scoring.Row) error {
			for i := range rows {
				if err := w.write(device, rows[i].Time, rows[i].Values()); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
		return w.flush()
	})
}

// csvRows writes rows of numbers to standard output, without rounding.
type csvRows struct{ w *csv.Writer }

func newCSV(columns []string) csvRows {
	w := csv.NewWriter(output.ExactOut())
	output.WriteTexts(w, append([]string{"time", "device_id"}, columns...)...)
	return csvRows{w}
}

func (c csvRows) write(device string, time int64, values []float64, texts ...string) error {
	var cells []string
	for _, x := range values {
		cells = append(cells, csvNumber(x))
	}
	for _, text := range texts {
		cells = append(cells, spreadsheet.Protect(text))
	}
	return c.writeCells(device, time, cells)
}

func (c csvRows) writeCells(device string, time int64, cells []string) error {
	return c.w.Write(append([]string{v1.Time(time).String(), spreadsheet.Protect(device)}, cells...))
}

func csvNumber(x float64) string {
	if math.IsNaN(x) {
		return ""
	}
	return output.Number(x)
}

func (c csvRows) flush() error {
	c.w.Flush()
	return c.w.Error()
}
