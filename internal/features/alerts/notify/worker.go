package notify

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/api/v1/alertapi"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	roundEvery  = pollEvery / 4
	rescanEvery = time.Minute      // for expired alerts
	keepFor     = 24 * time.Hour   // closed alerts that cannot be delivered
	retryMin    = 10 * time.Minute // before this node gives up an alert
	namedMax    = 10               // alerts in a status or a log message
)

// worker delivers the alerts of one receiver.
type worker struct {
	*Service
	id        string // of the receiver
	name      string
	cancel    context.CancelFunc
	done      chan struct{}
	published atomic.Pointer[report]

	// The rest belongs to the worker's goroutine.
	receiver    *receiver
	status      report
	shards      []*queue
	alarmQueue  *queue
	silences    []alertlog.Matcher
	scanned     time.Time
	changesSeen uint64
	schedule    schedule
	breaker     breaker
	usage       usage
	began       time.Time
	savedUsage  usage
	inFlight    int
	results     chan *request
	finished    map[*queue][]alertlog.Item // not yet encoded as records
}

// report is the state of a worker for other goroutines.
type report struct {
	alertapi.ReceiverStatus
	down            bool // no request has succeeded since a failure
	abandonedAt     time.Time
	abandonedAlerts string
}

func startWorker(ctx context.Context, s *Service, name string) *worker {
	w := &worker{
		Service: s, name: name, done: make(chan struct{}), alarmQueue: newQueue(s.alarms), schedule: newSchedule(),
		results: make(chan *request, inFlightMax), finished: map[*queue][]alertlog.Item{},
	}
	w.id = s.config().idOf(name)
	w.began = time.Now()
	w.status.Since = new(timeOf(s.deps.Now()))
	w.status.Node = string(s.deps.Node)
	ctx, w.cancel = context.WithCancel(ctx)
	s.metrics.add(name)
	w.publish()
	go w.run(ctx)
	return w
}

func (w *worker) run(ctx context.Context) {
	defer close(w.done)
	w.awaitRegistration(ctx, w.id)
	for ctx.Err() == nil {
		more := w.round(ctx)
		if w.publish(); !more {
			// A round visits every waiting alert, so a long queue gets fewer rounds.
			retry.Wait(ctx, roundEvery*time.Duration(min(1+(w.status.Waiting+w.status.Held)/5000, 4)))
		}
	}
	for w.inFlight > 0 {
		w.finish(ctx, <-w.results)
	}
	w.record(ctx)
}

// round sends the alerts that are due, and reports whether the next round should follow at once.
func (w *worker) round(ctx context.Context) bool {
	for len(w.results) > 0 {
		w.finish(ctx, <-w.results)
	}
	w.record(ctx)
	r := w.receiverNamed(w.name)
	if r == nil {
		w.status.LastError = "this node cannot read the receiver: see sluice status"
		return false
	}
	defer w.saveUsage(ctx)
	defer w.record(ctx)
	w.fetch(ctx, r)
	waiting := w.ration(w.triage(ctx))
	return w.deliver(ctx, w.schedule.release(r, waiting, time.Now()))
}

func (w *worker) queues() []*queue { return append(slices.Clip(w.shards), w.alarmQueue) }

// fetch updates the queues if anything may have changed.
func (w *worker) fetch(ctx context.Context, r *receiver) {
	now := w.deps.Now()
	if shards := int(w.deps.Meta.State().Shards); len(w.shards) != shards && w.inFlight == 0 {
		w.shards = nil
		for id := range telemetry.ShardID(shards) {
			w.shards = append(w.shards, newQueue(shardSource{w.Service, id}))
		}
	}
	w.configure(r, w.config().activeSilences(now))
	query := alertlog.Query{
		Receiver: w.id, Route: alertlog.Matcher(r.Match), Silences: w.silences, Now: now.UnixMicro(),
		Repeat: r.repeat.Microseconds(), KeepAlive: r.kind.routes, Expired: now.Add(-r.patience()).UnixMicro(),
	}
	changes := w.changes.Load()
	outdated := slices.DeleteFunc(w.queues(), func(q *queue) bool { return q.current && changes == w.changesSeen })
	w.changesSeen = changes
	limit := max(queuedMax/max(len(w.shards), 1), alertlog.ItemsMax)
	inParallel(ctx, len(outdated), func(ctx context.Context, i int) {
		query := query
		if outdated[i] == w.alarmQueue && len(r.Match.Kinds) == 0 { // warnings go only to receivers that ask for them
			query.Route.SeverityMin = criticalAlarmSeverity
		}
		if err := outdated[i].fetch(ctx, query, r, limit); err != nil {
			w.logger.Debug("cannot read due alerts", "receiver", w.name, "err", err)
		}
	})
}

// configure starts new scans if the settings have changed, or if alerts may have become due with time.
func (w *worker) configure(r *receiver, silences []alertlog.Matcher) {
	changed := r != w.receiver || !reflect.DeepEqual(silences, w.silences)
	if r != w.receiver { // it may have been corrected
		w.breaker = breaker{}
		for d := range w.alerts {
			d.batchLimit, d.refusals, d.notBefore = 0, 0, time.Time{}
			d.suspected, d.demoted = false, false
		}
	}
	w.receiver, w.silences = r, silences
	every := rescanEvery
	if r.repeat > 0 && w.status.Waiting+w.status.Held < alertlog.ItemsMax {
		every = min(every, r.repeat/10)
	}
	if !changed && time.Since(w.scanned) < every {
		return
	}
	w.scanned = time.Now()
	w.schedule.expire(r, w.scanned)
	for _, q := range w.queues() {
		q.cursor, q.current = alertlog.Cursor{}, false
		if changed {
			q.scan++ // an alert is not sent until its source has applied the new settings
		}
	}
}

// alerts yields the queued alerts.
func (w *worker) alerts(yield func(*due) bool) {
	for _, q := range w.queues() {
		for _, d := range q.alerts {
			if d.scan == q.scan && !yield(d) {
				return
			}
		}
	}
}

// triage settles the alerts that need no delivery, and returns those that could be sent now.
func (w *worker) triage(ctx context.Context) (waiting []*due) {
	var abandoned []*due
	now, deadline := time.Now(), time.Now().Add(roundMax)
	for d := range w.alerts {
		switch {
		case d.sending:
		case d.Action == alertlog.Skip, w.receiver.builtIn != nil && d.Severity < w.receiver.Match.SeverityMin:
			w.settle(d, &d.Item)
		case w.expire(ctx, d, deadline):
			w.settle(d, &d.Item)
			abandoned = append(abandoned, d)
		case !now.Before(d.notBefore):
			waiting = append(waiting, d)
		}
	}
	w.abandon(abandoned)
	return waiting
}

// expire reports whether an alert is given up. Even an old alert gets some retries, because the cluster may have been down.
func (w *worker) expire(ctx context.Context, d *due, deadline time.Time) bool {
	if w.breaker.failures == 0 && d.refusals == 0 || time.Since(d.since) < retryMin {
		return false
	}
	if w.receiver.builtIn != nil {
		return time.Now().Before(deadline) && w.expireEvent(ctx, d)
	}
	return d.Action == alertlog.Abandon
}

func (w *worker) abandon(list []*due) {
	if len(list) == 0 {
		return
	}
	w.status.Abandoned += uint64(len(list))
	w.status.abandonedAt, w.status.abandonedAlerts = time.Now(), nameAlerts(list)
	w.metrics.abandoned.WithLabelValues(w.name).Add(float64(len(list)))
	w.logger.Error("undeliverable alerts abandoned", "receiver", w.name, "count", len(list), "alerts", w.status.abandonedAlerts)
}

// nameAlerts names the most severe alerts of a list, which it sorts.
func nameAlerts(list []*due) string {
	slices.SortFunc(list, func(a, b *due) int { return cmp.Or(cmp.Compare(b.Severity, a.Severity), strings.Compare(a.ID, b.ID)) })
	var names []string
	for _, d := range list[:min(len(list), namedMax)] {
		names = append(names, d.ID+" ("+subjectOf(&d.Alert)+")")
	}
	return strings.Join(names, ", ")
}

// settle removes an alert from its queue. If it has changed since the given state, its source offers it again.
func (w *worker) settle(d *due, state *alertlog.Item) {
	delete(d.queue.alerts, d.ID)
	d.scan, d.queue.current = 0, false
	w.finished[d.queue] = append(w.finished[d.queue], *state)
}

// record writes the settled alerts to their sources. It outlives ctx, so that a planned change of leader causes no duplicates.
func (w *worker) record(ctx context.Context) {
	queues := slices.Collect(maps.Keys(w.finished))
	for _, q := range queues {
		for items := range slices.Chunk(w.finished[q], alertlog.ItemsMax) {
			q.unrecorded = append(q.unrecorded, alertlog.Record(w.id, w.deps.Now().UnixMicro(), items))
		}
	}
	clear(w.finished)
	if ctx.Err() != nil {
		queues = w.queues() // no fetch follows that would retry earlier records
	}
	inParallel(context.WithoutCancel(ctx), len(queues), func(ctx context.Context, i int) {
		if err := queues[i].flush(ctx); err != nil {
			w.logger.Debug("cannot record notifications", "receiver", w.name, "err", err)
		}
	})
}

func (w *worker) publish() {
	var refused []*due
	waiting, deferred, complete := 0, false, true
	for _, q := range w.queues() {
		waiting += q.omitted
		complete = complete && q.current
	}
	w.status.Held = 0
	for d := range w.alerts {
		if d.lane == laneHeld {
			w.status.Held++
			continue
		}
		waiting += max(1, d.EventCount*len(d.Events))
		deferred = deferred || d.recipients != ""
		if d.refusals > 0 {
			refused = append(refused, d)
		}
	}
	if waiting == 0 && complete {
		w.breaker.failures = 0
	}
	if w.breaker.failures == 0 && len(refused) == 0 && !deferred && !w.breaker.partial {
		w.status.FailingSince = nil
	}
	w.status.Waiting, w.status.Refused, w.status.RefusedAlerts = waiting, len(refused), nameAlerts(refused)
	w.status.down = w.breaker.failures > 0
	w.published.Store(new(w.status))
	w.metrics.waiting.WithLabelValues(w.name).Set(float64(waiting))
}
