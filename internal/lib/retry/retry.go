package retry

import (
	"context"
	"math/rand/v2"
	"time"
)

// Next returns twice the previous delay, but at least first and at most limit. previous is 0 before the first retry.
func Next(previous, first, limit time.Duration) time.Duration {
	return min(max(Delay(1, previous, limit), first), limit)
}

// Delay returns first * 2^attempt, but at most limit. attempt counts from 0, and may be arbitrarily large.
func Delay(attempt int, first, limit time.Duration) time.Duration {
	attempt = max(attempt, 0)
	if first > limit>>attempt {
		return limit
	}
	return first << attempt
}

// Jitter returns a random delay from d/2 to d, so that clients that failed together do not retry together.
func Jitter(d time.Duration) time.Duration { return d - rand.N(max(d, 0)/2+1) }

// Spread is like [Jitter], but keeps the mean: it returns a random delay from d/2 to 3d/2.
func Spread(d time.Duration) time.Duration { return d/2 + rand.N(max(d, 0)+1) }

// Sleep waits for d. If ctx ends first, it returns ctx.Err().
func Sleep(ctx context.Context, d time.Duration) error {
	if !Wait(ctx, d) {
		return ctx.Err()
	}
	return nil
}

// Wait is [Sleep] for callers that need no error: it reports whether d elapsed before ctx ended.
func Wait(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
