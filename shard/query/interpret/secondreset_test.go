package interpret

import (
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/shard/device/sensor"
)

func TestAResetInTwoStepsCausesAWarning(t *testing.T) {
	for _, tc := range []struct {
		values []float64
		warned bool
	}{
		{[]float64{0, 500, 300, 0, 10}, true},
		{[]float64{0, 500, 300, 300, 0}, true},
		{[]float64{0, 500, 5, 400, 0}, false},
		{[]float64{0, 500, 0, 0, 10}, false},
	} {
		warned := false
		c := Counter{Credit: func(int64, int64, float64) {}}
		c.Report = func(a Assumption) { warned = warned || strings.Contains(a.Meaning, "second reset") }
		c.Reset(&sensor.Declaration{Type: sensor.ResettingCounter})
		for i, value := range tc.values {
			c.Add(int64(i)*hour, value)
		}
		if warned != tc.warned {
			t.Errorf("%v: warned is %t, want %t", tc.values, warned, tc.warned)
		}
	}
}
