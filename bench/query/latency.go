package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/simulate"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/testing/browser"
)

const openDashboards = 10

// measureLatency runs on a new cluster, because the dashboards show the present.
func measureLatency(ctx context.Context, opt *options) (err error) {
	if err := os.MkdirAll(opt.dir, 0o750); err != nil || opt.prepare {
		return err
	}
	s := &systems{opt: opt}
	if s.dir, err = os.MkdirTemp(opt.dir, "latency"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.stop(), os.RemoveAll(s.dir)) }()
	if err := s.startSluice(ctx, opt.nodes); err != nil {
		return err
	}
	_, plots, err := s.openDashboard(ctx)
	if err != nil {
		return err
	}
	// By default, this sends as many messages as half the rate would send in the period of the dashboard.
	load := s.fleetLoad(cmp.Or(opt.devices, fleetDevices))
	load.Duration = opt.duration * 5 / 2
	full, err := bench.Run(ctx, load)
	if err != nil {
		return err
	}
	fmt.Printf("\n%d devices sustain %.0f messages/s for %v. At half that rate:\n", load.Connections*load.Devices, full.Rate(), load.Duration)
	load.Rate = full.Rate() / 2
	load.Duration = opt.duration
	// Compactions that were deferred under full load would raise the first baseline.
	if _, err := bench.Run(ctx, load); err != nil {
		return err
	}
	plots = slices.Repeat(plots, openDashboards)
	return errors.Join(compareLatency(ctx, load, plots, opt.rounds), s.profile(ctx, func() error {
		_, err := publishWatched(ctx, load, plots)
		return err
	}))
}

// fleetLoad publishes the messages of simulated devices, with the connections and the larger window of `make bench`.
func (s *systems) fleetLoad(devices int) bench.Load {
	const connections, window = 50, 80
	fleet := simulate.NewFleet(simulate.Config{Devices: devices, Sites: sites, FaultEvery: 7 * day})
	load := bench.Load{Connections: connections, Window: window, Devices: devices / connections, Source: fleet}
	for _, n := range s.cluster.Nodes() {
		load.Addrs = append(load.Addrs, n.MQTT)
	}
	return load
}

func compareLatency(ctx context.Context, load bench.Load, plots []string, rounds int) error {
	fmt.Printf("%12s%12s%10s%10s%12s%10s%18s\n", "Open panels", "Messages/s", "p50, ms", "p99, ms", "Refreshes", "Failed", "Slowest panel, s")
	var p99 [2][]time.Duration
	var failed verdicts
	for range rounds {
		for i, open := range [][]string{nil, plots} {
			latency, err := publishWatched(ctx, load, open)
			failed.endRow("latency", err)
			p99[i] = append(p99[i], latency)
		}
	}
	slices.Sort(p99[0])
	slices.Sort(p99[1])
	without, with := p99[0][rounds/2], p99[1][rounds/2]
	fmt.Printf("Median p99 of PUBACK: %v without dashboards, %v with %d, ratio %.2f\n",
		without, with, openDashboards, with.Seconds()/without.Seconds())
	return errors.Join(failed...)
}

// publishWatched publishes while plots refresh, prints the figures of a row and returns the p99. Every refresh must succeed.
func publishWatched(ctx context.Context, load bench.Load, plots []string) (time.Duration, error) {
	var v viewers
	var wg sync.WaitGroup
	end := time.Now().Add(load.Duration)
	for i, url := range plots {
		dashboard := i * openDashboards / len(plots)
		wg.Go(func() { v.poll(ctx, url, time.Duration(dashboard)*time.Second/2, end) })
	}
	res, err := bench.Run(ctx, load)
	wg.Wait()
	if err != nil {
		return 0, err
	}
	p50, p99 := res.Latency.ValueAtQuantile(50), res.Latency.ValueAtQuantile(99)
	fmt.Printf("%12d%12.0f%10.1f%10.1f%12d%10d%18.2f", len(plots), res.Rate(), float64(p50)/1000, float64(p99)/1000, v.refreshes, v.failures, v.slowest.Seconds())
	if res.Acked != res.Published {
		err = fmt.Errorf("only %d of %d messages were acknowledged", res.Acked, res.Published)
	}
	return time.Duration(p99) * time.Microsecond, errors.Join(err, v.lastErr)
}

// viewers counts the requests of open dashboards.
type viewers struct {
	mu                  sync.Mutex
	refreshes, failures int
	slowest             time.Duration
	lastErr             error
}

// poll loads a plot after a delay, and refreshes it until the end.
func (v *viewers) poll(ctx context.Context, url string, delay time.Duration, end time.Time) {
	for delay < time.Until(end) && retry.Wait(ctx, delay) {
		began := time.Now()
		plot, err := browser.GetPlot(ctx, url)
		elapsed := time.Since(began)
		delay = plot.RefreshDelay(elapsed)
		v.mu.Lock()
		v.refreshes++
		v.slowest = max(v.slowest, elapsed)
		if err != nil {
			v.failures++
			v.lastErr = err
		}
		v.mu.Unlock()
	}
}
