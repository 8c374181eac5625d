package notify

import (
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	backoffMax = time.Minute

	// Each failed request uses up some time of an allowance, which returns as time passes, or at once after a success.
	// Requests ahead of the backoff need some allowance. A receiver that fails all requests therefore gets a short burst, and
	// then about two requests per cost. A client error is cheaper, because it does not indicate overload.
	allowanceMax    = time.Minute
	clientErrorCost = 2 * time.Second
	serverErrorCost = 12 * time.Second
)

// breaker limits the requests to a receiver that fails.
type breaker struct {
	failures    int           // since the last success, without those that are blamed on alerts
	retryAt     time.Time     // end of the backoff
	pausedUntil time.Time     // no request at all is sent before this time
	refilledAt  time.Time     // when the allowance is complete again
	unexplained [][]*due      // failed batches; a success in the same round blames their alerts
	postponed   []*due        // the last batch that got Retry-After, until a probe has followed
	latency     time.Duration // of the last success
	partial     bool          // the last mail missed some recipients for good
}

func (b *breaker) allowance(now time.Time) time.Duration {
	return allowanceMax - max(0, b.refilledAt.Sub(now))
}

func (b *breaker) charge(cost time.Duration, now time.Time) {
	b.refilledAt = now.Add(min(allowanceMax-b.allowance(now), allowanceMax) + cost)
}

// fail notes a failure that may be the receiver's. Probes do not lengthen the backoff.
func (b *breaker) fail(out *outcome, probe bool, now time.Time) {
	if !probe || b.failures == 0 {
		b.retryAt = now.Add(max(out.retryAfter, retry.Delay(b.failures, time.Second, backoffMax)))
		b.failures++
	}
	if out.unavailable {
		b.pausedUntil = now.Add(max(out.retryAfter, b.retryAt.Sub(now), b.pausedUntil.Sub(now)))
	}
}

// admits reports whether a round may send anything. An alert that was never tried alone need not wait for the backoff,
// because the failures may be those of other alerts.
func (b *breaker) admits(list []*due, now time.Time) bool {
	switch {
	case len(list) == 0, now.Before(b.pausedUntil):
		return false
	case b.failures == 0, !now.Before(b.retryAt):
		return true
	}
	return b.allowance(now) > 0 && slices.ContainsFunc(list, func(d *due) bool { return d.probes == 0 })
}
