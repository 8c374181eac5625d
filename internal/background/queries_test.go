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
		{0.3, 50 * time.Microsecond, 0.6, 0.7},
		{0.9, 50 * time.Microsecond, 0.15, 0.3},
		{0.9, 3 * time.Millisecond, 0.7, 0.8},
	} {
		var elapsed, worked time.Duration
		start := time.Now()
		p := pacer{slice: querySliceMax, cpu: func() time.Duration {
			return time.Duration(c.load * float64(runtime.GOMAXPROCS(0)) * float64(elapsed))
		}}
		for ; elapsed < 10*time.Second; worked += c.step {
			elapsed += c.step
			if pause := p.pause(start.Add(elapsed)); pause > 0 {
				elapsed += pause
				p.pause(start.Add(elapsed))
			}
		}
		if share := worked.Seconds() / elapsed.Seconds(); share < c.min || share > c.max {
			t.Errorf("%+v: worked %.2f of the time", c, share)
		}
	}
}
