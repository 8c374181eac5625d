package background

import (
	"testing"
	"testing/synctest"
	"time"
)

// share is the part of the next second that w computes.
func share(w *Work) float64 {
	const step = 50 * time.Microsecond
	var worked time.Duration
	began := time.Now()
	for time.Since(began) < time.Second {
		time.Sleep(step) // computing takes no time in a bubble
		worked += step
		w.Yield()
	}
	return worked.Seconds() / time.Since(began).Seconds()
}

func TestWorkTakesMoreOfACoreTheLongerItIsDue(t *testing.T) {
	for _, within := range []time.Duration{soon, 6 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			w := Of(BeginWithin(t.Context(), within))
			last := share(w)
			if last > 0.21 {
				t.Errorf("new work takes %.2f of a core, want a fifth", last)
			}
			for range doublings {
				time.Sleep(within/doublings - time.Second)
				now := share(w)
				if now <= last {
					t.Errorf("after %v of %v it takes %.2f, before %.2f", time.Since(w.began), within, now, last)
				}
				last = now
			}
			if last != 1 {
				t.Errorf("after %v it takes %.2f of a core, want all", within, last)
			}
		})
	}
}

func TestWorkThatSomebodyWaitsForNeverRests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if got := share(Of(t.Context())); got != 1 {
			t.Errorf("it takes %.2f of a core, want all", got)
		}
	})
}
