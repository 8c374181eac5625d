package forecasts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/sluice-iot/sluice/anomaly/forecast"
	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
)

const (
	horizon = 48
	season  = 24
)

// Score is the result of one method, averaged over series.
type Score struct {
	MASE       float64 `json:"mase"`
	Coverage80 float64 `json:"coverage_80"` // percent
	Coverage95 float64 `json:"coverage_95"`
	CPUMillis  float64 `json:"cpu_ms_per_series"`
}

// Dataset is the result for one file.
type Dataset struct {
	Name          string `json:"name"`
	Series        int    `json:"series"`
	Sluice        Score  `json:"sluice"`
	SeasonalNaive Score  `json:"seasonal_naive"`
}

// Result is what Run has measured.
type Result struct {
	Datasets []Dataset `json:"datasets"`
}

// Run evaluates a file, or the CSV files of a directory or of its subdirectory forecast.
func Run(ctx context.Context, path string) (*Result, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("open data: %w", err)
	}
	files := []string{path}
	if info.IsDir() {
		if files, _ = filepath.Glob(filepath.Join(path, "forecast", "*.csv*")); len(files) == 0 {
			files, _ = filepath.Glob(filepath.Join(path, "*.csv*"))
		}
		if len(files) == 0 {
			return nil, fmt.Errorf("%s has no CSV files", path)
		}
	}
	var r Result
	for _, file := range files {
		d, err := evaluate(ctx, file)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		r.Datasets = append(r.Datasets, d)
	}
	return &r, nil
}

func evaluate(ctx context.Context, file string) (d Dataset, err error) {
	all, err := read(file)
	if err != nil {
		return d, err
	}
	d.Name, _, _ = strings.Cut(filepath.Base(file), ".")
	d.Series = len(all)
	d.Sluice, err = score(all, func(history forecast.Readings) ([]forecast.Point, error) {
		f, err := forecast.Compute(ctx, history, forecast.Options{Horizon: horizon * time.Hour})
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		return f.Points, nil
	})
	if err == nil {
		d.SeasonalNaive, err = score(all, seasonalNaive)
	}
	return d, err
}

type series struct {
	name     string
	readings forecast.Readings
}

func read(file string) (all []series, err error) {
	src, err := datafile.Open(datafile.Options{Path: file, Judge: true})
	if err != nil {
		return nil, err
	}
	defer src.Close()
	rows, err := src.Rows()
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	index := map[string]int{}
	var row datafile.Row
	for err = rows.Next(&row); err == nil; err = rows.Next(&row) {
		if row.Err != nil || len(row.Bad) > 0 {
			return nil, fmt.Errorf("line %d: %w", row.Line, cmp.Or(row.Err, errors.New(strings.Join(row.Bad, "; "))))
		}
		for i := range row.Values {
			name := row.Device + " " + row.Values[i].Sensor
			if _, ok := index[name]; !ok {
				index[name], all = len(all), append(all, series{name: name})
			}
			s := &all[index[name]]
			s.readings = append(s.readings, forecast.Reading{Time: row.Time, Value: row.Values[i].Float()})
		}
	}
	if !errors.Is(err, io.EOF) {
		return nil, err
	}
	if len(all) == 0 {
		return nil, errors.New("no readings")
	}
	for _, s := range all {
		if err := s.check(); err != nil {
			return nil, fmt.Errorf("series %s: %w", s.name, err)
		}
	}
	return all, nil
}

func (s *series) check() error {
	if len(s.readings) < 3*horizon {
		return fmt.Errorf("%d values, need at least %d", len(s.readings), 3*horizon)
	}
	for i := 1; i < len(s.readings); i++ {
		if s.readings[i].Time-s.readings[i-1].Time != time.Hour.Microseconds() {
			return fmt.Errorf("value %d is not one hour after the previous one", i+1)
		}
	}
	if absolute, _ := seasonalErrors(s.readings[:len(s.readings)-horizon]); absolute == 0 {
		return errors.New("MASE is undefined, because every day of the history is the same")
	}
	return nil
}

// seasonalErrors returns the mean absolute and the root mean square difference between values one season apart.
func seasonalErrors(history forecast.Readings) (absolute, rms float64) {
	n := float64(len(history) - season)
	for i, r := range history[season:] {
		d := r.Value - history[i].Value
		absolute, rms = absolute+math.Abs(d)/n, rms+d*d/n
	}
	return absolute, math.Sqrt(rms)
}

// seasonalNaive repeats the last day, with normal intervals that grow with the square root of the number of days.
func seasonalNaive(history forecast.Readings) ([]forecast.Point, error) {
	_, rms := seasonalErrors(history)
	points := make([]forecast.Point, horizon)
	for h := range points {
		v, sigma := history[len(history)-season+h%season].Value, rms*math.Sqrt(float64(h/season+1))
		points[h] = forecast.Point{Value: v, Low80: v - 1.2816*sigma, High80: v + 1.2816*sigma, Low95: v - 1.96*sigma, High95: v + 1.96*sigma}
	}
	return points, nil
}

func score(all []series, method func(forecast.Readings) ([]forecast.Point, error)) (s Score, err error) {
	began, share := cpuTime(), 1/float64(len(all)*horizon)
	for _, one := range all {
		history := slices.Clip(one.readings[:len(one.readings)-horizon])
		points, err := method(history)
		if err != nil {
			return s, fmt.Errorf("series %s: %w", one.name, err)
		}
		scale, _ := seasonalErrors(history)
		for h, actual := range one.readings[len(history):] {
			p, y := points[h], actual.Value
			s.MASE += share * math.Abs(y-p.Value) / scale
			if p.Low80 <= y && y <= p.High80 {
				s.Coverage80 += 100 * share
			}
			if p.Low95 <= y && y <= p.High95 {
				s.Coverage95 += 100 * share
			}
		}
	}
	s.CPUMillis = 1000 * (cpuTime() - began).Seconds() / float64(len(all))
	return s, nil
}

// cpuTime is that of the process, so it includes garbage collection.
func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // fails only for a wrong argument
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
