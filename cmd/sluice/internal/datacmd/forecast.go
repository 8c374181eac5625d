package datacmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/anomaly/forecast"
	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// ForecastCmd is the command "sluice forecast".
type ForecastCmd struct {
	Source  string   `arg:"" name:"device-or-file" help:"Device id, or a file in any format that sluice import reads; - for standard input."`
	Sensor  []string `sep:"none" placeholder:"NAME" help:"Sensor to forecast; repeat for several. Default: all numeric sensors."`
	Horizon string   `placeholder:"DURATION" help:"How far to look beyond the latest reading, such as 48h or 7d; default: 24h, or until the threshold is reached."`
	Step    string   `placeholder:"DURATION" help:"Time between points; default: the sampling interval, or a round length that gives at most 300 points."`
	Below   *float64 `xor:"threshold" placeholder:"VALUE" help:"Print when the sensor falls to this value."`
	Above   *float64 `xor:"threshold" placeholder:"VALUE" help:"Print when the sensor rises to this value."`
	Kind    string   `placeholder:"KIND" help:"Model the series as a gauge, counter or trend; default: detected."`
	At      string   `placeholder:"TIME" help:"Use only the readings before this time: RFC 3339, a date, or 2d for two days ago."`
	JSON    bool     `name:"json" help:"Print one JSON object per series and line."`
	connect.APIFlags
	fileFlags
	Value []string `group:"Mapping:" placeholder:"COLUMN" help:"Value columns; default: all other numeric columns except labels."`
}

// Help returns the detailed help text.
func (ForecastCmd) Help() string {
	return `Forecasts each series with 80% and 95% prediction intervals. If the argument names a file, no cluster is needed; the Input and Mapping flags apply only to files.

A forecast needs history of twice its horizon. Counters and steady trends, such as a draining tank, need a quarter of it once they have a day of history, and are assumed not to be reset or refilled. A series that cannot be forecast is reported on standard error, and in the "error" field of JSON output. The exit code is 1 if none can be.`
}

// Run executes the command.
func (c *ForecastCmd) Run(ctx context.Context) error {
	options, err := c.forecastOptions()
	if err != nil {
		return err
	}
	at, err := flagvalue.Time("at", c.At, time.Now())
	if err != nil {
		return err
	}
	p := &forecastPrinter{out: bufio.NewWriter(output.Stdout), json: c.JSON}
	if c.JSON {
		p.out.Reset(output.ExactOut())
	}
	if c.readsFile() {
		err = c.forecastFile(ctx, options, at, p)
	} else {
		err = c.With(func(cl *client.Client) error { return c.forecastDevice(ctx, cl, options, at, p) })
	}
	return p.finish(err)
}

func (c *ForecastCmd) forecastOptions() (o forecast.Options, err error) {
	if o.Horizon, err = positiveLength("horizon", c.Horizon); err != nil {
		return o, err
	}
	if o.Step, err = positiveLength("step", c.Step); err != nil {
		return o, err
	}
	if c.Below != nil {
		o.Threshold = &forecast.Threshold{Value: *c.Below}
	} else if c.Above != nil {
		o.Threshold = &forecast.Threshold{Value: *c.Above, Above: true}
	}
	o.Kind = forecast.Kind(c.Kind)
	return o, o.Validate()
}

var dataExtensions = strings.Fields(".csv .tsv .txt .json .ndjson .jsonl .xlsx .parquet .lp .gz .xz .zst .bz2 .zip")

// readsFile reports whether the argument is meant as a file, even if that does not exist.
func (c *ForecastCmd) readsFile() bool {
	info, err := os.Stat(c.Source)
	return err == nil && !info.IsDir() || c.Source == "-" || strings.ContainsRune(c.Source, filepath.Separator) ||
		slices.Contains(dataExtensions, strings.ToLower(filepath.Ext(c.Source)))
}

func (c *ForecastCmd) forecastDevice(ctx context.Context, cl *client.Client, o forecast.Options, at time.Time, p *forecastPrinter) error {
	if len(c.Value) > 0 || !reflect.DeepEqual(c.fileFlags, defaultFileFlags) {
		return fmt.Errorf("there is no file %s, and the Input and Mapping flags do not apply to a device: select its sensors with --sensor", c.Source)
	}
	d, err := cl.Device(ctx, c.Source)
	if errors.Is(err, v1.ErrNotFound) {
		return fmt.Errorf("%s is neither a file nor a device: sluice device list shows the devices", c.Source)
	} else if err != nil {
		return err
	}
	sensors := c.Sensor
	for _, r := range d.Latest {
		if len(c.Sensor) == 0 && r.Text == nil {
			sensors = append(sensors, r.Sensor)
		}
	}
	if len(sensors) == 0 {
		return fmt.Errorf("device %s has no numeric readings", c.Source)
	}
	for _, sensor := range sensors {
		f, err := cl.Forecast(ctx, client.ForecastQuery{
			Device: c.Source, Sensor: sensor, Horizon: o.Horizon, Step: o.Step, Below: c.Below, Above: c.Above, Kind: c.Kind, At: at,
		})
		if refused, ok := errors.AsType[*client.Error](err); ok && (errors.Is(err, v1.ErrInvalid) || errors.Is(err, v1.ErrNotFound)) {
			err = p.skip(c.Source, sensor, refused.Detail)
		} else if err == nil {
			err = p.print(&f)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
