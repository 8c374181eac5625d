package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	truckWorkers     = 4
	truckIdlePercent = 5 // of a core; one merge takes more
)

// compareTrucks loads the trucks into empty servers, one after the other.
func compareTrucks(ctx context.Context, opt *options) (err error) {
	s := &systems{opt: opt, dir: filepath.Join(opt.dir, "trucks")}
	if err := os.RemoveAll(s.dir); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.stop(), os.RemoveAll(s.dir)) }()
	if err := s.startSluice(ctx, 1); err != nil {
		return err
	}
	var profile errgroup.Group
	profile.Go(func() error { return s.profile(ctx, func() error { return retry.Sleep(ctx, time.Second) }) })
	load := newTruckLoad()
	own, err := s.ingest(ctx, "Sluice", load, s.node.PID, s.node.URL(), s.waitFlushed)
	if err := errors.Join(err, profile.Wait()); err != nil {
		return err
	}
	if err := s.checkTrucks(ctx, load); err != nil || opt.alone {
		return err
	}
	if err := s.startVictoria(ctx); err != nil {
		return err
	}
	rival, err := s.ingest(ctx, "VictoriaMetrics", newTruckLoad(), s.victoria.Process.Pid, s.victoriaURL, func(ctx context.Context) error {
		_, _, err := request(ctx, http.MethodGet, s.victoriaURL+"/internal/force_flush", nil)
		return err
	})
	if err == nil {
		fmt.Printf("Sluice needs %.2f times the CPU time of VictoriaMetrics\n", float64(own)/float64(rival))
	}
	return err
}

// ingest prints and returns the CPU time of a server from the first request until it has flushed and is idle.
func (s *systems) ingest(ctx context.Context, name string, load *truckLoad, pid int, url string, flush func(context.Context) error) (time.Duration, error) {
	var peak int64
	var took time.Duration
	cpu, err := cpuDuring(pid, func() error {
		began := time.Now()
		workers, sending := errgroup.WithContext(ctx)
		workers.SetLimit(truckWorkers)
		load.bodies(s.opt.reports, func(body []byte) {
			workers.Go(func() error {
				_, _, err := request(sending, http.MethodPost, url+truckWritePath, bytes.NewReader(body))
				return err
			})
			if memory, err := devcluster.MemoryOf(pid); err == nil {
				peak = max(peak, memory)
			}
		})
		if err := workers.Wait(); err != nil {
			return err
		}
		took = time.Since(began)
		return errors.Join(flush(ctx), waitBelow(ctx, pid, truckIdlePercent))
	})
	if err != nil {
		return 0, fmt.Errorf("load trucks into %s: %w", name, err)
	}
	fmt.Printf("%-16s %d values in %.1f s, CPU %.1f s (%d ns/value), peak memory %d MiB\n",
		name, load.values, took.Seconds(), cpu.Seconds(), cpu.Nanoseconds()/load.values, peak>>20)
	return cpu, nil
}

// checkTrucks compares the number and the exact sum of the values in Sluice's files with the load.
func (s *systems) checkTrucks(ctx context.Context, load *truckLoad) error {
	files := filepath.Join(s.dir, "sluice", "**", "*.parquet")
	sql := fmt.Sprintf("select count(*), sum(round(value * 1e%d)::bigint) from '%s'", truckDecimals, files)
	out, _, err := output(exec.CommandContext(ctx, s.opt.duckdb, "-csv", "-noheader", "-c", sql))
	if err != nil {
		return err
	}
	if got, want := strings.TrimSpace(string(out)), fmt.Sprintf("%d,%d", load.values, load.sum); got != want {
		return fmt.Errorf("the count and sum of the stored values are %s, want %s", got, want)
	}
	return nil
}
