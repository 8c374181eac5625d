package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// once runs a step of the preparation unless an earlier run has completed it.
func (s *systems) once(name string, step func() error) error {
	marker := filepath.Join(s.dir, name+".done")
	if _, err := os.Stat(marker); err == nil {
		return nil
	}
	fmt.Fprintln(os.Stderr, "preparing", filepath.Join(s.dir, name))
	if err := step(); err != nil {
		return fmt.Errorf("prepare %s: %w (remove %s before retrying)", name, err, s.dir)
	}
	return os.WriteFile(marker, nil, 0o600)
}

// loadSluice returns when all rows are in files.
func (s *systems) loadSluice(ctx context.Context, d *dataSet) error {
	const batch = 10_000
	cl, err := s.node.Client()
	if err != nil {
		return err
	}
	defer cl.Close()
	var body []byte
	left := d.devices * d.reports
	for m := range d.messages {
		body = d.appendJSON(body, &m)
		if left--; left%batch != 0 {
			continue
		}
		counts, err := cl.Publish(ctx, body, "")
		if err != nil {
			return err
		}
		if counts.Applied != counts.Received {
			return fmt.Errorf("not all messages were applied: %+v", counts)
		}
		body = make([]byte, 0, cap(body))
	}
	return s.waitFlushed(ctx)
}

func (s *systems) waitFlushed(ctx context.Context) error {
	cl, err := s.node.Client()
	if err != nil {
		return err
	}
	defer cl.Close()
	for retry.Wait(ctx, time.Second) {
		if ledger, err := cl.Ledger(ctx); err != nil || ledger.Totals.Pending == 0 {
			return err
		}
	}
	return ctx.Err()
}

// loadRivals imports the data set into VictoriaMetrics and DuckDB through a temporary CSV file.
func (s *systems) loadRivals(ctx context.Context, d *dataSet) error {
	f, err := os.Create(filepath.Join(s.dir, "readings.csv"))
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	w := bufio.NewWriterSize(f, 1<<20)
	for m := range d.messages {
		_, _ = w.Write(d.appendCSV(w.AvailableBuffer(), &m)) // Flush reports errors
	}
	if err := errors.Join(w.Flush(), f.Close()); err != nil {
		return err
	}
	if err := s.loadVictoria(ctx, d, f.Name()); err != nil {
		return err
	}
	sql := fmt.Sprintf(`create or replace table readings as
		select make_timestamp(time * 1000) as time, device_id, sensor, value, site
		from (unpivot read_csv('%s', header = false, names = ['time', 'device_id', 'site', '%s']) on %s into name sensor value value)`,
		f.Name(), strings.Join(d.sensors[:], "', '"), strings.Join(d.sensors[:], ", "))
	_, _, err = output(exec.CommandContext(ctx, s.opt.duckdb, s.duckFile(), "-c", sql))
	return err
}

func (s *systems) loadVictoria(ctx context.Context, d *dataSet, file string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	format := "1:time:unix_ms,2:label:device_id,3:label:site"
	for i, name := range d.sensors {
		format += fmt.Sprintf(",%d:metric:%s", 4+i, name)
	}
	if _, _, err := request(ctx, http.MethodPost, s.victoriaURL+"/api/v1/import/csv?format="+format, f); err != nil {
		return err
	}
	for _, path := range []string{"/internal/force_flush", "/internal/force_merge"} {
		if _, _, err := request(ctx, http.MethodGet, s.victoriaURL+path, nil); err != nil {
			return err
		}
	}
	return nil
}
