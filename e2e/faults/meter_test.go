package faults

import (
	"testing"
	"time"
)

func TestMeterCountsTheSlotsThatBeginInARange(t *testing.T) {
	m := &meter{start: time.Now(), slots: []int{1, 10, 100}}
	for _, c := range []struct{ fromMillis, toMillis, want int }{
		{0, 300, 111}, {-500, 900, 111}, {0, 100, 1}, {0, 101, 11}, {1, 200, 10}, {-500, 0, 0}, {300, 900, 0}, {200, 100, 0},
	} {
		at := func(millis int) time.Time { return m.start.Add(time.Duration(millis) * time.Millisecond) }
		if got := m.count(at(c.fromMillis), at(c.toMillis)); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

// BenchmarkMeterBack is one poll for recovery, a minute after the last fault of a three-minute run.
func BenchmarkMeterBack(b *testing.B) {
	m := &meter{start: time.Now().Add(-3 * time.Minute), slots: make([]int, 3*time.Minute/meterSlot)}
	for b.Loop() {
		m.back(time.Now().Add(-time.Minute), 1, rateWindow, rateCalm)
	}
}
