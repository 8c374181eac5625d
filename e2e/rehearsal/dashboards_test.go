package rehearsal

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/testing/browser"
)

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
