package flush

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestALargeShardWaitsForMoreRowsUnlessTheirNumberIsSet(t *testing.T) {
	const devices = 10_000 // 240,000 rows at most, 170,000 at least
	r := newRig(t)
	sized, set := r.flusher(Config{Interval: time.Hour}, nil, nil), r.flusher(Config{Interval: time.Hour, RowsMax: rowsDefault}, nil, nil)
	round := func(n int64) {
		for first := 0; first < devices; first += 250 {
			var ms []telemetry.Message
			for d := first; d < first+250; d++ {
				ms = append(ms, message(fmt.Sprint("d", d), epoch2026+n*second, 1, 2, 3, 4))
			}
			r.block(ms...)
		}
	}
	for n, want := range []struct{ sized, set bool }{{}, {}, {set: true}, {set: true}, {set: true}, {true, true}} {
		round(int64(n))
		_, _, dueSized := sized.due(time.Unix(1, 0))
		_, _, dueSet := set.due(time.Unix(1, 0))
		if drawn := n == 4; dueSet != want.set || dueSized != want.sized && !drawn {
			t.Errorf("with %d rows: due %v by size and %v by the setting, want %+v", (n+1)*4*devices, dueSized, dueSet, want)
		}
	}
}

func TestLargeShardsFlushAtDifferentSizesAndSmallOnesAtTheDefault(t *testing.T) {
	n := New(quiet(), nil, Config{Interval: time.Hour, AtOnce: 1}, nil, nil)
	sizes := map[int]bool{}
	for id := range telemetry.ShardID(24) {
		f := n.Flusher(id, nil, nil)
		small, large := f.rowsDue(4000, 0), f.rowsDue(1_000_000, 0)
		if small != rowsDefault || large < rowsLarge/2 || large > rowsLarge {
			t.Errorf("shard %d waits for %d rows when small and %d when large", id, small, large)
		}
		sizes[large/50_000] = true
	}
	if len(sizes) < 5 {
		t.Errorf("24 shards flush at only %d sizes", len(sizes))
	}
}

func TestLargeShardsFlushOneAfterTheOtherOncePerInterval(t *testing.T) {
	const shards, interval = 24, time.Minute
	n, first := New(quiet(), nil, Config{Interval: interval, AtOnce: 1}, nil, nil), time.Unix(1_800_000_007, 0)
	var waits []time.Duration
	for id := range telemetry.ShardID(shards) {
		f := n.Flusher(id, nil, nil)
		f.since = first
		small, large := f.deadline(4000), f.deadline(40_000)
		f.since = large.Add(200 * time.Millisecond)
		if next := f.deadline(40_000); small.Sub(first) != interval || next.Sub(large) != interval {
			t.Errorf("shard %d waits %v when small, and %v between two flushes when large, want %v", id, small.Sub(first), next.Sub(large), interval)
		}
		waits = append(waits, large.Sub(first))
	}
	slices.Sort(waits)
	for i, wait := range waits {
		if wait <= 0 || wait > interval || i > 0 && wait-waits[i-1] < interval/shards/3 {
			t.Fatalf("the first flushes come after %v, want them apart and within %v", waits, interval)
		}
	}
}

func TestOnlyTheDefaultIntervalGrowsWithTheShard(t *testing.T) {
	for _, c := range []struct {
		devices int
		adapt   bool
		want    time.Duration
	}{{20_000, true, time.Minute}, {30_000, true, 2 * time.Minute}, {1_000_000, true, 3 * time.Minute}, {1_000_000, false, time.Minute}} {
		f := New(quiet(), nil, Config{Interval: time.Minute, AdaptInterval: c.adapt, AtOnce: 1}, nil, nil).Flusher(1, nil, nil)
		f.since = time.Unix(1_800_000_007, 0)
		f.full = true
		if got := f.deadline(c.devices).Sub(f.since); got != c.want {
			t.Errorf("%+v: waits %v after a full file", c, got)
		}
		f.full = false
		f.since = f.deadline(c.devices)
		if got := f.deadline(c.devices).Sub(f.since); got != c.want {
			t.Errorf("%+v: %v between two flushes", c, got)
		}
	}
}

func TestSmallShardsTakeTurnsInTheDefaultInterval(t *testing.T) {
	n := New(quiet(), nil, Config{Interval: time.Minute, AdaptInterval: true, AtOnce: 1}, nil, nil)
	moments := map[time.Duration]bool{}
	for id := range telemetry.ShardID(24) {
		f := n.Flusher(id, nil, nil)
		f.since = time.Unix(1_800_000_007, 0)
		first := f.deadline(10)
		wait := first.Sub(f.since).Round(time.Second / 2)
		f.since = first.Add(200 * time.Millisecond)
		if next := f.deadline(10).Sub(first); moments[wait] || wait < time.Minute/2 || wait > time.Minute || next != time.Minute {
			t.Errorf("shard %d flushes after %v and then %v; others after %v", id, wait, next, moments)
		}
		moments[wait] = true
	}
}
