package notify

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
)

const (
	// sendTimeout bounds a request or a test.
	sendTimeout = 15 * time.Second
	// envelopeTimeout bounds a mail session up to the message. Some servers delay their greeting on purpose.
	envelopeTimeout = time.Minute
	// mailTimeout bounds a whole mail session. Giving up earlier causes duplicates, see RFC 5321 4.5.3.2.6.
	mailTimeout = 10 * time.Minute
)

// notification is the content of one message or request.
type notification struct {
	items      []alertlog.Item // at least one, the most urgent first
	totals     *totals         // nil: those of the items
	recipients string          // see due
	attempt    int             // from 1; 0 is a test
	summary    bool            // of the anomalies that the daily budget has held
}

// outcome is the result of one message or request. A failure that is neither rejected nor unavailable may have either cause.
type outcome struct {
	delivered bool
	response  string // or the error

	rejected    bool // the alerts have caused the failure
	unavailable bool // the receiver would not accept other alerts either
	clientError bool // the receiver works well enough to refuse the request
	retryAfter  time.Duration

	partial  bool     // mail: delivered, but not to every recipient
	deferred []string // mail: recipients with a temporary error

	deadLetter   bool // built-in webhook: the event was given up
	notAttempted bool // built-in webhook: its node did not respond
}

// cost is the part of the breaker's allowance that a failure uses.
func (o *outcome) cost() time.Duration {
	switch {
	case o.rejected, o.unavailable:
		return 0
	case o.clientError:
		return clientErrorCost
	}
	return serverErrorCost
}

// batchSize is the number of alerts in one message or request.
func (r *receiver) batchSize() int {
	if r.kind.summarizes {
		return math.MaxInt
	}
	return cmp.Or(r.MaxAlerts, batchMax)
}

// send delivers alerts that are in no queue.
func (r *receiver) send(ctx context.Context, items []alertlog.Item, now time.Time) outcome {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	return r.notify(ctx, &notification{items: items}, now)
}

// notify makes one attempt.
func (r *receiver) notify(ctx context.Context, n *notification, now time.Time) outcome {
	if r.builtIn != nil {
		return r.builtIn.post(ctx, webhookEvent(&n.items[0], n.attempt))
	}
	timeout := r.kind.timeout
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	out, err := r.kind.send(r, ctx, n, now)
	if err != nil {
		if out.response = err.Error(); errors.Is(ctx.Err(), context.DeadlineExceeded) {
			out.response = "timeout after " + timeout.String() + ": " + out.response
		}
	}
	if r.kind.summarizes && !out.delivered && !out.clientError { // a passing failure must not split a summary
		out.unavailable = true
	}
	out.response = r.redact(out.response)
	return out
}
