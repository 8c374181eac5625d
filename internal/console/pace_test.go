package console

import (
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func TestViewersOfASlowPanelShareItsWindow(t *testing.T) {
	for took, want := range map[time.Duration]struct {
		windows int
		step    time.Duration
	}{
		10 * time.Millisecond: {30, time.Second},
		time.Second:           {4, time.Second},
		6 * time.Second:       {2, 5 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			var p pacer
			var last window
			windows := 0
			for range 30 {
				w, _, end := p.begin(&panel{v1.Panel{PromQL: "avg(x)", Period: "5m"}})
				if w != last {
					windows++
					time.Sleep(took)
				} else if time.Since(w.to) >= w.maxAge {
					t.Errorf("a window was repeated after %v, but the API keeps its result for %v", time.Since(w.to), w.maxAge)
				}
				end()
				last = w
				time.Sleep(time.Second)
			}
			if windows != want.windows || last.step != want.step {
				t.Errorf("a query of %v: %d evaluations with a step of %v, want %+v", took, windows, last.step, want)
			}
		})
	}
}

func TestAViewerJoinsASlowFirstEvaluation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pacer
		of := &panel{v1.Panel{PromQL: "avg(x)", Period: "5m"}}
		first, _, _ := p.begin(of)
		time.Sleep(3 * time.Second)
		if second, _, _ := p.begin(of); !second.to.Equal(first.to) || second.maxAge <= 3*time.Second {
			t.Errorf("the second viewer gets %+v, want to share %+v", second, first)
		}
	})
}
