package modelcmd

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/sluice-iot/sluice/anomaly/scoring"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/view"
	"github.com/sluice-iot/sluice/internal/features/alerts/convert"
	"github.com/sluice-iot/sluice/internal/lib/spreadsheet"
)

// printer prints the results of a trial.
type printer struct {
	row func(device string, time int64, r *scoring.Result) error
	end func() error
}

func (c *tryCmd) printer(t *trial) (printer, error) {
	detector := t.model.Kind == scoring.KindDetector
	skip := func(string, int64, *scoring.Result) error { return nil }
	switch {
	case c.Alerts && !detector:
		return printer{}, errors.New("--alerts needs a trained detector: an ONNX model raises alerts through rules on its outputs")
	case c.Alerts && c.JSON:
		return printer{skip, t.printAnomaliesJSON}, nil
	case c.JSON:
		return printer{t.printRowJSON, func() error { return nil }}, nil
	case c.CSV:
		return t.csvPrinter(), nil
	case detector:
		return printer{skip, t.printAnomalies}, nil
	}
	return t.tablePrinter(), nil
}

// sensorsOf names those behind an abnormal row, the largest share first.
func sensorsOf(r *scoring.Result) (sensors []string) {
	if r.Verdict != nil && r.Verdict.Score > 1 {
		for _, c := range scoring.Leading(r.Verdict) {
			sensors = append(sensors, c.Sensor)
		}
	}
	return sensors
}

// cells formats the outputs of a row.
func (t *trial) cells(r *scoring.Result, number func(float64) string, text func(string) string) (cells []string) {
	for i, x := range r.Values {
		if label, ok := t.model.Label(i, x); ok {
			cells = append(cells, text(label))
		} else {
			cells = append(cells, number(x))
		}
	}
	return cells
}

func (t *trial) csvPrinter() printer {
	if t.model.Kind != scoring.KindDetector {
		w := newCSV(t.model.Outputs)
		return printer{func(device string, time int64, r *scoring.Result) error {
			return w.writeCells(device, time, t.cells(r, csvNumber, spreadsheet.Protect))
		}, w.flush}
	}
	w := newCSV(slices.Concat(t.model.Outputs, []string{"sensors"}))
	return printer{func(device string, time int64, r *scoring.Result) error {
		return w.write(device, time, r.Values, abridge(sensorsOf(r)))
	}, w.flush}
}

func (t *trial) tablePrinter() printer {
	titles := []string{"TIME", "DEVICE"}
	for _, name := range t.model.Outputs {
		titles = append(titles, ">"+name)
	}
	table := output.NewTable(output.Stdout, titles...)
	return printer{func(device string, time int64, r *scoring.Result) error {
		cells := t.cells(r, func(x float64) string { return strconv.FormatFloat(x, 'g', 7, 64) }, func(label string) string { return label })
		table.Row(append([]string{v1.Time(time).String(), device}, cells...)...)
		return table.Err
	}, table.Flush}
}

func (t *trial) printRowJSON(device string, time int64, r *scoring.Result) error {
	outputs := map[string]any{}
	for i, name := range t.model.Outputs {
		outputs[name] = v1.Float(r.Values[i])
		if label, ok := t.model.Label(i, r.Values[i]); ok {
			outputs[name] = label
		}
	}
	return output.JSONLine(output.Stdout, struct {
		Time    v1.Time        `json:"time"`
		Device  string         `json:"device_id"`
		Outputs map[string]any `json:"outputs"`
		Sensors []string       `json:"sensors,omitempty"`
	}{v1.Time(time), device, outputs, sensorsOf(r)})
}

func (t *trial) printAnomaliesJSON() error {
	for _, a := range t.found {
		if err := output.JSONLine(output.Stdout, convert.AnomalyOf(a)); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) printAnomalies() error {
	fmt.Fprintf(output.Stdout, "rows: %s, in alert: %s, anomalies: %s\n", output.Count(t.rows), output.Count(t.alerting), output.Count(len(t.found)))
	if len(t.found) == 0 {
		return nil
	}
	fmt.Fprintln(output.Stdout)
	table := output.NewTable(output.Stdout, "OPENED", "CLOSED", "DEVICE", ">SEVERITY", "SENSORS")
	for _, a := range t.found {
		closed := "open"
		if a.Closed != 0 {
			closed = v1.Time(a.Closed).String()
		}
		table.Row(v1.Time(a.Opened).String(), closed, a.Device, view.Brief(v1.Float(a.Severity)), a.Shares)
	}
	return table.Flush()
}
