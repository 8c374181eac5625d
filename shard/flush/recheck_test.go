package flush

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// standbyStore is a database that answers with fixed watermarks.
type standbyStore struct {
	delayedStore
	watermarks telemetry.Watermarks
	down       atomic.Bool
}

func (s *standbyStore) Watermarks(context.Context, telemetry.ShardID) (telemetry.Watermarks, error) {
	if s.down.Load() {
		return telemetry.Watermarks{}, errors.New("connection refused")
	}
	return s.watermarks, nil
}

func TestIdleLaneFindsLostRowsAfterAnotherNoticesAFailover(t *testing.T) {
	for name, notice := range map[string]func(context.Context, *laneRig, *standbyStore){
		"outage": func(ctx context.Context, r *laneRig, db *standbyStore) {
			live := &r.f.lanes[telemetry.LaneLive]
			r.term.Store(1)
			db.down.Store(true)
			go r.f.runLane(ctx, live)
			live.wake()
			synctest.Wait()
			db.down.Store(false)
			time.Sleep(2 * flushRetryMax)
			synctest.Wait()
		},
		"loss in another shard": func(_ context.Context, r *laneRig, _ *standbyStore) {
			other := r.f.node.Flusher(4, r.Machine, r)
			other.fallBack(&other.lanes[telemetry.LaneLive], fallback{on: true, target: 1})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := &standbyStore{}
				r := newLaneRig(t, db)
				r.publish(10, 86400*second)
				r.publish(1, 0)
				r.f.Hurry(r.next)
				if err := errors.Join(r.flush(t.Context(), telemetry.LaneLive), r.flush(t.Context(), telemetry.LaneLate)); err != nil {
					t.Fatal(err)
				}
				findsLoss := func() bool {
					late := &r.f.lanes[telemetry.LaneLate]
					if err := r.f.check(t.Context(), late); err != nil {
						t.Fatal(err)
					}
					return r.f.refills(late)
				}
				db.watermarks = r.Progress().Watermarks
				if findsLoss() {
					t.Fatal("a complete database is refilled")
				}
				db.watermarks.To[telemetry.LaneLate] = 0
				if findsLoss() {
					t.Fatal("an idle lane asked again without a reason")
				}
				notice(t.Context(), r, db)
				if !findsLoss() {
					t.Error("the lost rows wait for the next periodic check")
				}
			})
		})
	}
}
