package notify

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/alerting/alertapi"
	"github.com/sluice-iot/sluice/internal/alerting/alertlog"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	recheckEvery = 5 * time.Second  // without a change, for repeats and the end of silences
	gatherMax    = 5 * time.Second  // wait for related alerts before the first message
	roundMax     = 10 * time.Second // of sending, before progress is recorded
	backoffMax   = time.Minute
	keepFor      = 24 * time.Hour // closed alerts that cannot be delivered
)

// worker delivers the alerts of one receiver.
type worker struct {
	*Service
	name      string
	cancel    context.CancelFunc
	done      chan struct{}
	published atomic.Pointer[alertapi.ReceiverStatus]

	// The rest belongs to the worker's goroutine.
	status     alertapi.ReceiverStatus
	unrecorded [][][]byte // by shard: requests that are not yet committed
	gathering  bool       // alerts were due in the last round
	notBefore  time.Time  // of the next attempt
	failures   int        // in a row
	partial    bool       // the last message missed some recipients
}

// due is an item and its shard.
type due struct {
	alertlog.Item
	shard telemetry.ShardID
}

func startWorker(ctx context.Context, s *Service, name string) *worker {
	w := &worker{Service: s, name: name, done: make(chan struct{}), status: alertapi.ReceiverStatus{Node: string(s.deps.Node)}}
	ctx, w.cancel = context.WithCancel(ctx)
	s.metrics.add(name)
	w.publish()
	go w.run(ctx)
	return w
}

func (w *worker) publish() {
	status := w.status
	w.published.Store(&status)
	w.metrics.waiting.WithLabelValues(w.name).Set(float64(status.Waiting))
}

func (w *worker) run(ctx context.Context) {
	defer close(w.done)
	var used *config
	var changes uint64
	var last time.Time
	for ; ctx.Err() == nil; retry.Wait(ctx, pollEvery/2) {
		c, now := w.config(), time.Now()
		r := c.receivers[w.name]
		if r == nil {
			w.status.LastError = "this node cannot read the receiver: see sluice status"
			w.publish()
			continue
		}
		if used != nil && used.receiversVersion != c.receiversVersion && w.failures > 0 {
			w.notBefore, w.partial = now, false // it may have been corrected
		}
		ready := !now.Before(w.notBefore) && (w.status.Waiting > 0 || changes != w.changes.Load())
		if ready || c != used || now.Sub(last) >= min(recheckEvery, cmp.Or(r.repeat, recheckEvery)) {
			used, changes, last = c, w.changes.Load(), now
			w.round(ctx, c, r)
			w.publish()
		}
	}
}

// round sends what is due, unless it is too early.
func (w *worker) round(ctx context.Context, c *config, r *receiver) {
	defer w.record(ctx)
	all, complete := w.collect(ctx, c, r)
	var send, unsent []due
	for _, d := range all {
		if d.Action == alertlog.Send {
			send = append(send, d)
		} else {
			unsent = append(unsent, d)
		}
	}
	w.settle(unsent)
	now, gather := time.Now(), min(r.interval, gatherMax)
	switch {
	case len(send) == 0:
		if w.gathering = false; complete && !w.partial {
			w.failures, w.status.FailingSince = 0, nil
		}
		w.status.Waiting = 0
	case !w.gathering && gather > 0:
		if w.gathering = true; w.notBefore.Before(now.Add(gather)) {
			w.notBefore = now.Add(gather)
		}
	case !now.Before(w.notBefore):
		w.deliver(ctx, r, send)
	}
}

// collect asks the shards what is due, and reports whether all have answered.
func (w *worker) collect(ctx context.Context, c *config, r *receiver) (all []due, complete bool) {
	now, shards := w.deps.Now(), w.deps.Meta.State().Shards
	q := alertlog.Query{
		Receiver: w.name, Route: alertlog.Matcher(r.Match), Silences: c.activeSilences(now), Now: now.UnixMicro(),
		Repeat: r.repeat.Microseconds(), KeepAlive: r.Type == alertapi.ReceiverAlertmanager, Expired: now.Add(-keepFor).UnixMicro(),
	}
	request, _ := json.Marshal(q) // its numbers are finite
	if len(w.unrecorded) != int(shards) {
		w.unrecorded = make([][][]byte, shards)
	}
	results := make([]*alertlog.Result, shards)
	w.eachShard(ctx, shards, func(ctx context.Context, id telemetry.ShardID) {
		// A shard that cannot commit would offer the same alerts again and again.
		if len(w.unrecorded[id]) > 0 {
			return
		}
		response, err := w.deps.Shards.Peek(ctx, id, alertlog.Kind, request)
		var result alertlog.Result
		if err == nil {
			result, err = alertlog.ReadResult(response)
		}
		if err != nil {
			w.logger.Debug("cannot read due alerts", "shard", id, "err", err)
			return
		}
		results[id] = &result
	})
	w.status.Waiting = 0
	for id, result := range results {
		if result == nil {
			continue
		}
		w.status.Waiting += result.Waiting
		for _, item := range result.Items {
			all = append(all, due{item, telemetry.ShardID(id)})
		}
	}
	slices.SortFunc(all, func(a, b due) int { return cmp.Or(cmp.Compare(a.Raised, b.Raised), strings.Compare(a.ID, b.ID)) })
	return all, !slices.Contains(results, nil)
}

// deliver stops at the first failure, unless only the content of one request was rejected.
func (w *worker) deliver(ctx context.Context, r *receiver, send []due) {
	var delivered []due
	var failed *outcome
	began := time.Now()
	for batch := range slices.Chunk(send, r.batchSize()) {
		out := r.send(ctx, itemsOf(batch), w.deps.Now())
		if out.delivered {
			delivered = append(delivered, batch...)
			w.status.Sent++
			w.status.LastSent = new(timeOf(w.deps.Now()))
			w.metrics.sent.WithLabelValues(w.name).Inc()
		}
		if !out.delivered || out.partial {
			failed = &out
		}
		if !out.delivered && !out.rejected || time.Since(began) > roundMax {
			break
		}
	}
	w.settle(delivered)
	w.status.Waiting -= len(delivered)
	w.gathering, w.partial, w.notBefore = w.status.Waiting > 0, false, time.Now().Add(r.interval)
	if failed == nil {
		w.failures, w.status.FailingSince = 0, nil
	} else if ctx.Err() == nil {
		w.fail(failed)
	}
}

func (w *worker) fail(out *outcome) {
	now := timeOf(w.deps.Now())
	w.status.LastError, w.status.LastErrorAt, w.status.FailingSince = out.response, &now, cmp.Or(w.status.FailingSince, &now)
	w.metrics.failures.WithLabelValues(w.name).Inc()
	if w.partial = out.partial; !w.partial {
		w.notBefore = time.Now().Add(max(out.retryAfter, retry.Delay(w.failures, time.Second, backoffMax)))
	}
	if w.failures++; w.failures&(w.failures-1) == 0 { // powers of two, so that an outage does not flood the log
		w.logger.Warn("notification failed", "receiver", w.name, "err", out.response, "failures", w.failures)
	}
}

func itemsOf(list []due) []alertlog.Item {
	items := make([]alertlog.Item, len(list))
	for i := range list {
		items[i] = list[i].Item
	}
	return items
}

// settle queues the requests that record items in their shards.
func (w *worker) settle(list []due) {
	byShard, abandoned := map[telemetry.ShardID][]alertlog.Item{}, 0
	for _, d := range list {
		if byShard[d.shard] = append(byShard[d.shard], d.Item); d.Action == alertlog.Abandon {
			abandoned++
		}
	}
	for id, items := range byShard {
		w.unrecorded[id] = append(w.unrecorded[id], alertlog.Record(w.name, w.deps.Now().UnixMicro(), items))
	}
	if abandoned > 0 {
		w.status.Abandoned += uint64(abandoned)
		w.metrics.abandoned.WithLabelValues(w.name).Add(float64(abandoned))
		w.logger.Error("closed alerts abandoned after a day without delivery", "receiver", w.name, "count", abandoned)
	}
}

// record commits the queued requests. It outlives ctx, so that a planned change of leader causes no duplicates.
func (w *worker) record(ctx context.Context) {
	w.eachShard(context.WithoutCancel(ctx), uint32(len(w.unrecorded)), func(ctx context.Context, id telemetry.ShardID) {
		for ; len(w.unrecorded[id]) > 0; w.unrecorded[id] = w.unrecorded[id][1:] {
			if _, err := w.deps.Shards.Call(ctx, id, w.unrecorded[id][0]); err != nil {
				w.logger.Debug("cannot record notifications", "shard", id, "err", err)
				return
			}
		}
	})
}
