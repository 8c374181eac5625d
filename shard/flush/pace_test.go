package flush

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// TestLateBatchesFitBetweenTheBeats: none begins while a live lane is at work, nor
// right after a beat, nor when it would not be done by the next one; and none waits
// for ever.
func TestLateBatchesFitBetweenTheBeats(t *testing.T) {
	const interval = time.Second
	synctest.Test(t, func(t *testing.T) {
		var p pace
		waits := func(at time.Duration) time.Duration {
			t.Helper()
			time.Sleep(time.Until(beat(time.Now(), interval).Add(interval)))
			p.wrote(time.Now().Add(-interval / 2)) // in the interval before
			time.Sleep(at)
			start := time.Now()
			p.calm(t.Context(), interval)
			return time.Since(start)
		}
		if got := func() time.Duration { start := time.Now(); p.calm(t.Context(), interval); return time.Since(start) }(); got != 0 {
			t.Errorf("nothing live has ever been written: waited %v", got)
		}
		p.took.Store(int64(100 * time.Millisecond))
		for at, want := range map[time.Duration]time.Duration{
			25 * time.Millisecond:  100 * time.Millisecond, // the live lanes' eighth of the interval
			125 * time.Millisecond: 0,
			900 * time.Millisecond: 0,
			901 * time.Millisecond: 224 * time.Millisecond, // into the next one, after its eighth
		} {
			if got := waits(at); got < want || got > want+2*time.Millisecond {
				t.Errorf("%v after a beat: waited %v, want %v", at, got, want)
			}
		}
		p.took.Store(int64(time.Minute))
		if got := waits(300 * time.Millisecond); got != 0 {
			t.Errorf("a batch that takes longer than any interval: waited %v", got)
		}
		p.took.Store(0)
		ends := p.begins()
		time.AfterFunc(5*interval, ends)
		if got := waits(300 * time.Millisecond); got != calmMax*interval {
			t.Errorf("a live lane is always at work: waited %v, want %v", got, calmMax*interval)
		}
		time.Sleep(2 * liveFlow)
		start := time.Now()
		p.begins()
		p.calm(t.Context(), interval)
		if got := time.Since(start); got != 0 {
			t.Errorf("live rows do not flow: waited %v", got)
		}
	})
}

// TestLateBatchesBecomeAsSmallAsTheyMust and grow again, within their bounds.
func TestLateBatchesBecomeAsSmallAsTheyMust(t *testing.T) {
	var p pace
	now := time.Now()
	if got := p.lateRows(now); got != lateRowsMax {
		t.Errorf("no live rows flow: %d rows, want %d", got, lateRowsMax)
	}
	p.wrote(now)
	for range 20 {
		p.late(p.lateRows(now), 10*time.Millisecond, time.Second)
	}
	if got := p.lateRows(now); got != lateRowsMax {
		t.Errorf("fast batches: %d rows, want %d", got, lateRowsMax)
	}
	p.late(p.lateRows(now), 126*time.Millisecond, time.Second)
	if got := p.lateRows(now); got != lateRowsMax/2 {
		t.Errorf("more than an eighth of the interval: %d rows, want %d", got, lateRowsMax/2)
	}
	p.late(10, time.Millisecond, time.Second)
	if got := p.lateRows(now); got != lateRowsMax/2 {
		t.Errorf("a batch of a few rows: %d rows, want %d", got, lateRowsMax/2)
	}
	for range 20 {
		p.late(p.lateRows(now), time.Second, time.Hour)
	}
	if got := p.lateRows(now); got != lateRowsMin {
		t.Errorf("slow batches: %d rows, want %d", got, lateRowsMin)
	}
}

func TestLateBatchesGetTheTimeThatFewLiveRowsLeave(t *testing.T) {
	for live, want := range map[int64]int{1: lateRowsMax, 10 * lateRowsMin: lateRowsMin} {
		var p pace
		now := time.Now()
		for range 20 {
			now = now.Add(time.Second)
			p.wrote(now)
			p.liveRows.Add(live)
			p.weigh(now, time.Second)
			p.late(p.lateRows(now), 200*time.Millisecond, time.Second)
		}
		if got := p.lateRows(now); got != want {
			t.Errorf("beside %d live rows a second: %d rows, want %d", live, got, want)
		}
	}
}

// delayedStore is a database in which every transaction takes the same time.
type delayedStore struct {
	SharedStore
	delay time.Duration
}

func (s delayedStore) Write(context.Context, *telemetry.Batch) error {
	time.Sleep(s.delay)
	return nil
}

func TestExpediteSuspendsPacingTemporarily(t *testing.T) {
	const transaction = 300 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		r := newLaneRig(t, delayedStore{delay: transaction})
		r.f.node.cfg.Interval = time.Second
		drain := func(lane telemetry.Lane) {
			for r.rows(lane) > 0 {
				if err := r.flush(t.Context(), lane); err != nil {
					t.Fatal(err)
				}
			}
		}
		lateDuration := func(request func(upTo uint64)) time.Duration {
			r.publish(250, 86400*second)
			r.publish(1, 0)
			request(r.next)
			drain(telemetry.LaneLive)
			start := time.Now()
			drain(telemetry.LaneLate)
			return time.Since(start)
		}
		if got := lateDuration(r.f.Expedite); got != transaction {
			t.Errorf("expedited late rows took %v, want one transaction of %v", got, transaction)
		}
		if got := r.f.node.pace.lateRows(time.Now()); got != lateRowsMax {
			t.Errorf("an expedited batch has %d rows, want %d", got, lateRowsMax)
		}
		time.Sleep(suspension)
		if got := lateDuration(r.f.Hurry); got < (1+lateRest)*transaction {
			t.Errorf("late rows took %v after the suspension, want a pause after the transaction", got)
		}
	})
}
