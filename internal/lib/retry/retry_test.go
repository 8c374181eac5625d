package retry

import (
	"context"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackoffDoublesUpToLimit(t *testing.T) {
	var delay time.Duration
	for attempt, want := range []time.Duration{3, 6, 12, 24, 25, 25} {
		delay = Next(delay, 3, 25)
		if got := Delay(attempt, 3, 25); got != want || delay != want {
			t.Errorf("attempt %d: Delay = %d, Next = %d, want %d", attempt, got, delay, want)
		}
	}
	for _, attempt := range []int{34, 63, 64, math.MaxInt} {
		if got := Delay(attempt, time.Second, time.Hour); got != time.Hour {
			t.Errorf("attempt %d overflows: %v", attempt, got)
		}
	}
}

func TestRandomDelaysCoverTheirRange(t *testing.T) {
	for upper, randomize := range map[time.Duration]func(time.Duration) time.Duration{4: Jitter, 6: Spread} {
		low, high := time.Hour, time.Duration(0)
		for range 1000 {
			d := randomize(4)
			low, high = min(low, d), max(high, d)
		}
		if low != 2 || high != upper || randomize(0) != 0 {
			t.Errorf("got %d to %d, and %d for 0; want 2 to %d, and 0", low, high, randomize(0), upper)
		}
	}
}

func TestSleepEndsWithContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		first, second := Sleep(ctx, 2*time.Second), Sleep(ctx, 2*time.Second)
		if first != nil || !errors.Is(second, context.DeadlineExceeded) || time.Since(start) != 3*time.Second {
			t.Errorf("got %v, then %v after %v; want nil, then a timeout after 3s", first, second, time.Since(start))
		}
	})
}
