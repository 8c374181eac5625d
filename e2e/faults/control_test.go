package faults

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestControlCountsOnlyTheStallsOfAPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stalls := make(chan time.Duration, 1)
		step := func() error {
			select {
			case d := <-stalls:
				time.Sleep(d + controlSlack)
			default:
			}
			return nil
		}
		c := newControl(t.Context(), step, func() error { return nil })
		defer c.stop()
		began := time.Now()
		for _, d := range []time.Duration{300 * time.Millisecond, 100 * time.Millisecond} {
			stalls <- d
			time.Sleep(time.Second)
		}
		calm := time.Now()
		time.Sleep(time.Second)
		if sum, longest := c.delays(began, calm); sum != 400*time.Millisecond || longest != 300*time.Millisecond {
			t.Errorf("the stalls sum to %v and the longest is %v, want 400ms and 300ms", sum, longest)
		}
		if sum, _ := c.delays(calm, time.Now()); sum != 0 {
			t.Errorf("a calm second has stalls of %v", sum)
		}
	})
}

func TestOnlyTheControlExcusesALateRecovery(t *testing.T) {
	r := Result{Bound: time.Second, Back: 1300 * time.Millisecond, Stalled: 200 * time.Millisecond}
	if !r.Late() {
		t.Error("a stall of 200ms excuses a delay of 300ms")
	}
	r.Stalled = 300 * time.Millisecond
	if r.Late() {
		t.Error("a stall of 300ms does not excuse a delay of 300ms")
	}
}
