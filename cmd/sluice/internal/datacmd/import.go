package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/importreport"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/features/importer"
	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
)

// ImportCmd is the command "sluice import".
type ImportCmd struct {
	connect.APIFlags `group:"Whereto:"`
	inputFlags
	Broker []string `group:"Whereto:" placeholder:"HOST:PORT" help:"MQTT addresses of nodes (without TLS or authentication); default: discovered through --api."`

	DeviceID string   `group:"Mapping:" name:"device-id" placeholder:"ID" help:"Device id for all rows in the file."`
	Sensors  []string `group:"Mapping:" placeholder:"COLUMN" help:"Value columns; default: all columns with numbers or text states."`
	Mapped   bool     `group:"Mapping:" help:"The rows are recorded MQTT messages with a topic column or tag: convert them with the installed mappings."`

	DryRun      bool   `group:"Progress:" help:"Report the detected format and any errors without sending data."`
	State       string `group:"Progress:" placeholder:"FILE" help:"State file for resuming, or none to disable; default: FILE.sluice-import."`
	Restart     bool   `group:"Progress:" help:"Start from the first line, ignoring the state file."`
	Strict      bool   `group:"Progress:" xor:"loss" help:"Send nothing if a column would be skipped, and exit with an error if the readings cannot be verified."`
	AllowLoss   bool   `group:"Progress:" xor:"loss" help:"Exit with 0 although lines, cells or columns were skipped, or readings are too old to be kept."`
	KeepRepeats bool   `group:"Progress:" help:"Keep duplicate readings (same sensor, time and value) by storing them one microsecond apart."`
	Notify      bool   `group:"Progress:" help:"Send notifications for anomalies in the imported readings."`
	Publish     bool   `group:"Progress:" negatable:"" help:"Also send the readings to MQTT subscribers and bridges, which take them for current ones."`
	NoVerify    bool   `group:"Progress:" help:"Do not look the readings up in the store; report only acknowledgements."`
	InFlight    int    `group:"Progress:" default:"512" help:"Maximum number of unacknowledged publishes."`
	Connections int    `group:"Progress:" default:"0" help:"Number of MQTT connections; 0 means two per broker."`
	Batch       int    `group:"Progress:" default:"0" help:"Lines per publish; 0 means 500, or one with --publish."`
}

// Help returns the detailed help text.
func (ImportCmd) Help() string {
	return `The import first prints the detected format and any skipped columns. If the file is ambiguous,
for example about whether 1/2/2026 is in January, it names the flag that resolves this.

The readings are looked up in the store before and afterwards,
and reported as stored, already present or missing. Run the command again to resume an interrupted
import. Invalid lines and cells are reported on stderr and skipped. The valid ones are stored, and the
exit code is 1 unless --allow-loss is set.

  sluice import house.csv --device-id gas-meter --dry-run
  sluice import house.csv --device-id gas-meter --time-zone Europe/Berlin
  sluice import train.txt.gz --no-header --columns unit,cycle,s1,s2 --device engine-{unit} \
      --time cycle --time-base 2026-01-01T00:00:00Z --time-step 1m`
}

// Run executes the command.
func (c *ImportCmd) Run(ctx context.Context) error {
	cfg, err := c.config()
	if err != nil {
		return err
	}
	report := &importreport.Lines{W: output.Stderr, What: "not stored as telemetry"}
	cfg.Bad = report.Bad
	var saved error
	var leftOut []string
	cfg.Understood = func(f *datafile.File) {
		leftOut = f.LeftOut
		var b strings.Builder
		saved, report.Unit = c.understood(&b, f), f.Unit()
		w := report.W
		if c.DryRun {
			w = output.Stdout
		}
		fmt.Fprint(w, b.String())
	}
	if c.Mapped {
		if err := c.useMappings(ctx, &cfg); err != nil {
			return err
		}
	}
	if c.DryRun {
		sum, err := importer.CheckContext(ctx, cfg)
		report.End()
		if err == nil {
			printCheck(output.Stdout, report.Unit, &sum)
			err = c.verdict(&sum, leftOut)
		}
		return errors.Join(err, saved)
	}
	to, err := c.PublishTarget(ctx, c.Broker)
	if err != nil {
		return err
	}
	cfg.Cluster, cfg.Brokers, cfg.Relay = to.Cluster, to.Brokers, to.Relay
	if to.Retention > 0 {
		cfg.ExpiredBefore = time.Now().Add(-to.Retention)
	}
	if cfg.Series, err = importreport.OpenSeries(c.APIFlags, to, output.Stderr); err != nil {
		return err
	}
	if !c.NoVerify {
		if cfg.Store, err = importreport.OpenStore(ctx, c.APIFlags, to); err != nil {
			return err
		}
	}
	logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	im, err := importer.New(logger, cfg)
	if err != nil {
		return err
	}
	meter := report.Watch(im)
	defer c.explainStalls(ctx, im, meter)()
	sum, err := im.Run(ctx)
	meter.Stop()
	report.End()
	printSummary(output.Stdout, c.File, &sum, err)
	if err != nil {
		return importreport.Explain(err, cfg.State)
	}
	printVerification(output.Stdout, &sum)
	importreport.PrintGaps(output.Stderr, sum.Gaps)
	return errors.Join(c.verdict(&sum, leftOut), saved)
}

// config is the part that asks nobody.
func (c *ImportCmd) config() (importer.Config, error) {
	cfg := importer.Config{
		State: c.State, Restart: c.Restart, Strict: c.Strict, KeepRepeats: c.KeepRepeats, Notify: c.Notify, Unpublished: !c.Publish,
		InFlight: c.InFlight, Connections: c.Connections, Batch: c.Batch,
	}
	var err error
	if cfg.Input, err = c.options(c.Sensors); err != nil {
		return cfg, err
	}
	cfg.Input.Topics = cfg.Input.Topics || c.Mapped
	if c.DeviceID != "" {
		if c.FormatFile != "" {
			cfg.Input.Device = c.Device // of the flag
		}
		cfg.Input.DeviceID = c.DeviceID
	}
	switch {
	case c.State == "none" || c.State == "" && c.File == "-":
		cfg.State = ""
	case c.State == "":
		cfg.State = c.File + ".sluice-import"
	}
	return cfg, cfg.Input.Validate()
}

// verdict decides the exit code of an import that reached the end.
func (c *ImportCmd) verdict(sum *importer.Summary, leftOut []string) error {
	const orAllow = ", or add --allow-loss"
	lost := sum.Bad + sum.Quarantined + sum.Refused
	switch {
	case sum.Verified != nil && sum.Verified.Missing > 0:
		return importreport.Missing(sum.Verified.Missing)
	case sum.VerifyErr != nil && c.Strict:
		return errors.New("the readings were acknowledged but not verified: run the command again, or omit --strict")
	case lost > 0 && sum.Messages == 0:
		return errors.New("nothing was imported: see the lines above, and check the column mapping")
	case c.AllowLoss:
		return nil
	case lost > 0:
		return fmt.Errorf("%d of %d lines were not stored as telemetry: correct and import them again"+orAllow, lost, sum.Lines)
	case sum.Cells > 0:
		return fmt.Errorf("%d cells were not stored as telemetry: correct and import them again"+orAllow, sum.Cells)
	case sum.Expired > 0:
		return fmt.Errorf("%d readings are older than store.retention and will not be kept: raise it and import them again"+orAllow, sum.Expired)
	case sum.Doubtful > 0:
		return fmt.Errorf("%d times lie in an hour that came twice, and may be an hour early: give --time-zone as an offset"+orAllow, sum.Doubtful)
	case len(leftOut) > 0:
		return fmt.Errorf("skipped %s: use --map COLUMN=NAME or COLUMN=@skip, select columns with --sensors"+orAllow, strings.Join(leftOut, ", "))
	}
	return nil
}

func printSummary(w io.Writer, file string, sum *importer.Summary, err error) {
	if sum.Already {
		fmt.Fprintf(w, "%s was already imported: %s lines, %s readings; use --restart to import it again\n", file, output.Count(sum.Lines), output.Count(sum.Readings))
		return
	}
	if err != nil && sum.Lines == sum.Earlier.Lines {
		return
	}
	sent := sum.Messages - sum.Earlier.Messages
	fmt.Fprintf(w, "%s: %s lines, %s messages acknowledged, %s readings, in %v (%s messages/s)\n", file, output.Count(sum.Lines), output.Count(sum.Messages), output.Count(sum.Readings),
		sum.Elapsed.Round(10*time.Millisecond), output.Count(int64(float64(sent)/max(sum.Elapsed.Seconds(), 1e-3))))
	for _, n := range []struct {
		what string
		n    int64
		note string
	}{
		{"lines from earlier runs", sum.Earlier.Lines, ""},
		{"lines that could not be read", sum.Bad, ""},
		{"invalid cells skipped in otherwise stored lines", sum.Cells, ""},
		{"messages in quarantine", sum.Quarantined, ", see sluice quarantine list"},
		{"messages rejected", sum.Refused, ""},
		{"publishes resent after a lost connection", sum.Resent, ""},
	} {
		if n.n > 0 {
			fmt.Fprintf(w, "  %s: %s%s\n", n.what, output.Count(n.n), n.note)
		}
	}
	printNotes(w, sum)
}

// printVerification reports the outcomes in the store.
func printVerification(w io.Writer, sum *importer.Summary) {
	switch {
	case sum.Already:
	case sum.Verified != nil:
		fmt.Fprintf(w, "  readings: %s\n", importreport.Outcomes(*sum.Verified))
	case sum.VerifyErr != nil:
		fmt.Fprintf(w, "  %s: %v\n", importreport.NotVerified, sum.VerifyErr)
	default:
		fmt.Fprintf(w, "  %s\n", importreport.NotVerified)
	}
}

// printNotes tells what is stored and may not be what the file means, and what is left out.
func printNotes(w io.Writer, sum *importer.Summary) {
	if c := sum.Contents; !c.Earliest.IsZero() {
		fmt.Fprintf(w, "  earliest time %s, latest %s\n", c.Earliest.Format(time.RFC3339Nano), c.Latest.Format(time.RFC3339Nano))
	}
	if n := sum.Contents.NotGood; n > 0 {
		fmt.Fprintf(w, "  bad, stale or uncertain readings, which queries return only on request: %s\n", output.Count(n))
	}
	if n := sum.Contents.Missing; n > 0 {
		fmt.Fprintf(w, "  cells such as NaN or null, which end the previous value: %s; if they only fill gaps, skip them with --no-value\n", output.Count(n))
	}
	if sum.Valueless > 0 {
		fmt.Fprintf(w, "  records without a value in the selected columns: %s\n", output.Count(sum.Valueless))
	}
	if sum.Repeated > 0 {
		fmt.Fprintf(w, "  duplicate readings (same sensor, time and value), stored once: %s; --keep-repeats stores them all\n", output.Count(sum.Repeated))
	}
	if sum.Expired > 0 {
		fmt.Fprintf(w, "  readings older than store.retention, which will not be kept or aggregated: %s; raise it and import them again with --restart\n", output.Count(sum.Expired))
	}
	if sum.Doubtful > 0 {
		fmt.Fprintf(w, "  ambiguous times at the end of daylight saving time, read as the first occurrence: %s\n", output.Count(sum.Doubtful))
	}
	if len(sum.Ignored) > 0 {
		fmt.Fprintf(w, "  non-numeric columns skipped: %s\n", strings.Join(sum.Ignored, ", "))
	}
}

// printCheck ends a dry run.
func printCheck(w io.Writer, unit string, sum *importer.Summary) {
	fmt.Fprintf(w, "%s %ss would produce %s messages with %s readings; nothing was sent\n", output.Count(sum.Lines), unit, output.Count(sum.Messages), output.Count(sum.Readings))
	if sum.Bad+sum.Cells > 0 {
		fmt.Fprintf(w, "  %s %ss and %s further cells would be skipped\n", output.Count(sum.Bad), unit, output.Count(sum.Cells))
	}
	sum.Ignored = nil // it has been said
	printNotes(w, sum)
}
