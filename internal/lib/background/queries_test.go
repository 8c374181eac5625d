package background

import (
	"runtime"
	"testing"
	"time"
)

func TestQueriesRestMoreInABusyProcess(t *testing.T) {
	for _, c := range []struct {
		load     float64
		step     time.Duration // between two calls
		min, max float64       // share of the time spent working
	}{
		{0.05, 50 * time.Microsecond, 0.75, 0.85},
		{0.4, 50 * time.Microsecond, 0.1, 0.2},
		{0.9, 3 * time.Millisecond, 0.35, 0.5},
	} {
		var elapsed, worked time.Duration
		start := time.Now()
		p := pacer{cpu: func() time.Duration {
			return time.Duration(c.load*float64(runtime.GOMAXPROCS(0))*float64(elapsed)) + worked
		}}
		for elapsed < 10*time.Second {
			worked += c.step
			elapsed += c.step
			if pause := p.pause(start.Add(elapsed), true); pause > 0 {
				elapsed += pause
				p.pause(start.Add(elapsed), false)
			}
		}
		if share := worked.Seconds() / elapsed.Seconds(); share < c.min || share > c.max {
			t.Errorf("%+v: worked %.2f of the time", c, share)
		}
	}
}
