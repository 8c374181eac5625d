package rehearsal

import (
	"context"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/bench/devcluster"
	"github.com/sluice-iot/sluice/bench/internal/browser"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// Metrics that the checks read. The monitor measures logSize itself.
const (
	resident    = "process_resident_memory_bytes"
	liveMemory  = "sluice_memory_used_bytes"
	goroutines  = "go_goroutines"
	descriptors = "process_open_fds"
	cpuSeconds  = "process_cpu_seconds_total"
	logWritten  = "sluice_wal_written_bytes_total"
	logSize     = "log_bytes"
)

// sample is the state of the cluster at one time.
type sample struct {
	at              time.Time
	nodes           [3]map[string]float64 // nil for a node that is down
	acked, p50, p99 float64               // since the previous sample; latencies are in milliseconds
	sunk            float64               // records so far
}

func (s *sample) value(node int, metric string) float64 {
	if v, ok := s.nodes[node][metric]; ok {
		return v
	}
	return math.NaN()
}

func (c *cluster) metrics(ctx context.Context, n *devcluster.Node) (map[string]float64, error) {
	conf, err := tlsfiles.Client(c.ca, "", "")
	if err != nil {
		return nil, err
	}
	api, err := client.New(client.Config{URL: n.URL(), TLS: conf, Token: c.token, Retries: -1})
	if err != nil {
		return nil, err
	}
	defer api.Close()
	return devcluster.Metrics(ctx, api)
}

// monitor takes samples, and records alarms and unexpected exits.
func (r *rehearsal) monitor(ctx context.Context) {
	for retry.Wait(ctx, min(r.share(1), 5*time.Second)) {
		latency := r.fleet.takeLatency()
		s := sample{
			at: time.Now(), acked: float64(latency.TotalCount()), sunk: float64(r.lake.records.Load()),
			p50: float64(latency.ValueAtQuantile(50)), p99: float64(latency.ValueAtQuantile(99)),
		}
		status, err := r.api.Status(ctx)
		r.journal.failed(ctx, "monitor", err)
		for _, a := range status.AlarmDetails {
			r.journal.add(incident{time.Now(), string(a.Code), a.Text})
		}
		for i, n := range r.Nodes() {
			if metrics, err := r.metrics(ctx, n); !r.journal.failed(ctx, "monitor", err) {
				metrics[logSize] = sizeOf(filepath.Join(n.Data, "wal"))
				s.nodes[i] = metrics
			}
		}
		r.samples = append(r.samples, s)
		if len(r.Exited()) > 0 {
			r.journal.add(incident{time.Now(), "exit", (<-r.Exited()).ID + " has exited"})
		}
	}
}

func sizeOf(dir string) (bytes float64) {
	entries, _ := os.ReadDir(dir) // a size of 0 fails the check
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			bytes += float64(info.Size())
		}
	}
	return bytes
}

// dashboards is a viewer who keeps pages open.
type dashboards struct {
	site  *production
	http  *http.Client
	loads atomic.Int64
	stop  func()
}

// openDashboards reloads each plot as often as a browser would, and two pages every 30 seconds.
func (p *production) openDashboards() *dashboards {
	d := &dashboards{site: p, http: p.httpClient(p.createToken(p.t, "wall", "viewer"))}
	base := p.Nodes()[0].URL()
	var tasks []func(context.Context)
	for _, path := range []string{"/dashboards/Operations", "/dashboards/Freezers"} {
		var page string
		must(p.t, p.await(func(ctx context.Context) (err error) {
			page, err = browser.GetWith(ctx, d.http, base+path)
			return err
		}))
		plots := browser.PlotPaths(page)
		if len(plots) == 0 {
			p.t.Fatalf("%s has no plots: %s", path, browser.Text(page))
		}
		for _, plot := range plots {
			tasks = append(tasks, func(ctx context.Context) { d.watchPlot(ctx, base+plot) })
		}
	}
	for _, path := range []string{"/", "/alerts"} {
		tasks = append(tasks, func(ctx context.Context) { d.watchPage(ctx, base+path) })
	}
	d.stop = background(p.t, tasks...)
	return d
}

func (d *dashboards) loaded(ctx context.Context, err error) {
	if !d.site.journal.failed(ctx, "dashboard", err) {
		d.loads.Add(1)
	}
}

// watchPlot accepts an empty plot until its first step has passed.
func (d *dashboards) watchPlot(ctx context.Context, url string) {
	opened := time.Now()
	for delay := 5 * time.Second; retry.Wait(ctx, delay); {
		began := time.Now()
		plot, err := browser.GetPlotWith(ctx, d.http, url)
		if err == nil || began.Sub(opened).Milliseconds() > plot.Step {
			d.loaded(ctx, err)
		}
		delay = plot.RefreshDelay(time.Since(began))
	}
}

func (d *dashboards) watchPage(ctx context.Context, url string) {
	for retry.Wait(ctx, 30*time.Second) {
		_, err := browser.GetWith(ctx, d.http, url)
		d.loaded(ctx, err)
	}
}
