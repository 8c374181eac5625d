package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench/usage"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/dev/simulate"
	"github.com/sluice-iot/sluice/internal/testing/browser"
)

const (
	dashboardDevices = 1_000_000
	dashboardPeriod  = 5 * time.Minute
	dashboardReports = 10 // minutes: the period, and the look-back before it
	extraMemoryMax   = 512 << 20
)

// measureDashboard loads each panel, then all at once as a browser does. The panels show the last minutes of the data set.
func measureDashboard(ctx context.Context, opt *options) (err error) {
	d := fleetData(cmp.Or(opt.devices, dashboardDevices), dashboardReports)
	s, err := start(ctx, opt, d, opt.nodes, false)
	defer func() { err = errors.Join(err, s.stop()) }()
	if err != nil || opt.prepare {
		return err
	}
	titles, plots, err := s.openDashboard(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("\n%-40s%10s%14s%20s%16s\n", fmt.Sprintf("Demo dashboard, %d devices", d.devices), "Seconds", "CPU seconds", "Extra resident MiB", "Extra heap MiB")
	var failed verdicts
	for i, title := range titles {
		plots[i] += fmt.Sprintf("&from=%d&to=%d", d.end().Add(-dashboardPeriod).Unix(), d.end().Unix())
		failed.endRow(title, s.measurePlots(ctx, title, plots[i:i+1]))
	}
	failed.endRow("all panels", s.measurePlots(ctx, "All panels at once", plots))
	failed = append(failed, s.profile(ctx, func() error { return loadPlots(ctx, plots) }))
	return errors.Join(failed...)
}

// openDashboard saves the selected panels of the demo dashboard, and returns their titles and the URLs of their data.
func (s *systems) openDashboard(ctx context.Context) (titles, plots []string, err error) {
	var req v1.DashboardRequest
	for _, p := range simulate.DemoPanels() {
		if s.opt.only.MatchString(p.Title) {
			req.Panels = append(req.Panels, p)
			titles = append(titles, p.Title)
		}
	}
	if len(titles) == 0 {
		return nil, nil, errNoCases
	}
	cl, err := s.node.Client()
	if err != nil {
		return nil, nil, err
	}
	defer cl.Close()
	if _, err := cl.PutDashboard(ctx, "Demo", req); err != nil {
		return nil, nil, err
	}
	page, err := browser.Get(ctx, s.node.URL()+"/dashboards/Demo")
	for _, path := range browser.PlotPaths(page) {
		plots = append(plots, s.node.URL()+path)
	}
	if err == nil && len(plots) != len(titles) {
		err = fmt.Errorf("the dashboard has %d plots, want %d", len(plots), len(titles))
	}
	return titles, plots, err
}

// measurePlots prints the figures of a row. Resident memory alone would hide a query that reuses freed pages, so the limit
// also applies to the growth of the heap after a garbage collection.
func (s *systems) measurePlots(ctx context.Context, title string, plots []string) error {
	nodes := s.cluster.Nodes()
	for _, n := range nodes {
		if _, _, err := request(ctx, http.MethodGet, "http://"+n.Debug+"/debug/pprof/heap?gc=1", nil); err != nil {
			return err
		}
	}
	var used usage.Usage
	gauge := func(n *devcluster.Node) (int64, error) { return heapBytes(ctx, n) }
	heap, err := usage.Watch(nodes, 250*time.Millisecond, gauge, func() (err error) {
		used, err = usage.Measure(nodes, func() error { return loadPlots(ctx, plots) })
		return err
	})
	fmt.Printf("%-40s%10.2f%14.2f%20d%16d", title, used.Elapsed.Seconds(), used.CPU.Seconds(), used.Resident.Extra>>20, heap.Extra>>20)
	if extra := max(used.Resident.Extra, heap.Extra); err == nil && extra > extraMemoryMax {
		return fmt.Errorf("a node needs %d MiB of extra memory, want at most %d", extra>>20, extraMemoryMax>>20)
	}
	return err
}

func heapBytes(ctx context.Context, n *devcluster.Node) (int64, error) {
	const name = "go_memstats_heap_alloc_bytes"
	cl, err := n.Client()
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	metrics, err := devcluster.Metrics(ctx, cl)
	if err == nil && metrics[name] == 0 {
		err = fmt.Errorf("node %s has no metric %s", n.ID, name)
	}
	return int64(metrics[name]), err
}

func loadPlots(ctx context.Context, plots []string) error {
	var g errgroup.Group
	for _, url := range plots {
		g.Go(func() error {
			_, err := browser.GetPlot(ctx, url)
			return err
		})
	}
	return g.Wait()
}
