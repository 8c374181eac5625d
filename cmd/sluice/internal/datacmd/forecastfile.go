package datacmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/anomaly/forecast"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/importreport"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/seriesfile"
	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/internal/features/query"
	"github.com/sluice-iot/sluice/internal/lib/nearest"
)

// forecastReadingsMax bounds the readings in memory, at 16 bytes each.
const forecastReadingsMax = 50_000_000

type seriesName struct{ device, sensor string }

// fileSeries collects the series of a file.
type fileSeries struct {
	wanted []string  // sensors; empty for all
	before time.Time // zero for no limit

	names    []seriesName // in order of appearance
	readings map[seriesName]*forecast.Readings
	sensors  map[string]bool // all that the file has
	total    int
	marked   int // texts and bad values
}

func (c *ForecastCmd) forecastFile(ctx context.Context, o forecast.Options, at time.Time, p *forecastPrinter) error {
	all := &fileSeries{wanted: c.Sensor, before: at, readings: map[seriesName]*forecast.Readings{}, sensors: map[string]bool{}}
	if err := c.readFile(ctx, all); err != nil {
		return err
	}
	if err := all.check(); err != nil {
		return err
	}
	if conflicts := all.sort(); conflicts > 0 {
		fmt.Fprintf(output.Stderr, "readings with the same time and different values are averaged (%s found): if the file has several series, name their column with --device or --map COLUMN=@sensor\n", output.Count(conflicts))
	}
	for _, name := range all.names {
		f, err := forecast.Compute(ctx, *all.readings[name], o)
		if errors.Is(err, forecast.ErrInvalid) {
			err = p.skip(name.device, name.sensor, err.Error())
		} else if err == nil {
			err = p.print(new(query.ForecastOf(name.device, name.sensor, f)))
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

func (c *ForecastCmd) readFile(ctx context.Context, into *fileSeries) error {
	input := inputFlags{File: c.Source, fileFlags: c.fileFlags}
	opt, err := input.options(c.Value)
	if err != nil {
		return err
	}
	src, err := seriesfile.Open(opt)
	if err != nil {
		return err
	}
	defer src.Close()
	if err := input.understood(new(strings.Builder), src); err != nil { // for --save-format
		return err
	}
	for _, note := range src.Notes {
		fmt.Fprintln(output.Stderr, note)
	}
	rows, err := src.Rows()
	if err != nil {
		return err
	}
	defer rows.Close()
	report := &importreport.Lines{W: output.Stderr, Unit: src.Unit(), What: "with skipped data"}
	defer report.End()
	var row datafile.Row
	for untimed := int64(0); ; {
		if err := cmp.Or(rows.Next(&row), ctx.Err()); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if row.Err != nil {
			report.Bad(row.Line, row.Err.Error())
		}
		if row.Blank || row.Err != nil {
			continue
		}
		for _, bad := range row.Bad {
			report.Bad(row.Line, bad)
		}
		if !row.Timed {
			if untimed == 0 && c.Time != datafile.NoTime {
				fmt.Fprintln(output.Stderr, "no time column found, assuming one line per minute: specify the column with --time and its format with --time-layout")
			}
			row.Time, untimed = untimed*countedStep, untimed+1
		}
		if err := into.add(&row); err != nil {
			return err
		}
	}
}

func (s *fileSeries) add(row *datafile.Row) error {
	s.marked += len(row.Marked)
	for i := range row.Values {
		v := &row.Values[i]
		if !s.sensors[v.Sensor] {
			s.sensors[strings.Clone(v.Sensor)] = true
		}
		if len(s.wanted) > 0 && !slices.Contains(s.wanted, v.Sensor) || !s.before.IsZero() && row.Time >= s.before.UnixMicro() {
			continue
		}
		list := s.readings[seriesName{row.Device, v.Sensor}]
		if list == nil {
			name := seriesName{strings.Clone(row.Device), strings.Clone(v.Sensor)}
			list = new(forecast.Readings)
			s.names, s.readings[name] = append(s.names, name), list
		}
		if s.total++; s.total > forecastReadingsMax {
			return fmt.Errorf("the file has more than %s readings: select fewer with --sensor or --time-from", output.Count(forecastReadingsMax))
		}
		*list = append(*list, forecast.Reading{Time: row.Time, Value: v.Float()})
	}
	return nil
}

// sort orders each series by time. It returns how many readings contradict an earlier one of the same time.
func (s *fileSeries) sort() (conflicts int) {
	for _, list := range s.readings {
		readings := *list
		slices.SortStableFunc(readings, func(a, b forecast.Reading) int { return cmp.Compare(a.Time, b.Time) })
		for i := 1; i < len(readings); i++ {
			if readings[i].Time == readings[i-1].Time && readings[i].Value != readings[i-1].Value {
				conflicts++
			}
		}
	}
	return conflicts
}

// check explains why something that was asked for is missing.
func (s *fileSeries) check() error {
	if s.marked > 0 {
		fmt.Fprintf(output.Stderr, "text states and bad values are not forecast: %s ignored\n", output.Count(s.marked))
	}
	if len(s.sensors) == 0 {
		return errors.New("no usable readings: check --time and --value")
	}
	for _, sensor := range s.wanted {
		if !s.sensors[sensor] {
			return fmt.Errorf("the file has no numeric sensor %q: the closest name is %q", sensor, nearest.Name(sensor, slices.Values(slices.Sorted(maps.Keys(s.sensors)))))
		}
	}
	if s.total == 0 {
		return fmt.Errorf("the file has no readings before %s", s.before.UTC().Format(time.RFC3339))
	}
	return nil
}
