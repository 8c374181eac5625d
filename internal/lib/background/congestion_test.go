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

func TestCongestionPausesWorkForALimitedTime(t *testing.T) {
	defer ReportCongestion(false)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		go congest(ctx)
		w := New()
		if got := pauseOf(w); got != rest+soon/2 {
			t.Errorf("the first pause took %v", got)
		}
		if got := share(w); got < 0.15 || got > 0.21 {
			t.Errorf("afterwards, the work takes %.2f of a core, want the fifth of new work", got)
		}
		if got := pauseOf(Steady()); got != rest {
			t.Errorf("work that must keep up paused for %v", got)
		}
		cancel()
		if got := pauseOf(New()); got > rest+congestionLasts+congestionLook {
			t.Errorf("work paused for %v after the last report", got)
		}
	})
}
