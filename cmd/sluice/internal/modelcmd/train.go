package modelcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"

	"github.com/sluice-iot/sluice/anomaly/baseline"
	"github.com/sluice-iot/sluice/anomaly/scoring"
	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/features/models"
)

type trainCmd struct {
	Name string `arg:"" help:"Name of the model. If it exists, the detector becomes its next version."`
	sourceFlags
	Sensors []string `placeholder:"NAME" help:"Sensors to model; default: all numeric sensors that the devices have in common."`
	Output  string   `short:"o" placeholder:"FILE" help:"Write the detector to FILE instead of uploading it."`
	Note    string   `help:"Description of this version; default: what it was trained on."`
}

// Help returns the detailed help text.
func (trainCmd) Help() string {
	return `Learns the normal levels of the sensors and the relations between them. The period must be free of faults, and should cover all normal operating modes. With a file and --output, no cluster is needed.`
}

// Run implements kong.
func (c *trainCmd) Run(ctx context.Context) error {
	if err := models.CheckName(c.Name); err != nil {
		return fmt.Errorf("%w; the name comes first: sluice model train NAME [FILE]", err)
	}
	var set trainingSet
	if err := c.open(ctx, c.Sensors, func(in *input) error { return set.read(ctx, in, c.Sensors) }); err != nil {
		return err
	}
	detector, err := baseline.Train(set.sensors, set.runs)
	if err != nil {
		return err
	}
	file, err := detector.MarshalBinary()
	if err != nil {
		return err
	}
	fmt.Fprintf(output.Stdout, "trained on %s\nsensors: %s\n", set.describe(), abridge(detector.Sensors()))
	summary := detector.Summary()
	if len(summary.Counters) > 0 {
		fmt.Fprintf(output.Stdout, "counters, modelled by their increase per row: %s\n", abridge(summary.Counters))
	}
	if constant := set.constant(); len(constant) > 0 {
		warn("these sensors never change in the period, so a change of a few percent will raise an alert: %s", abridge(constant))
	}
	if summary.Outliers > 0 {
		warn("%s extreme values were left out: check that the period was healthy", output.Count(summary.Outliers))
	}
	if c.Output != "" {
		return os.WriteFile(c.Output, file, 0o644)
	}
	return c.With(func(cl *client.Client) error {
		v, err := cl.AddModel(ctx, c.Name, file, v1.ModelSpec{}, cmp.Or(c.Note, set.describe()))
		if err == nil {
			printAdded(c.Name, &v)
		}
		return err
	})
}

type trainingSet struct {
	sensors     []string
	runs        [][][]float64 // the rows of each device
	rows        int
	first, last int64
}

func (s *trainingSet) read(ctx context.Context, in *input, sensors []string) (err error) {
	if s.sensors = sensors; len(sensors) == 0 {
		if s.sensors, err = in.sensors(ctx, in.period); err != nil {
			return err
		}
	}
	if len(s.sensors) == 0 {
		return errors.New("the devices have no numeric sensor in common with readings in the period: check --from and --to")
	}
	if len(s.sensors) > baseline.SensorsMax {
		return fmt.Errorf("there are %d sensors, and a detector takes at most %d: select some with --sensors", len(s.sensors), baseline.SensorsMax)
	}
	s.first, s.last = math.MaxInt64, math.MinInt64
	previous := ""
	return in.eachRow(ctx, scoring.LatestValues(s.sensors), func(device string, rows []scoring.Row) error {
		if s.rows += len(rows); s.rows*len(s.sensors) > baseline.ValuesMax {
			return fmt.Errorf("training takes at most %s rows of %d sensors: shorten the period, or select fewer devices", output.Count(baseline.ValuesMax/len(s.sensors)), len(s.sensors))
		}
		if s.runs == nil || device != previous {
			s.runs, previous = append(s.runs, nil), device
		}
		run := &s.runs[len(s.runs)-1]
		for i := range rows {
			*run = append(*run, rows[i].Values())
		}
		s.first, s.last = min(s.first, rows[0].Time), max(s.last, rows[len(rows)-1].Time)
		return nil
	})
}

// constant lists the sensors that have one value in all rows.
func (s *trainingSet) constant() (sensors []string) {
	for j, name := range s.sensors {
		differs := func(row []float64) bool { return row[j] != s.runs[0][0][j] }
		if !slices.ContainsFunc(s.runs, func(run [][]float64) bool { return slices.ContainsFunc(run, differs) }) {
			sensors = append(sensors, name)
		}
	}
	return sensors
}

func (s *trainingSet) describe() string {
	return fmt.Sprintf("%s rows of %s, %s to %s", output.Count(s.rows), output.DevicesInWords(len(s.runs)), formatTime(s.first), formatTime(s.last))
}
