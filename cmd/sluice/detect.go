package main

import (
	"bufio"
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/api"
)

type detectCmd struct {
	inputFlags
	Value    []string `group:"Mapping:" aliases:"sensors" placeholder:"COLUMN" help:"Columns with values; default: all others that hold numbers, but for labels (label, anomaly, is_anomaly, changepoint, ...)."`
	PerMonth float64  `name:"alarms-per-month" default:"1" help:"False alarms that one device may raise in 30 days."`
	Range    []string `sep:"none" placeholder:"NAME=LO:HI" help:"What a column can measure: a value outside is an anomaly. Once for each column."`
	JSON     bool     `name:"json" help:"Print every row with its severity, one JSON object a line."`
	Scores   bool     `help:"Print every reading with its score (CSV)."`
	Alerts   bool     `help:"With --json: print the anomalies instead of the rows."`
	Plot     string   `placeholder:"FILE" help:"Draw series, band and alerts: FILE.svg or FILE.png."`
}

func (detectCmd) Help() string {
	return `Runs the detector of the cluster over a file, without a cluster, with the same code and the same parameters for every file. The columns of a row are the sensors of one device.

A file without times is read as a row a minute; a column that only numbers the rows is no sensor. Rows are scored in the order of their time and printed in the order of the file; when these differ, that is said on standard error. A cell that is no number costs itself, a line without a time costs itself: both are reported with their line number on standard error, and a line of JSON says so in "error". Exit code 0 says that the file was read, whatever was found.`
}

func (c *detectCmd) Run() error {
	params := anomaly.DefaultParams()
	params.AlarmsPerDeviceMonth = c.PerMonth
	if err := params.Validate(); err != nil {
		return err
	}
	if c.JSON && c.Scores {
		return errors.New("json and scores are both given: use one of them")
	}
	if err := plotName(c.Plot); err != nil {
		return err
	}
	ranges, err := parseRanges(c.Range)
	if err != nil {
		return err
	}
	f, err := c.read()
	if err != nil {
		return err
	}
	defer f.src.Close()
	if err := f.setRanges(ranges); err != nil {
		return err
	}
	if f.rows == 0 {
		return fmt.Errorf("%s has no line of data behind its header: to read that as data use --no-header", c.File)
	}
	out := bufio.NewWriterSize(exactOut(), 64<<10)
	var form func(*bufio.Writer) func(*detectRow) error
	switch {
	case c.JSON && !c.Alerts:
		form = func(w *bufio.Writer) func(*detectRow) error {
			return func(r *detectRow) error { return printLine(w, f.rowLine(r)) }
		}
	case c.Scores:
		form = f.scores
	}
	if c.Plot != "" {
		f.plotted = newPanels()
	}
	f.progress = startProgress(c.JSON || form != nil && !intoFile(), "scoring")
	err = f.detect(params, out, form)
	f.progress.stop()
	if err == nil && c.Plot != "" {
		err = f.plot(c.Plot)
	}
	if err == nil && form == nil {
		err = c.print(out, f)
	}
	if e := out.Flush(); err == nil && e != nil {
		err = fmt.Errorf("write output: %w", e)
	}
	if err == nil && f.readings == 0 {
		err = errors.New("no reading could be used: see the lines above, and check --time and --value")
	}
	return err
}

// print is the list of anomalies.
func (c *detectCmd) print(out *bufio.Writer, f *detection) error {
	if c.JSON {
		for i := range f.found {
			if err := printLine(out, api.AnomalyOf(&f.found[i])); err != nil {
				return err
			}
		}
		return nil
	}
	fmt.Fprintf(out, "%s readings of %s series, %s anomalies\n", count(f.readings), count(f.series), count(len(f.found)))
	if f.readings > 0 && !f.judged {
		fmt.Fprintf(out, "No row was scored: a device's first %s messages only teach what is usual.\n", count(anomaly.DefaultParams().Warmup))
	}
	if len(f.found) == 0 {
		return nil
	}
	fmt.Fprintln(out)
	t := anomalyTable(out)
	for i := range f.found {
		a := api.AnomalyOf(&f.found[i])
		t.row(anomalyRow(&a)...)
	}
	return t.flush()
}
