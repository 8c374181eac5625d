package background

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func congest(ctx context.Context) {
	for ctx.Err() == nil {
		ReportCongestion(true)
		time.Sleep(100 * time.Millisecond)
	}
}

// pauseOf returns how long the end of the next slice delays w.
func pauseOf(w *Work) time.Duration {
	time.Sleep(steadySlice)
	began := time.Now()
	w.Yield()
	return time.Since(began)
}

// large returns work that has used up its free slices.
func large(t *testing.T, w *Work) *Work {
	for range freeSlices {
		if got := pauseOf(w); got != rest {
			t.Fatalf("small work paused for %v", got)
		}
	}
	return w
}

func TestCongestionPausesWorkForALimitedTime(t *testing.T) {
	defer ReportCongestion(false)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		go congest(ctx)
		w := large(t, New())
		if got := pauseOf(w); got != rest+soon/2 {
			t.Errorf("the first pause took %v", got)
		}
		if got := share(w); got < 0.15 || got > 0.21 {
			t.Errorf("afterwards, the work takes %.2f of a core, want the fifth of new work", got)
		}
		if got := pauseOf(large(t, Steady())); got != rest {
			t.Errorf("work that must keep up paused for %v", got)
		}
		w = large(t, New())
		cancel()
		if got := pauseOf(w); got > rest+congestionLasts+congestionLook {
			t.Errorf("work paused for %v after the last report", got)
		}
	})
}
