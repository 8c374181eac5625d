package modelcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/anomaly/scoring"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/importreport"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/seriesfile"
	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/store"
)

// fileReadingsMax bounds the memory for a file to about 2 GB.
const fileReadingsMax = 50_000_000

// fileFlags say what cannot be detected in a file. The format file of sluice import has the rest.
type fileFlags struct {
	DeviceColumn string   `group:"File:" placeholder:"COLUMN" help:"Device id column, or a template such as engine-{unit}; default: device_id, device or id."`
	Time         string   `group:"File:" placeholder:"COLUMN" help:"Time column, a template such as {date} {time}, or none; default: detected by name and content."`
	TimeZone     string   `group:"File:" placeholder:"ZONE" help:"Time zone for times without one; default: UTC."`
	Columns      []string `group:"File:" placeholder:"NAME" help:"Column names of a file without a header."`
	FormatFile   string   `group:"File:" placeholder:"FILE" help:"Use a format description written by sluice import --save-format."`
}

type reading struct {
	time   int64
	value  float64
	sensor int
}

// file is the readings of a file, in memory.
type file struct {
	names    []string // of the sensors, in order of appearance
	numbers  map[string]int
	columns  []datafile.Column
	readings map[string][]reading // by device, in time order
	count    int
}

func (f *fileFlags) openFile(path string, wanted []string) (*datafile.File, error) {
	opt := datafile.Options{Path: path, Stdin: os.Stdin, NoHeader: len(f.Columns) > 0, Names: f.Columns}
	opt.Device, opt.Time, opt.TimeZone = f.DeviceColumn, f.Time, f.TimeZone
	if f.FormatFile != "" {
		if f.DeviceColumn+f.Time+f.TimeZone != "" || len(f.Columns) > 0 {
			return nil, errors.New("--format-file cannot be combined with other flags for the file: change the format file instead")
		}
		format, err := datafile.Load(f.FormatFile)
		if err != nil {
			return nil, err
		}
		opt.Format, opt.Complete, opt.Fixed = *format, true, true
	} else if len(wanted) > 0 && path != "-" {
		// Named columns are read even if they look like labels or row numbers. This fails if sensors are not columns.
		named := opt
		named.Sensors = wanted
		if src, err := seriesfile.Open(named); err == nil {
			return src, nil
		}
	}
	return seriesfile.Open(opt)
}

// readFile keeps only the given devices and sensors; nil is all.
func (f *fileFlags) readFile(path string, devices, wanted []string) (*file, error) {
	src, err := f.openFile(path, wanted)
	if err != nil {
		return nil, err
	}
	defer src.Close()
	for _, note := range src.Notes {
		fmt.Fprintln(output.Stderr, note)
	}
	out := &file{numbers: map[string]int{}, columns: src.Format.Columns, readings: map[string][]reading{}}
	if err := out.load(src, devices); err != nil {
		return nil, err
	}
	for _, id := range devices {
		if out.readings[id] == nil {
			return nil, fmt.Errorf("%s has no readings of device %q: to name the column with the device ids, use --device-column", src.Name(), id)
		}
	}
	if out.count == 0 {
		return nil, fmt.Errorf("%s has no readings", src.Name())
	}
	if repeats := out.sort(); repeats > 0 {
		warn("ignoring %s readings that repeat the device, time and sensor of an earlier one: check --device-column and --time", output.Count(repeats))
	}
	return out, nil
}

func (f *file) load(src *datafile.File, devices []string) error {
	rows, err := src.Rows()
	if err != nil {
		return err
	}
	defer rows.Close()
	report := &importreport.Lines{W: output.Stderr, Unit: src.Unit(), What: "with skipped data"}
	defer report.End()
	var row datafile.Row
	for n := int64(0); ; {
		if err := rows.Next(&row); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		} else if row.Blank {
			continue
		}
		if row.Err != nil {
			row.Bad, row.Values = []string{row.Err.Error()}, nil
		}
		for _, reason := range row.Bad {
			report.Bad(row.Line, reason)
		}
		if !row.Timed { // as in sluice detect
			row.Time = n * time.Minute.Microseconds()
		}
		if n++; len(devices) == 0 || slices.Contains(devices, row.Device) {
			f.add(&row)
		}
		if f.count > fileReadingsMax {
			return fmt.Errorf("%s has more than %s readings: split it, or import it and read the history", src.Name(), output.Count(fileReadingsMax))
		}
	}
}

func (f *file) add(row *datafile.Row) {
	if len(row.Values) == 0 {
		return
	}
	readings := f.readings[row.Device]
	for i := range row.Values {
		v := &row.Values[i]
		number, known := f.numbers[v.Sensor]
		if !known {
			number, f.names = len(f.names), append(f.names, strings.Clone(v.Sensor))
			f.numbers[f.names[number]] = number
		}
		readings = append(readings, reading{row.Time, v.Float(), number})
	}
	f.readings[strings.Clone(row.Device)], f.count = readings, f.count+len(row.Values)
}

// sort returns the number of readings that a stream will ignore.
func (f *file) sort() (repeats int) {
	compare := func(a, b reading) int { return cmp.Or(cmp.Compare(a.time, b.time), a.sensor-b.sensor) }
	for _, readings := range f.readings {
		slices.SortStableFunc(readings, compare)
		for i := 1; i < len(readings); i++ {
			if compare(readings[i-1], readings[i]) == 0 {
				repeats++
			}
		}
	}
	return repeats
}

func (f *file) devices() []string { return slices.Sorted(maps.Keys(f.readings)) }

// sensors are in the order of the columns.
func (f *file) sensors(context.Context, period) ([]string, error) {
	column := func(sensor string) int {
		return slices.IndexFunc(f.columns, func(c datafile.Column) bool { return c.Is == sensor })
	}
	return slices.SortedStableFunc(slices.Values(f.names), func(a, b string) int { return column(a) - column(b) }), nil
}

func (f *file) scan(_ context.Context, device string, features *scoring.Features, p period, add func(*scoring.Stream, *store.Point) error) (*scoring.Stream, error) {
	for _, sensor := range features.Sensors {
		if _, ok := f.numbers[sensor]; !ok {
			return nil, fmt.Errorf("the file has no numbers for sensor %q, only for %s", sensor, abridge(f.names))
		}
	}
	s := features.NewStream()
	for _, r := range f.readings[device] {
		if r.time >= p.to {
			break
		}
		if err := add(s, &store.Point{Time: r.time, Sensor: f.names[r.sensor], Value: r.value}); err != nil {
			return nil, err
		}
	}
	return s, nil
}
