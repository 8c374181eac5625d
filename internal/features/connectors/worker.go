package connectors

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	batchRecordsMax = 1000
	// requestTimeout bounds connecting and each request to the other system, and batchTimeout a whole batch.
	requestTimeout = 10 * time.Second
	batchTimeout   = 30 * time.Second
	// checkInterval is how often an idle connector verifies that its topic or stream is reachable.
	checkInterval = 5 * time.Second

	backoffMin = 250 * time.Millisecond
	backoffMax = 10 * time.Second

	// alarmAfter keeps a broker restart or a failover out of the cluster's status.
	alarmAfter = 30 * time.Second
	// lossAlarmFor is how long the status shows that records expired unread.
	lossAlarmFor = 24 * time.Hour
)

// worker runs one definition of a connector on this node.
type worker struct {
	logger  *slog.Logger
	metrics *metrics
	def     *definition
	deps    *Deps
	stop    context.CancelFunc
	started time.Time
	lossLog rate.Sometimes // a stream can have a gap before every message
	// sharesStream is set if another sink writes to the same NATS stream.
	sharesStream bool
	// readdressed is set if the source had an MQTT session before the address of its broker was changed.
	readdressed bool
	saving      sync.Mutex // orders the checkpoints, and guards saved
	saved       string     // the text of the last checkpoint that was saved
	takeovers   takeoverWatch

	mu           sync.Mutex
	status       v1.ConnectorStatus
	failingSince time.Time         // zero unless the state is failing
	notices      map[string]string // by subject
	offline      error             // of a part of the input, while the rest is read
	offlineSince time.Time
	checkpoint   checkpoint
	positioned   bool // a session of this worker has set the checkpoint's position
}

func newWorker(logger *slog.Logger, m *metrics, d *definition, deps *Deps, stop context.CancelFunc) *worker {
	return &worker{
		logger: logger.With("connector", d.id.String()), metrics: m, def: d, deps: deps, stop: stop, started: time.Now(),
		notices: map[string]string{},
		lossLog: rate.Sometimes{First: 100, Interval: time.Minute},
		status:  v1.ConnectorStatus{State: v1.ConnectorStarting, Node: string(deps.Node)},
	}
}

func (w *worker) run(ctx context.Context) {
	w.logger.Info("connector started")
	defer w.logger.Info("connector stopped")
	var background sync.WaitGroup
	if w.def.direction == v1.ConnectorSink {
		background.Go(func() { w.watchLag(ctx) })
		w.repeat(ctx, w.runSink)
		background.Wait()
		return
	}
	w.loadCheckpoint(ctx)
	background.Go(func() { w.keepCheckpoint(ctx) })
	w.repeat(ctx, w.runSource)
	background.Wait()
	if err := w.saveCheckpoint(context.WithoutCancel(ctx), finalCheckpointTimeout); err != nil {
		w.logger.Info("final checkpoint failed, some records will be read again", "err", err)
	}
}

// repeat runs sessions until ctx ends.
func (w *worker) repeat(ctx context.Context, session func(context.Context) error) {
	for attempt := 0; ; attempt++ {
		err := session(ctx)
		if ctx.Err() != nil {
			return
		}
		if first := w.fail(err); first {
			attempt = 0
		}
		if !retry.Wait(ctx, retry.Jitter(retry.Delay(attempt, backoffMin, backoffMax))) {
			return
		}
	}
}

// progress counts the records of a completed batch, which may be empty.
type progress struct {
	records, quarantined, skipped int64
}

func (w *worker) advance(p progress) {
	w.metrics.count(w.def.id, p)
	w.mu.Lock()
	recovered := !w.failingSince.IsZero()
	w.status.State, w.failingSince = v1.ConnectorRunning, time.Time{}
	w.status.Records += p.records
	w.status.Quarantined += p.quarantined
	w.status.Skipped += p.skipped
	w.mu.Unlock()
	if recovered {
		w.logger.Info("connector recovered")
	}
}

// setLag takes a negative number for an unknown lag.
func (w *worker) setLag(lag int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.status.Lag = &lag; lag < 0 {
		w.status.Lag = nil
	}
}

// fail reports whether this is the first failure since the connector last made progress.
func (w *worker) fail(err error) (first bool) {
	w.metrics.errors.WithLabelValues(string(w.def.direction), w.def.name).Inc()
	text := fmt.Sprintf("%.500s", obs.OneLine(err.Error()))
	w.mu.Lock()
	if first = w.failingSince.IsZero(); first {
		w.failingSince = time.Now()
	}
	repeated := !first && text == w.status.LastError
	w.status.State, w.status.LastError, w.status.LastErrorAt = v1.ConnectorFailing, text, new(v1.Time(time.Now().UnixMicro()))
	w.mu.Unlock()
	if !repeated {
		w.logger.Warn("connector failed, retrying", "err", text)
	}
	return first
}

// lost records a gap that the connector cannot close. It continues after the gap.
func (w *worker) lost(text string) {
	w.metrics.gaps.WithLabelValues(string(w.def.direction), w.def.name).Inc()
	w.lossLog.Do(func() { w.logger.Error("connector lost records", "err", text) })
	now := time.Now().UTC()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checkpoint.Loss = loss{Text: text, At: now, Updated: w.def.Updated}
	w.status.LastError, w.status.LastErrorAt = text, new(v1.Time(now.UnixMicro()))
}

// notice shows an adjustment that the connector has made by itself.
func (w *worker) notice(text string) { w.noticeOn("adjustment", text) }

// noticeOn replaces the notice on a subject; "" removes it.
func (w *worker) noticeOn(subject, text string) {
	w.mu.Lock()
	repeated := w.notices[subject] == text
	w.notices[subject] = text
	if text == "" {
		delete(w.notices, subject)
	}
	w.status.Notice = strings.Join(slices.Sorted(maps.Values(w.notices)), "; ")
	w.mu.Unlock()
	if !repeated && text != "" {
		w.logger.Warn("connector notice", "notice", text)
	}
}

// setOffline reports the partitions that a running source cannot read; nil means none.
func (w *worker) setOffline(err error) {
	w.mu.Lock()
	if w.offline == nil {
		w.offlineSince = time.Now()
	}
	w.offline = err
	w.mu.Unlock()
	text := ""
	if err != nil {
		text = err.Error()
	}
	w.noticeOn("partitions", text)
}

// countDuplicates adds repeated records that the other system has discarded.
func (w *worker) countDuplicates(n int64) {
	w.metrics.duplicates.WithLabelValues(string(w.def.direction), w.def.name).Add(float64(n))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.status.Duplicates += n
}

func (w *worker) report() Report {
	w.mu.Lock()
	defer w.mu.Unlock()
	return Report{Direction: w.def.direction, Name: w.def.name, Updated: w.def.Updated, Started: w.started, Status: w.status}
}

func (w *worker) alarms(now time.Time) (alarms []alarm.Alarm) {
	subject := string(w.def.direction) + "/" + w.def.name
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.failingSince.IsZero() && now.Sub(w.failingSince) >= alarmAfter {
		alarms = append(alarms, alarm.Newf(alarm.ConnectorFailing, subject,
			"%s has been failing since %s: %s; see `sluice feed %s list`",
			w.def.id, w.failingSince.UTC().Format(time.RFC3339), w.status.LastError, w.def.direction))
	}
	if w.failingSince.IsZero() && w.offline != nil && now.Sub(w.offlineSince) >= alarmAfter {
		alarms = append(alarms, alarm.Newf(alarm.ConnectorFailing, subject,
			"%s has read only some partitions since %s: %v", w.def.id, w.offlineSince.UTC().Format(time.RFC3339), w.offline))
	}
	if l := w.checkpoint.Loss; l.Text != "" && now.Sub(l.At) < lossAlarmFor {
		alarms = append(alarms, alarm.Newf(alarm.ConnectorRecordsLost, subject,
			"%s has lost records: %s; set it again to clear this alarm", w.def.id, l.Text))
	}
	return alarms
}
