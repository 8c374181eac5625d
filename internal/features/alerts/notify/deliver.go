package notify

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	// roundMax bounds the sending between two looks at the sources. It also bounds the duplicates after a crash.
	roundMax = time.Second
	// Requests go out one at a time, but one that takes slowAfter, and three times as long as the last, is not awaited.
	slowAfter   = 2 * time.Second
	inFlightMax = 4
	// demoteAfter is the number of refusals after which an alert loses its priority. Fewer may be bad luck.
	demoteAfter = 3
	// deferralMax is how long a mail is retried for single recipients. Greylisting lasts for minutes.
	deferralMax = 4 * time.Hour
)

// request is one attempt to deliver a batch.
type request struct {
	batch []*due
	notification
	probe      bool
	sentBefore uint64 // successes of the receiver at the start

	outcome  outcome
	duration time.Duration
}

// deliver sends released alerts in the order of their priority, and reports whether it has made progress.
func (w *worker) deliver(ctx context.Context, list []*due) bool {
	if !w.breaker.admits(list, time.Now()) {
		return false
	}
	prioritize(list)
	batches, sums := w.receiver.batches(list), w.receiver.totalsByGroup(list)
	began, sent := time.Now(), w.status.Sent
	defer func() { w.breaker.unexplained = nil }()
	if w.probeAfterPause(ctx, list, sums) {
		return w.status.Sent > sent
	}
	for _, batch := range batches {
		if !w.canSend(ctx) || time.Since(began) > roundMax {
			break
		}
		if !w.affords(batch[0]) {
			continue
		}
		w.attempt(ctx, &request{batch: batch}, sums)
		if w.breaker.failures > 0 {
			w.probe(ctx, list, sums)
			break
		}
	}
	return w.status.Sent > sent
}

func (w *worker) canSend(ctx context.Context) bool {
	return ctx.Err() == nil && w.inFlight < inFlightMax && !time.Now().Before(w.breaker.pausedUntil)
}

// affords keeps the retries of refused alerts from using the allowance and the connections that other alerts need.
func (w *worker) affords(d *due) bool {
	allowance := w.breaker.allowance(time.Now())
	if d.refusals > 0 {
		return allowance > allowanceMax/2 && w.inFlight == 0
	}
	return allowance > 0 || !d.suspected
}

// probe sends single alerts after a failure, to learn whether the receiver or an alert has caused it.
func (w *worker) probe(ctx context.Context, list []*due, sums map[string]*totals) {
	for first := true; w.breaker.failures > 0 && w.canSend(ctx); first = false {
		d := w.nextProbe(list)
		if d == nil || !first && (d.probes > 0 || w.inFlight > 0 || w.breaker.allowance(time.Now()) <= 0) {
			return
		}
		w.attempt(ctx, &request{batch: []*due{d}, probe: true}, sums)
	}
}

// probeAfterPause gives every other turn to a probe while the receiver keeps answering with Retry-After, because that may be
// its answer to one alert. It reports whether it has sent one.
func (w *worker) probeAfterPause(ctx context.Context, list []*due, sums map[string]*totals) bool {
	b := &w.breaker
	if b.postponed == nil || b.failures < demoteAfter || w.receiver.kind.summarizes || !w.canSend(ctx) {
		return false
	}
	b.unexplained, b.postponed = [][]*due{b.postponed}, nil
	d := w.nextProbe(list)
	if d == nil {
		b.unexplained = nil
		return false
	}
	w.attempt(ctx, &request{batch: []*due{d}, probe: true}, sums)
	return true
}

// nextProbe begins with the most urgent alert. It then prefers the newest of the least tried ones, at random among equals,
// because refused alerts tend to be neighbours. The untried alerts of one condition keep their order.
func (w *worker) nextProbe(list []*due) (best *due) {
	seen, equals := map[condition]bool{}, 0
	for _, d := range list {
		triedAlone := slices.ContainsFunc(w.breaker.unexplained, func(batch []*due) bool { return len(batch) == 1 && batch[0] == d })
		if d.scan == 0 || d.sending || d.refusals > 0 || triedAlone || seen[conditionOf(d)] {
			continue
		}
		if d == list[0] && d.probes == 0 {
			return d
		}
		seen[conditionOf(d)] = d.probes == 0
		order := -1
		if best != nil {
			order = cmp.Or(d.probes-best.probes, best.since.Compare(d.since))
		}
		if order < 0 {
			best, equals = d, 1
		} else if order == 0 {
			if equals++; rand.IntN(equals) == 0 {
				best = d
			}
		}
	}
	return best
}

// attempt starts a request, and waits for it unless it is slow.
func (w *worker) attempt(ctx context.Context, req *request, sums map[string]*totals) {
	first, r := req.batch[0], w.receiver
	req.notification = notification{totals: sums[first.group], recipients: first.recipients, attempt: first.attempts + 1}
	req.summary = first.lane == laneSummary
	req.sentBefore = w.status.Sent
	req.items = make([]alertlog.Item, len(req.batch))
	for i, d := range req.batch {
		req.items[i], d.sending = d.Item, true
	}
	w.inFlight++
	go func() {
		began := time.Now()
		req.outcome = r.notify(ctx, &req.notification, w.deps.Now())
		req.duration = time.Since(began)
		w.results <- req
	}()
	slow := time.After(max(slowAfter, 3*w.breaker.latency))
	for first.sending {
		select {
		case result := <-w.results:
			w.finish(ctx, result)
		case <-slow:
			return
		}
	}
}

func (w *worker) finish(ctx context.Context, req *request) {
	w.inFlight--
	for _, d := range req.batch {
		d.sending = false
	}
	out := &req.outcome
	if !out.delivered && !out.deadLetter && ctx.Err() != nil {
		return
	}
	if !out.delivered || out.partial {
		w.noteFailure(out)
	}
	w.remember(req)
	switch {
	case out.delivered:
		w.succeed(req)
	case out.deadLetter:
		w.settle(req.batch[0], &req.items[0])
		if w.breaker.failures = 0; out.unavailable {
			w.breaker.fail(out, false, time.Now())
		}
	case req.recipients != "":
		w.deferMail(req, req.recipients)
	default:
		w.fail(req)
	}
}

func (w *worker) noteFailure(out *outcome) {
	now := timeOf(w.deps.Now())
	// One message a minute, so that an outage does not flood the log.
	if last := w.status.LastErrorAt; last == nil || last.Time().Unix()/60 != now.Time().Unix()/60 {
		w.logger.Warn("notification failed", "receiver", w.name, "err", out.response)
	}
	w.status.LastError, w.status.LastErrorAt = out.response, &now
	w.status.FailingSince = cmp.Or(w.status.FailingSince, &now)
	w.metrics.failures.WithLabelValues(w.name).Inc()
}

func (w *worker) succeed(req *request) {
	out := &req.outcome
	w.status.Sent++
	w.status.LastSent = new(timeOf(w.deps.Now()))
	w.metrics.sent.WithLabelValues(w.name).Inc()
	if req.recipients == "" {
		w.schedule.delivered(w.receiver, req.batch, time.Now())
	}
	for _, batch := range w.breaker.unexplained {
		w.blame(batch)
	}
	w.breaker = breaker{latency: req.duration, partial: out.partial && len(out.deferred) == 0, pausedUntil: w.breaker.pausedUntil}
	if len(out.deferred) > 0 {
		w.deferMail(req, strings.Join(out.deferred, "\n"))
		return
	}
	for i, d := range req.batch {
		w.settle(d, &req.items[i])
	}
}

// deferMail schedules a mail for the recipients that have not accepted it. Its alerts stay unrecorded, so that it survives a
// failover. A repeat goes to all recipients again.
func (w *worker) deferMail(req *request, recipients string) {
	var abandoned []*due
	now := time.Now()
	for i, d := range req.batch {
		if req.recipients == "" {
			d.deferredAt = now
		}
		waited := now.Sub(d.deferredAt)
		switch repeat := w.receiver.repeat; {
		case differs(&d.Item, &req.items[i]), repeat > 0 && waited >= repeat && d.Ended == 0:
			d.recipients = ""
		case waited >= deferralMax:
			w.settle(d, &req.items[i])
			abandoned = append(abandoned, d)
		default:
			d.recipients, d.notBefore = recipients, now.Add(min(max(waited, gatherMin), 5*backoffMax))
		}
	}
	w.abandon(abandoned)
}

func (w *worker) fail(req *request) {
	out, now := &req.outcome, time.Now()
	for _, d := range req.batch {
		if !out.notAttempted {
			d.attempts++
		}
		if len(req.batch) == 1 && (!out.unavailable || out.retryAfter > 0) {
			d.probes++
		}
	}
	w.breaker.charge(out.cost(), now)
	switch {
	case out.unavailable:
		w.pause(req, now)
	case out.rejected, req.batch[0].suspected, w.status.Sent > req.sentBefore:
		w.blame(req.batch)
	default:
		w.breaker.fail(out, req.probe, now)
		if req.duration < slowAfter {
			w.breaker.unexplained = append(w.breaker.unexplained, req.batch)
		} else {
			w.split(req.batch) // its alerts cannot serve as probes while it hangs
		}
	}
}

// pause handles a failure after which the receiver gets no request for a time.
func (w *worker) pause(req *request, now time.Time) {
	out, first := &req.outcome, req.batch[0]
	w.breaker.fail(out, req.probe, now)
	switch {
	case out.rejected:
		w.blame(req.batch)
		first.demoted = true
	case out.retryAfter > 0 && first.suspected:
		if w.blame(req.batch); len(req.batch) == 1 {
			first.demoted = true
			first.notBefore = first.notBefore.Add(min(10*out.retryAfter, time.Hour)) // each retry pauses all alerts
		}
	case out.retryAfter > 0 && !req.probe:
		w.breaker.postponed = req.batch
	}
}

// blame narrows the search for the alerts that the receiver refuses. Each of those is then retried with its own backoff.
func (w *worker) blame(batch []*due) {
	w.split(batch)
	for _, d := range batch {
		d.suspected = true
	}
	if d := batch[0]; len(batch) == 1 {
		d.notBefore = time.Now().Add(retry.Delay(d.refusals, time.Second, backoffMax))
		d.refusals++
		d.demoted = d.refusals >= demoteAfter
	}
}

// split divides a batch into tenths, which takes few steps, or into halves where people read every part.
func (w *worker) split(batch []*due) {
	parts := 10
	if w.receiver.kind.summarizes {
		parts = 2
	}
	for _, d := range batch {
		d.batchLimit = (len(batch) + parts - 1) / parts
	}
}
