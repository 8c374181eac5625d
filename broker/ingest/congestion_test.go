package ingest

import (
	"testing"
	"time"
)

func TestOnlyUnusualCommitTimesAreCongestion(t *testing.T) {
	const ms = time.Millisecond
	var c congestion
	now := time.Unix(1e9, 0)
	for _, step := range []struct {
		name        string
		took, lasts time.Duration
		want        bool // at the end
	}{
		{"a light load", 2 * ms, time.Minute, false},
		{"a little slower", 20 * ms, time.Second, false},
		{"a queue", 200 * ms, 20 * time.Second, true},
		{"slow for good", 200 * ms, 2 * usualFor, false},
		{"variation at that level", 280 * ms, time.Second, false},
		{"a queue at that level", 400 * ms, time.Second, true},
		{"quick again", 2 * ms, time.Second, false},
		{"the next queue", 100 * ms, time.Second, true},
	} {
		var got bool
		for range step.lasts / paceEvery {
			now = now.Add(paceEvery)
			got = c.observe(now, step.took)
		}
		if got != step.want {
			t.Errorf("%s: congestion is %t", step.name, got)
		}
	}
}
