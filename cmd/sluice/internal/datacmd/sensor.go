package datacmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/telemetry"
)

// SensorCmd is the command "sluice sensor".
type SensorCmd struct {
	List    sensorListCmd    `cmd:"" role:"viewer" help:"List all sensors, with their declared or assumed types."`
	Suggest sensorSuggestCmd `cmd:"" role:"viewer" help:"Print declarations for sluice apply, derived from stored readings."`
}

type sensorSelection struct {
	connect.APIFlags
	Sensor []string `arg:"" optional:"" sep:"none" help:"Names or patterns with *; default: all sensors."`
}

func (c *sensorSelection) read(ctx context.Context, cl *client.Client) (v1.SensorList, error) {
	list, err := cl.Sensors(ctx)
	if list.Truncated {
		fmt.Fprintf(output.Stderr, "warning: only the %d sensors with the most series are included\n", sensor.ListedMax)
	}
	if err != nil || len(c.Sensor) == 0 {
		return list, err
	}
	list.Sensors = slices.DeleteFunc(list.Sensors, func(s v1.Sensor) bool {
		return !slices.ContainsFunc(c.Sensor, func(pattern string) bool { return filter.Like(pattern, s.Name) })
	})
	if len(list.Sensors) == 0 {
		return list, fmt.Errorf("no sensor matches %q: see sluice sensor list", c.Sensor)
	}
	return list, nil
}

type sensorListCmd struct {
	sensorSelection
	JSON bool `name:"json" help:"Print JSON."`
}

func (c *sensorListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		list, err := c.read(ctx, cl)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, list)
		}
		t := output.NewTable(output.Stdout, "SENSOR", "TYPE", "UNIT", ">MIN", ">MAX", ">MIN CHANGE", "INTERVAL", ">SERIES", ">STALE", "DECLARED BY")
		for _, s := range list.Sensors {
			if s.Assumed {
				s.Type += " (assumed)"
			}
			t.Row(s.Name, s.Type, cmp.Or(strings.Join(s.Units, ", "), "-"), optionalNumber(s.Min), optionalNumber(s.Max), optionalNumber(&s.MinChange),
				cmp.Or(s.Interval, "-"), output.Count(s.Series), output.Count(s.Stale), cmp.Or(s.Setting, "-"))
		}
		return t.Flush()
	})
}

func optionalNumber(x *float64) string {
	if x == nil {
		return "-"
	}
	return strconv.FormatFloat(*x, 'g', -1, 64)
}

type sensorSuggestCmd struct {
	sensorSelection
	Readings int `default:"10000" help:"Number of the latest readings to examine, in each of up to five series of a sensor."`
	Limit    int `default:"100" help:"Maximum number of sensors; those with the most series come first."`
}

func (c *sensorSuggestCmd) Run(ctx context.Context) error {
	if c.Readings < 1 || c.Limit < 1 {
		return errors.New("--readings and --limit must be positive")
	}
	return c.With(func(cl *client.Client) error {
		list, err := c.read(ctx, cl)
		if err != nil {
			return err
		}
		open := slices.DeleteFunc(list.Sensors, func(s v1.Sensor) bool { return s.Setting != "" })
		slices.SortStableFunc(open, func(a, b v1.Sensor) int { return b.Series - a.Series })
		for i := range min(len(open), c.Limit) {
			if err := c.suggest(ctx, cl, &open[i]); err != nil {
				return fmt.Errorf("sensor %q: %w", open[i].Name, err)
			}
		}
		fmt.Fprintf(output.Stderr, "examined %d of %d undeclared sensors: check the suggestions before you apply them\n", min(len(open), c.Limit), len(open))
		return nil
	})
}

func (c *sensorSuggestCmd) history(ctx context.Context, cl *client.Client, series v1.SeriesName, isState bool) (h interpret.History, _ error) {
	q := client.ReadingsQuery{Device: series.DeviceID, Sensor: series.Sensor, Desc: true, Include: telemetry.QualityText, Page: min(c.Readings, listing.PageMax)}
	for r, err := range cl.Readings(ctx, q) {
		if err != nil {
			return h, err
		}
		if r.Quality&telemetry.QualityText == 0 {
			h.Values = append(h.Values, float64(r.Value))
		} else if !isState {
			continue
		}
		h.Times = append(h.Times, int64(r.Time))
		if len(h.Times) == c.Readings {
			break
		}
	}
	slices.Reverse(h.Times)
	slices.Reverse(h.Values)
	return h, nil
}

func (c *sensorSuggestCmd) suggest(ctx context.Context, cl *client.Client, s *v1.Sensor) (err error) {
	histories := make([]interpret.History, len(s.Examples))
	for i, series := range s.Examples {
		if histories[i], err = c.history(ctx, cl, series, s.Type == string(sensor.Discrete)); err != nil {
			return err
		}
	}
	d, evidence := interpret.Suggest(s.Name, s.Type == string(sensor.Discrete), histories, time.Now().UnixMicro())
	if len(s.Units) == 1 {
		d.Unit = s.Units[0]
	} else if len(s.Units) > 1 {
		evidence = append(evidence, fmt.Sprintf("no unit: devices report %q, so declare each kind of device separately", s.Units))
	}
	comment := fmt.Sprintf("# %q: %s\n", s.Name, strings.Join(evidence, "\n# "))
	if d.Type == "" {
		fmt.Fprint(output.Stderr, comment)
		return nil
	}
	spec, err := json.MarshalIndent(d, "  ", "  ") // JSON is valid YAML, and quotes every name
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(output.Stdout, "---\n%skind: sensor\nname: %q\nspec:\n  %s\n", comment, sensorSettingName(s.Name), spec)
	return err
}

var notInSettingName = regexp.MustCompile(`[^A-Za-z0-9._-]+|^[._-]+`)

// sensorSettingName returns a valid name, which differs between sensors.
func sensorSettingName(name string) string {
	const bytesMax = 48
	valid := notInSettingName.ReplaceAllString(name, "")
	if valid == name && len(name) <= bytesMax {
		return name
	}
	return fmt.Sprintf("sensor-%.*s-%08x", bytesMax, valid, uint32(xxhash.Sum64String(name)))
}
