package interpret

import "testing"

func TestALongGapDoesNotCancelARestart(t *testing.T) {
	for gap, want := range map[int64]float64{1: 10 + 10, 1000: 10 + 4020} {
		total := 0.0
		c := Counter{Credit: func(_, _ int64, growth float64) { total += growth }}
		for i, value := range []float64{4000, 4010, 5, 15, 25} {
			c.Add(int64(i)*day, value)
		}
		c.Add((4+gap)*day, 4020)
		if c.Finish(); total != want {
			t.Errorf("back at the old level after %d days: the increase is %v, want %v", gap, total, want)
		}
	}
}
