package tick

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLoopsThatBeginAtAnyTimeWakeTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fast := New(50 * time.Millisecond)
		defer fast.Stop()
		time.Sleep(1234 * time.Microsecond)
		slow := New(250 * time.Millisecond)
		defer slow.Stop()
		last := <-slow.Next()
		for range 10 {
			time.Sleep(7 * time.Millisecond) // work
			now := <-slow.Next()
			if now.Sub(last) != slow.period || Until(fast.period) != fast.period {
				t.Fatalf("a tick %v after the last one, %v before that of the other loop", now.Sub(last), Until(fast.period))
			}
			last = now
		}
	})
}

func TestALoopThatAlwaysHasSomethingElseToDoGetsItsTicks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tick := New(50 * time.Millisecond)
		defer tick.Stop()
		ticks := 0
		for range 100 {
			select {
			case <-tick.Next():
				ticks++
			default:
			}
			time.Sleep(10 * time.Millisecond)
		}
		if ticks < 19 || ticks > 20 {
			t.Errorf("%d ticks of 50 ms in a second", ticks)
		}
	})
}

func TestARestLeavesOutTicks(t *testing.T) {
	const ms = time.Millisecond
	for rest, want := range map[time.Duration]time.Duration{0: 50 * ms, 50 * ms: 50 * ms, 60 * ms: 100 * ms, 150 * ms: 150 * ms, AtRest: AtRest, time.Hour: AtRest} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(Until(AtRest) - ms)
			tick := New(50 * ms)
			defer tick.Stop()
			last := <-tick.Next()
			tick.Rest(rest)
			if got := (<-tick.Next()).Sub(last); got != want || tick.Late() != 0 {
				t.Errorf("with a rest of %v the next tick comes after %v and %v late, want %v", rest, got, tick.Late(), want)
			}
		})
	}
}

func TestARestCanBeEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(Until(AtRest) - time.Millisecond)
		tick := New(50 * time.Millisecond)
		defer tick.Stop()
		last := <-tick.Next()
		tick.Rest(time.Hour)
		select {
		case <-tick.Next():
			t.Fatal("it does not rest")
		case <-time.After(70 * time.Millisecond):
		}
		tick.Rest(0)
		if got := (<-tick.Next()).Sub(last); got != 100*time.Millisecond {
			t.Errorf("the next tick comes %v after the last", got)
		}
	})
}

func TestAPauseWhileTheLoopWorksMakesItLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tick := New(50 * time.Millisecond)
		defer tick.Stop()
		for _, c := range []struct{ late, work time.Duration }{{0, time.Second}, {time.Second, 0}, {0, 0}} {
			<-tick.Next()
			if got := tick.Late(); got != c.late {
				t.Errorf("%v late, want %v", got, c.late)
			}
			time.Sleep(c.work)
		}
	})
}
