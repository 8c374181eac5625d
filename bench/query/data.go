package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/bench/devcluster"
	"github.com/sluice-iot/sluice/internal/retry"
)

// The data set: every device reports four sensors four times an hour.
const (
	devices  = 150
	days     = 365
	interval = 15 * time.Minute
	reports  = int(days * 24 * time.Hour / interval)
	readings = devices * reports * 4
)

var firstDay = time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)

func deviceID(i int) string { return fmt.Sprintf("room-%03d", i) }

// generate writes the data set as CSV, in order of time.
func generate(path string) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(f, 1<<20)
	_, _ = w.WriteString("time,device_id,temperature,humidity,co2,energy\n") // Flush reports errors
	random := rand.New(rand.NewPCG(1, 2))
	var energy [devices]float64
	var line []byte
	number := func(v float64, decimals int) { line = strconv.AppendFloat(append(line, ','), v, 'f', decimals, 64) }
	for n := range reports {
		at := firstDay.Add(time.Duration(n) * interval)
		day, year := math.Sin(2*math.Pi*float64(n*days)/float64(reports)), math.Sin(2*math.Pi*float64(n)/float64(reports))
		for d := range devices {
			line = append(append(strconv.AppendInt(line[:0], at.Unix(), 10), ','), deviceID(d)...)
			number(18+float64(d%7)+2*day+3*year+0.2*random.NormFloat64(), 2)
			number(45+5*day-8*year+random.NormFloat64(), 1)
			number(600+150*day+10*random.NormFloat64(), 0)
			energy[d] += 0.1 + 0.05*random.Float64()
			number(energy[d], 3)
			_, _ = w.Write(append(line, '\n'))
		}
	}
	return errors.Join(w.Flush(), f.Close())
}

// once runs a step of the preparation unless an earlier run has completed it.
func (s *systems) once(name string, step func() error) error {
	marker := filepath.Join(s.opt.dir, name+".done")
	if _, err := os.Stat(marker); err == nil {
		return nil
	}
	fmt.Fprintln(os.Stderr, "preparing", name)
	if err := step(); err != nil {
		return fmt.Errorf("prepare %s: %w (remove %s before retrying)", name, err, s.opt.dir)
	}
	return os.WriteFile(marker, nil, 0o600)
}

// load imports the data set into the systems that lack it.
func (s *systems) load(ctx context.Context) error {
	file := filepath.Join(s.opt.dir, "readings.csv")
	if err := s.once("csv", func() error { return generate(file) }); err != nil {
		return err
	}
	if err := s.once("sluice", func() error { return s.loadSluice(ctx, file) }); err != nil {
		return err
	}
	if err := s.once("victoria", func() error { return s.loadVictoria(ctx, file) }); err != nil {
		return err
	}
	return s.once("duckdb", func() error {
		_, _, err := output(exec.CommandContext(ctx, s.opt.duckdb, s.duckFile(), "-c", `create or replace table readings as
			select make_timestamp(time * 1000000) as time, device_id, sensor, value
			from (unpivot read_csv('`+file+`') on temperature, humidity, co2, energy into name sensor value value)`))
		return err
	})
}

// loadSluice returns when all rows are in files.
func (s *systems) loadSluice(ctx context.Context, file string) error {
	if _, _, err := output(exec.CommandContext(ctx, s.opt.sluice, "import", file, "--no-verify", "--api", s.node.URL())); err != nil {
		return err
	}
	cl, err := s.node.Client()
	if err != nil {
		return err
	}
	for retry.Wait(ctx, time.Second) {
		m, err := devcluster.Metrics(ctx, cl)
		if err != nil || m["sluice_parquet_rows"] >= float64(readings) {
			return err
		}
	}
	return ctx.Err()
}

func (s *systems) loadVictoria(ctx context.Context, file string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	rows := bufio.NewReader(f)
	if _, err := rows.ReadString('\n'); err != nil { // the importer takes no header
		return err
	}
	const format = "1:time:unix_s,2:label:device_id,3:metric:temperature,4:metric:humidity,5:metric:co2,6:metric:energy"
	if _, _, err := request(ctx, http.MethodPost, s.victoriaURL+"/api/v1/import/csv?format="+format, rows); err != nil {
		return err
	}
	for _, path := range []string{"/internal/force_flush", "/internal/force_merge"} {
		if _, _, err := request(ctx, http.MethodGet, s.victoriaURL+path, nil); err != nil {
			return err
		}
	}
	return nil
}
