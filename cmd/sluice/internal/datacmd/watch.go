package datacmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

type maintenanceCmd struct {
	connect.APIFlags
	Device string        `arg:"" help:"Device id."`
	For    time.Duration `placeholder:"DURATION" help:"Duration from now, such as 2h or 90m."`
	To     string        `placeholder:"TIME" help:"End time: RFC 3339 or a date."`
	Clear  bool          `help:"End the maintenance window early."`
}

func (maintenanceCmd) Help() string {
	return "A maintenance window starts immediately and ends automatically, after at most 366 days. Readings are still stored, scored and used for learning, but no anomalies are raised."
}

func (c *maintenanceCmd) Run(ctx context.Context) error {
	until, err := c.until(time.Now())
	if err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		if c.Clear {
			if err := cl.EndMaintenance(ctx, c.Device); err != nil {
				return err
			}
			fmt.Fprintf(output.Stdout, "%s raises anomalies again\n", c.Device)
			return nil
		}
		if err := cl.Maintain(ctx, c.Device, until); err != nil {
			return err
		}
		fmt.Fprintf(output.Stdout, "%s raises no anomalies until %s\n", c.Device, until.UTC().Format(time.RFC3339))
		return nil
	})
}

func (c *maintenanceCmd) until(now time.Time) (time.Time, error) {
	given := 0
	for _, set := range []bool{c.For != 0, c.To != "", c.Clear} {
		if set {
			given++
		}
	}
	if given != 1 {
		return now, errors.New("use one of --for 2h, --to TIME and --clear")
	}
	until := now.Add(c.For)
	if c.To != "" {
		var err error
		if until, err = flagvalue.ParseFutureTime(c.To, now, time.UTC); err != nil {
			return now, fmt.Errorf("to: %w", err)
		}
	}
	if !c.Clear && !until.After(now) {
		return now, fmt.Errorf("maintenance end time %s is in the past: specify a later time, or --clear to end maintenance", until.UTC().Format(time.RFC3339))
	}
	return until, nil
}

type targetCmd struct {
	connect.APIFlags
	Value *float64 `arg:"" optional:"" help:"False alarms per device per 30 days, 0.001 to 10000; omit to show the current target."`
}

func (c *targetCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		if c.Value != nil {
			if err := cl.SetTarget(ctx, *c.Value); err != nil {
				return err
			}
		}
		s, err := cl.WatchSettings(ctx)
		if err != nil {
			return err
		}
		fmt.Fprintf(output.Stdout, "%v false alarms per device in 30 days\n", float64(s.AlarmsPerDeviceMonth))
		tellBehind(&s)
		return nil
	})
}

type endAfterCmd struct {
	connect.APIFlags
	Value string `arg:"" optional:"" help:"3d to 365d, or never; omit to show the current setting."`
}

func (c *endAfterCmd) Run(ctx context.Context) error {
	after, err := v1.ParseEndAfter(c.Value)
	if err != nil && c.Value != "" {
		return err
	}
	return c.With(func(cl *client.Client) error {
		if c.Value != "" {
			if err := cl.SetEndAfter(ctx, after); err != nil {
				return err
			}
		}
		s, err := cl.WatchSettings(ctx)
		if err != nil {
			return err
		}
		if s.EndAfter == "" || s.EndAfter == v1.FormatEndAfter(0) {
			fmt.Fprintln(output.Stdout, "a critical anomaly never ends until it recovers or is accepted")
		} else {
			fmt.Fprintf(output.Stdout, "a critical anomaly ends as not recovered when it has been steady for %s\n", s.EndAfter)
		}
		tellBehind(&s)
		return nil
	})
}

// tellBehind says, beside the output, that not all shards follow yet.
func tellBehind(s *v1.WatchSettings) {
	if n := len(s.Behind); n > 0 {
		fmt.Fprintf(output.Stderr, "saved, but not yet applied on %d shards; they will catch up automatically: %s\n", n, s.Behind[0].Reason)
	}
}

type rangeCmd struct {
	connect.APIFlags
	Sensor string   `arg:"" optional:"" help:"Sensor name, applying to all devices; omit to list the ranges."`
	Min    *float64 `help:"Minimum value that the sensor can measure."`
	Max    *float64 `help:"Maximum value that the sensor can measure."`
	Clear  bool     `help:"Remove the sensor's range."`
	JSON   bool     `name:"json" help:"Print JSON."`
}

func (c *rangeCmd) Run(ctx context.Context) error {
	set := c.Min != nil || c.Max != nil
	switch {
	case set && (c.Min == nil || c.Max == nil):
		return errors.New("--min and --max must be used together")
	case set && c.Clear:
		return errors.New("use --min and --max, or --clear")
	case (set || c.Clear) && c.Sensor == "":
		return errors.New("no sensor specified: use sluice anomalies range temperature --min=-40 --max=125, for example")
	}
	return c.With(func(cl *client.Client) error {
		var err error
		switch {
		case set:
			err = cl.SetRange(ctx, v1.SensorRange{Sensor: c.Sensor, Min: v1.Float(*c.Min), Max: v1.Float(*c.Max)})
		case c.Clear:
			err = cl.ClearRange(ctx, c.Sensor)
		}
		if err != nil {
			return err
		}
		return c.list(ctx, cl)
	})
}

func (c *rangeCmd) list(ctx context.Context, cl *client.Client) error {
	s, err := cl.WatchSettings(ctx)
	if err != nil {
		return err
	}
	tellBehind(&s)
	if c.JSON {
		return output.JSON(output.Stdout, s.Ranges)
	}
	t := output.NewTable(output.Stdout, "SENSOR", ">MIN", ">MAX")
	for _, r := range s.Ranges {
		t.Row(r.Sensor, strconv.FormatFloat(float64(r.Min), 'g', -1, 64), strconv.FormatFloat(float64(r.Max), 'g', -1, 64))
	}
	return t.Flush()
}

type minChangeCmd struct {
	connect.APIFlags
	Sensor string   `arg:"" optional:"" help:"Sensor name, applying to all devices; omit to list the settings."`
	Change *float64 `arg:"" optional:"" help:"Smallest change that may raise an anomaly, in the unit of the sensor; 0 removes the setting."`
	JSON   bool     `name:"json" help:"Print JSON."`
}

func (c *minChangeCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		if c.Change != nil {
			if err := cl.SetMinChange(ctx, c.Sensor, *c.Change); err != nil {
				return err
			}
		}
		s, err := cl.WatchSettings(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, maps.Collect(maps.All(s.MinChanges)))
		}
		t := output.NewTable(output.Stdout, "SENSOR", ">MIN CHANGE")
		for _, sensor := range slices.Sorted(maps.Keys(s.MinChanges)) {
			t.Row(sensor, strconv.FormatFloat(s.MinChanges[sensor], 'g', -1, 64))
		}
		return t.Flush()
	})
}
