package engine

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestIdenticalQueriesShareAnEvaluationThatIsFreshEnough(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &memoryCluster{before: func(ctx context.Context, _ telemetry.ShardID) error {
			time.Sleep(time.Second)
			return ctx.Err()
		}}
		c.add("d", "x", epoch)
		e, q := c.engine(patient), at(`x{device_id="d"}`, epoch)
		want := func(evaluations int64, maxAge time.Duration, queries int) {
			t.Helper()
			var all sync.WaitGroup
			q.MaxAge = maxAge
			for range queries {
				all.Go(func() {
					if got, _, err := matrixOf(t, e, q); len(got) != 1 {
						t.Errorf("got %s, %v, want one series", got, err)
					}
				})
				time.Sleep(time.Millisecond)
			}
			if all.Wait(); c.requests.Load() != evaluations {
				t.Errorf("%d queries with a maximum age of %v took %d evaluations, want %d", queries, maxAge, c.requests.Load(), evaluations)
			}
			c.requests.Store(0)
		}
		want(2, 0, 10) // the first began before the others arrived
		want(1, time.Minute, 10)
		want(0, time.Minute, 1)
		want(1, time.Second/2, 1)
		want(1, 0, 1)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		go e.Evaluate(ctx, q, ignore)
		synctest.Wait()
		want(2, time.Minute, 1) // the failure of the first is not shared
	})
}
