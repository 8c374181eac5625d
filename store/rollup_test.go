package store

import (
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestRollupTellsItsReadingsFromLateOnes(t *testing.T) {
	const second, minute = 1_000_000, minuteMicros
	// A reading every minute with the minute as its value, except during an outage from 20 to 40.
	var coverage Coverage
	for m := int64(1); m < 59; m++ {
		if m < 20 || m >= 40 {
			coverage |= CoverageOf(m * minute)
		}
	}
	build := func(c Coverage) Rollups {
		count, sum := c.Scores()
		all := Rollups{}
		all.AddRow(Point{Time: 2 * minute, Sensor: "v" + telemetry.RollupSum, Value: 1062, Score: sum})
		all.AddRow(Point{Time: 2 * minute, Sensor: "v" + telemetry.RollupCount, Value: 36, Score: count})
		all.AddRow(Point{Time: 58 * minute, Sensor: "v" + telemetry.RollupValue, Value: 58})
		all.AddRow(Point{Time: minute, Sensor: "v" + telemetry.RollupValue, Value: 1})
		return all
	}
	for name, c := range map[string]struct {
		at           int64
		value        float64
		want, legacy bool
	}{
		"its first reading":    {minute, 1, true, true},
		"a summarized reading": {45 * minute, 45, true, true},
		"before the first":     {0, 5, false, false},
		"after the last":       {59 * minute, 5, false, false},
		"another value":        {45 * minute, 99, false, false},
		"from the outage":      {30 * minute, 30, false, true},
		"between two readings": {45*minute + 30*second, 45, false, true},
		"another hour":         {105 * minute, 45, false, false},
	} {
		if got := build(coverage).Contains("v", c.at, c.value); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
		if got := build(0).Contains("v", c.at, c.value); got != c.legacy {
			t.Errorf("%s, without a fingerprint: got %v, want %v", name, got, c.legacy)
		}
	}
}
