package flush

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// momentsOf returns the rows that three nodes with 24 shards write at each moment of a second.
func momentsOf(t *testing.T, rowsPerShard int) map[time.Duration]int {
	var nodes [3]stagger
	start := time.Unix(1e9, 0)
	for id := range telemetry.ShardID(24) {
		nodes[id%3].wrote(start, time.Second, id, rowsPerShard)
	}
	moments := map[time.Duration]int{}
	now := start.Add(1400 * time.Millisecond)
	for id := range telemetry.ShardID(24) {
		since := nodes[id%3].liveBeat(now, time.Second, id)
		if waited := now.Sub(since); waited < 0 || waited >= time.Second {
			t.Errorf("the rows of shard %d count as %v old when they arrive", id, waited)
		}
		moments[since.Sub(start)%time.Second] += rowsPerShard
	}
	return moments
}

func TestALightLoadKeepsTheCommonBeat(t *testing.T) {
	if moments := momentsOf(t, 500); moments[0] != 24*500 {
		t.Errorf("rows by moment: %v, want all at 0", moments)
	}
}

func TestAHeavyLoadIsSpreadOverTheInterval(t *testing.T) {
	for _, rowsPerShard := range []int{1000, 2000, 5000} {
		moments := momentsOf(t, rowsPerShard)
		times := slices.Sorted(maps.Keys(moments))
		for i, at := range times {
			if rows := moments[at]; rows < groupRows/2 || rows > 2*groupRows {
				t.Errorf("%d rows per shard: %d rows at %v, want about %d", rowsPerShard, rows, at, groupRows)
			}
			if i > 0 && at-times[i-1] < time.Second/time.Duration(2*len(times)) {
				t.Errorf("%d rows per shard: moments %v are uneven", rowsPerShard, times)
			}
		}
	}
}

func TestTheCommonBeatReturnsAfterAPause(t *testing.T) {
	var s stagger
	start := time.Unix(1e9, 0)
	s.wrote(start, time.Second, 1, 50_000)
	if n, offset := s.groups(start.Add(2*time.Second), time.Second); n != 1 || offset != 0 {
		t.Errorf("%d groups with the offset %v", n, offset)
	}
}
