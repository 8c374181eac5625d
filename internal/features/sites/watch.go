package sites

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/tick"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// Source is the source of the findings about sites.
const Source = "edge-site"

// The causes of those findings.
const (
	causeOffline = "site_offline"
	causeLoss    = "site_data_loss"
	causeClones  = "site_cloned"
)

const (
	watchInterval = time.Second
	watchTimeout  = 5 * time.Second // for one site
	sitesAtOnce   = 64

	// refreshInterval is how often a record is read without a sign of change, and a suppressed finding is posted again.
	refreshInterval = time.Minute
	// The last contact of a connected site is saved at these intervals, with an unchanged and a changed backlog.
	saveInterval        = 10 * time.Minute
	saveBacklogInterval = 30 * time.Second
	// alertHold keeps an alert about losses or clones open after its latest cause, so that a series is one alert.
	alertHold = 15 * time.Minute
	severity  = 90
)

// watcher follows one site on the leader of the meta group.
type watcher struct {
	service *Service
	id      string
	site    Site

	record    record
	refreshed time.Time
	last      presence           // outlives the site's node
	contact   time.Time          // of the site as seen from here, or the start of this watcher
	connected int64              // when this watcher first saw the current connection; 0 while the site is offline
	posted    map[string]posting // by cause
}

func (s *Service) watch(ctx context.Context) {
	ticker := tick.New(watchInterval)
	defer ticker.Stop()
	var watchers map[string]*watcher
	var silent contacts
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.Next():
		}
		if s.Any() && s.deps.IsLeader() {
			watchers = s.watchAll(ctx, watchers)
		} else {
			watchers = nil
			s.watched.Store(nil)
		}
		if s.deps.IsLeader() {
			silent.send(ctx, s, watchers)
		}
	}
}

func (s *Service) watchAll(ctx context.Context, old map[string]*watcher) map[string]*watcher {
	present, now, watchers := s.presence(ctx), time.Now(), make(map[string]*watcher, len(old))
	var g errgroup.Group
	g.SetLimit(sitesAtOnce)
	for id, site := range *s.all.Load() {
		w := old[id]
		if w == nil || w.site.Created != site.Created {
			w = &watcher{service: s, id: id, contact: now, posted: map[string]posting{}}
		}
		w.site, watchers[id] = site, w
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, watchTimeout)
			defer cancel()
			return w.step(ctx, present[id], now)
		})
	}
	if err := g.Wait(); err != nil {
		s.logger.Debug("cannot update the state of an edge site", "err", err) // unavailable shards have their own alarm
	}
	list := make([]v1.Site, 0, len(watchers))
	for id, w := range watchers {
		if !w.refreshed.IsZero() {
			list = append(list, describe(id, &w.site, w.record, present[id]))
		}
	}
	s.watched.Store(&list)
	return watchers
}

// step brings the record and the findings up to date. After an error, the next step completes the work.
func (w *watcher) step(ctx context.Context, p presence, now time.Time) error {
	online, refresh := p.Node != "", now.Sub(w.refreshed) >= refreshInterval
	if !online {
		w.connected = 0
	} else if w.connected == 0 {
		w.connected = p.Heard
	}
	if online || p.Heard > w.last.Heard {
		w.last, w.contact = p, now
	}
	if refresh || p.Version > w.record.version {
		rec, err := w.service.records.read(ctx, w.id, w.site.Created)
		if err != nil {
			return err
		}
		w.record, w.refreshed = rec, now
		maps.DeleteFunc(w.posted, func(_ string, p posting) bool { return p.retry })
	}
	_, alerted := w.record.Alerts[causeOffline]
	outage := !alerted && w.record.Heard > 0 && now.Sub(w.contact) >= w.site.OfflineAfter
	if outage || w.unsaved(online) {
		err := w.update(ctx, func(r *record) {
			if r.observe(w.last); outage {
				since := time.UnixMicro(r.Heard).UTC().Format(time.RFC3339)
				r.raise(causeOffline, max(clock.Micros(now), r.Heard), "no contact with the edge agent since "+since)
			}
		})
		if err != nil {
			return err
		}
	}
	return w.syncAlerts(ctx, online, clock.Micros(now))
}

func (w *watcher) unsaved(online bool) bool {
	age := time.Duration(w.last.Heard-w.record.Heard) * time.Microsecond
	return age > 0 && !online || age >= saveInterval || age >= saveBacklogInterval && w.last.Backlog != w.record.Status.Backlog
}

func (w *watcher) update(ctx context.Context, edit func(*record)) error {
	rec, err := w.service.records.update(ctx, w.id, w.site.Created, edit)
	if err == nil {
		w.record = rec
	}
	return err
}

func (w *watcher) syncAlerts(ctx context.Context, online bool, now int64) error {
	for cause, a := range w.record.Alerts {
		over := now-a.Raised >= alertHold.Microseconds()
		if cause == causeOffline {
			over = online || w.record.Heard > a.Opened
		}
		var err error
		if over {
			err = w.closeAlert(ctx, cause, a, now)
		} else if w.posted[cause].opened != a.Opened {
			err = w.post(ctx, cause, a, 0)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *watcher) closeAlert(ctx context.Context, cause string, a alert, now int64) error {
	if err := w.post(ctx, cause, a, now); err != nil {
		return err
	}
	return w.update(ctx, func(r *record) {
		if current := r.Alerts[cause]; current == a {
			delete(r.Alerts, cause)
		} else if current.Opened == a.Opened { // raised again meanwhile
			current.Opened = current.Raised
			r.Alerts[cause] = current
		}
	})
}

func (w *watcher) post(ctx context.Context, cause string, a alert, closed int64) error {
	none := math.NaN()
	finding := telemetry.Anomaly{
		ID: telemetry.FindingID(Source, w.id, cause, a.Opened), Device: w.id, Opened: a.Opened, Closed: closed, Cause: cause,
		Severity: severity, Value: none, Expected: none, Low: none, High: none, Shares: a.Detail,
	}
	outcomes, err := w.service.deps.Shards.PostFindings(ctx, []telemetry.Anomaly{finding})
	if err != nil {
		return fmt.Errorf("post the alert %s of site %s: %w", cause, w.id, err)
	}
	retry := slices.Contains([]anomalies.Outcome{anomalies.FindingSuppressed, anomalies.FindingTooMany, anomalies.FindingUnstored}, outcomes[0])
	w.posted[cause] = posting{a.Opened, retry}
	return nil
}

// posting is an alert that a watcher has posted.
type posting struct {
	opened int64
	retry  bool // the shard did not take it, for example during maintenance
}
