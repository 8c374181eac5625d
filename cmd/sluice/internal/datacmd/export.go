package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// ExportCmd is the command "sluice export".
type ExportCmd struct {
	connect.APIFlags
	Device     []string `arg:"" optional:"" help:"Device ids; default: all devices."`
	Where      string   `placeholder:"EXPRESSION" help:"Select devices by filter instead of by id, such as attributes.site = \"berlin\"."`
	Sensor     []string `sep:"none" placeholder:"NAME" help:"Only this sensor; may be repeated."`
	From       string   `placeholder:"TIME" help:"Start time: RFC 3339, a date, Unix time, or -30d for 30 days ago."`
	To         string   `placeholder:"TIME" help:"End time (exclusive)."`
	TZ         string   `name:"tz" placeholder:"ZONE" help:"Time zone of --from and --to, such as Europe/Berlin. The file always has UTC."`
	Include    string   `placeholder:"LIST" help:"Also export text states (text), bad, stale or uncertain values (bad), or both (text,bad)."`
	Attributes *string  `placeholder:"LIST" help:"Device attributes to add as columns; default: all. Use --attributes= for none."`
	Format     string   `placeholder:"csv|parquet" help:"File format; default: by the extension of --output, or csv."`
	Output     string   `short:"o" placeholder:"FILE" help:"Write to this file, which is replaced only by a complete export; default: standard output."`
}

// Run executes the command.
func (c *ExportCmd) Run(ctx context.Context) error {
	q, err := c.query()
	if err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		body, err := cl.Export(ctx, q)
		if err != nil {
			return err
		}
		defer func() { _ = body.Close() }()
		warnOfExpiry(ctx, cl, q.From, q.Sensors)
		meter := progress.Start(c.toStdout() && !progress.IntoFile(), "exporting")
		defer meter.Stop()
		switch err := c.save(io.TeeReader(body, meter.Bytes(0))); {
		case errors.Is(err, io.ErrUnexpectedEOF):
			return errors.New("export is incomplete: the node aborted it; see its log and sluice status, then retry")
		case err != nil:
			return fmt.Errorf("export is incomplete: %w", err)
		}
		return nil
	})
}

// warnOfExpiry names the first retention rule that may have removed readings of an export. It says nothing if the rules cannot be read.
func warnOfExpiry(ctx context.Context, cl *client.Client, from time.Time, sensors []string) {
	list, _ := cl.RetentionRules(ctx)
	for _, rule := range list.Rules {
		keep, err := retention.ParseKeep(rule.Keep)
		selected := rule.Sensor == "" || len(sensors) == 0 || slices.Contains(sensors, rule.Sensor)
		if err == nil && selected && keep != store.Forever && time.Since(from) > time.Duration(keep) {
			warn(fmt.Sprintf("readings older than %s may have expired and be missing: sluice query --step 1h reads their rollups", rule.Keep))
			return
		}
	}
}

func (c *ExportCmd) toStdout() bool { return c.Output == "" || c.Output == "-" }

func (c *ExportCmd) save(r io.Reader) error {
	if c.toStdout() {
		_, err := io.Copy(output.ExactOut(), r)
		return err
	}
	if info, err := os.Stat(c.Output); err != nil || info.Mode().IsRegular() {
		return vfs.ReplaceFileFrom(c.Output, r, vfs.UntilEOF)
	}
	f, err := os.OpenFile(c.Output, os.O_WRONLY, 0) // a pipe or device must not be replaced
	if err != nil {
		return err
	}
	_, err = io.Copy(f, r)
	return errors.Join(err, f.Close())
}

func (c *ExportCmd) query() (q client.ExportQuery, err error) {
	if len(c.Device) > 0 && c.Where != "" {
		return q, flagvalue.ErrSelection
	}
	q.Devices, q.Where, q.Sensors = c.Device, c.Where, c.Sensor
	if c.Attributes != nil {
		q.Attributes = strings.Split(*c.Attributes, ",")
	}
	if q.Format, err = c.format(); err != nil {
		return q, err
	}
	if q.Include, err = v1.ParseInclude(c.Include, telemetry.QualityMarked); err != nil {
		return q, err
	}
	zone, err := time.LoadLocation(c.TZ)
	if err != nil {
		return q, fmt.Errorf("invalid --tz %s: use a time zone name such as Europe/Berlin", c.TZ)
	}
	now := time.Now()
	if q.From, err = flagvalue.TimeIn("from", c.From, now, zone); err != nil {
		return q, err
	}
	q.To, err = flagvalue.TimeIn("to", c.To, now, zone)
	return q, err
}

func (c *ExportCmd) format() (string, error) {
	format := strings.ToLower(c.Format)
	if format == "" {
		switch extension := strings.ToLower(filepath.Ext(c.Output)); extension {
		case ".parquet", ".pq":
			format = "parquet"
		case "", ".csv", ".txt":
			format = "csv"
		default:
			return "", fmt.Errorf("cannot write %s files: name the file .csv or .parquet, or set --format", extension)
		}
	}
	switch {
	case format != "csv" && format != "parquet":
		return "", fmt.Errorf("invalid --format %s: use csv or parquet", c.Format)
	case format == "parquet" && c.toStdout() && term.IsTerminal(int(os.Stdout.Fd())):
		return "", errors.New("cannot write Parquet to a terminal: add --output FILE")
	}
	return format, nil
}
