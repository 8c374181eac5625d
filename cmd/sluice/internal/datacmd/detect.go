package datacmd

import (
	"bufio"
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/anomaly/peers"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/view"
	"github.com/sluice-iot/sluice/internal/features/alerts/convert"
)

// DetectCmd is the command "sluice detect".
type DetectCmd struct {
	inputFlags
	Value    []string `group:"Mapping:" placeholder:"COLUMN" help:"Value columns; default: all other numeric columns except labels (label, anomaly, is_anomaly, changepoint, ...)."`
	PerMonth float64  `name:"alarms-per-month" default:"1" help:"Target number of false alarms per device per 30 days."`
	EndAfter string   `default:"7d" placeholder:"DURATION" help:"Time after which a steady critical anomaly ends as not recovered: 3d to 365d, or never."`
	Range    []string `sep:"none" placeholder:"NAME=LO:HI" help:"Physical range of a column; values outside it are anomalies. Repeat for each column."`
	JSON     bool     `name:"json" help:"Print every row with its severity, one JSON object per line."`
	Scores   bool     `help:"Print every reading with its score (CSV)."`
	Alerts   bool     `help:"With --json: print the anomalies instead of the rows."`
	Plot     string   `placeholder:"FILE" help:"Plot the series, expected range and alerts to FILE.svg or FILE.png."`

	MinChange map[string]float64 `mapsep:"none" placeholder:"NAME=CHANGE" help:"Smallest change of a column that may alert. Repeat for each column."`
	peerFlags
}

// Help returns the detailed help text.
func (DetectCmd) Help() string {
	return `Runs the cluster's anomaly detector on a file, offline, with the same code and parameters for every file. The columns of a row are treated as the sensors of one device.

A file without timestamps is read as one row per minute; row number columns are ignored. Rows are scored in time order and printed in file order; a note on standard error says when these differ. Non-numeric cells and lines without a timestamp are skipped. Both are reported with their line number on standard error, and in the "error" field of JSON output. Exit code 0 means that the file was read, whether or not anomalies were found.`
}

// Run executes the command.
func (c *DetectCmd) Run() error {
	params := anomaly.DefaultParams()
	params.AlarmsPerDeviceMonth = c.PerMonth
	if err := params.Validate(); err != nil {
		return err
	}
	after, err := v1.ParseEndAfter(c.EndAfter)
	if err != nil {
		return err
	}
	params.EndAfter = after
	if c.JSON && c.Scores {
		return errors.New("--json and --scores cannot be combined")
	}
	if (c.Peers || c.PeersBy != nil) && (c.Scores || c.JSON && !c.Alerts) {
		return errors.New("--peers changes the list of anomalies, not the rows: use it alone, or with --json --alerts")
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
		return fmt.Errorf("%s has no data after its header: use --no-header to read the first line as data", c.File)
	}
	if err := f.setMinChanges(c.MinChange); err != nil {
		return err
	}
	if f.peers != nil {
		if err := f.peers.check(f); err != nil {
			return err
		}
	}
	out := bufio.NewWriterSize(output.ExactOut(), 64<<10)
	var form func(*bufio.Writer) func(*detectRow) error
	switch {
	case c.JSON && !c.Alerts:
		form = func(w *bufio.Writer) func(*detectRow) error {
			return func(r *detectRow) error { return output.JSONLine(w, f.rowLine(r)) }
		}
	case c.Scores:
		form = f.scores
	}
	if c.Plot != "" {
		f.plotted = newPanels()
	}
	f.progress = progress.Start(c.JSON || form != nil && !progress.IntoFile(), "scoring")
	err = f.detect(params, out, form)
	f.progress.Stop()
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
		err = errors.New("no usable readings: see the lines above, and check --time and --value")
	}
	return err
}

// print is the list of anomalies.
func (c *DetectCmd) print(out *bufio.Writer, f *detection) error {
	if c.JSON {
		for i := range f.found {
			if err := output.JSONLine(out, convert.AnomalyOf(&f.found[i])); err != nil {
				return err
			}
		}
		return nil
	}
	fmt.Fprintf(out, "%s readings of %s series, %s anomalies\n", output.Count(f.readings), output.Count(f.series), output.Count(len(f.found)))
	if f.readings > 0 && !f.judged {
		fmt.Fprintf(out, "No row was scored: a device's first %s messages are only used to learn its baseline.\n", output.Count(anomaly.DefaultParams().Warmup))
	}
	if f.peers == nil && len(f.devices) >= peers.DevicesMin {
		fmt.Fprintln(output.Stderr, "if these devices should behave alike, add --peers to compare them")
	}
	if len(f.found) == 0 {
		return nil
	}
	fmt.Fprintln(out)
	t := view.AnomalyTable(out)
	for i := range f.found {
		a := convert.AnomalyOf(&f.found[i])
		t.Row(view.AnomalyRow(&a)...)
	}
	return t.Flush()
}
