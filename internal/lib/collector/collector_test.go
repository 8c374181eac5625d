package collector

import (
	"runtime"
	"runtime/metrics"
	"slices"
	"testing"
	"time"
)

func TestHeapStaysNearWhatIsLive(t *testing.T) {
	t.Setenv("GOGC", "")
	const live, most = 128 << 20, 16 << 20
	Bound(most)
	func() {
		ballast := make([]byte, live)
		defer runtime.KeepAlive(ballast)
		waitForGoal(t, live+2*most)
	}()
	waitForGoal(t, 2*most)
}

// waitForGoal waits until the collector runs before the heap reaches a size.
func waitForGoal(t *testing.T, below uint64) {
	t.Helper()
	goal := []metrics.Sample{{Name: "/gc/heap/goal:bytes"}}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		runtime.GC() // what follows it runs on a goroutine of its own
		metrics.Read(goal)
		if g := goal[0].Value.Uint64(); g < below {
			return
		} else if time.Now().After(deadline) {
			t.Fatalf("the heap may grow to %d MiB, want less than %d", g>>20, below>>20)
		}
	}
}

func TestMemoryIsReleasedOnceAfterABurstAndNeverDuringSteadyWork(t *testing.T) {
	for _, c := range []struct {
		name string
		held uint64   // MiB
		mib  []uint64 // allocated in each second
		want []int    // seconds with a release
	}{
		{"burst", 100, []uint64{0, 40, 60, 1, 0, 0, 0, 0, 0}, []int{4}},
		{"two bursts", 100, []uint64{60, 0, 0, 0, 30, 0, 0}, []int{2, 6}},
		{"burst beside steady work", 100, []uint64{10, 200, 10, 10, 10, 10, 10, 10}, []int{3}},
		{"steady work", 100, []uint64{90, 60, 120, 30, 80, 90, 40, 100}, nil},
		{"a pause", 100, []uint64{90, 0, 90, 0, 90}, nil},
		{"small beside the state", 4000, append([]uint64{0, 200}, make([]uint64, 60)...), nil},
		{"flushes of a large fleet", 3000, slices.Repeat([]uint64{200, 10, 10, 10, 10, 150, 10, 10, 10, 10, 10, 10}, 20), nil},
		{"replay of a large fleet", 3000, append([]uint64{900, 900}, slices.Repeat([]uint64{10, 10, 60}, 20)...), []int{26}},
	} {
		var b burst
		var got []int
		allocated := uint64(0)
		for second, mib := range c.mib {
			if allocated += mib << 20; b.over(allocated, c.held<<20) {
				got = append(got, second)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: released in the seconds %v, want %v", c.name, got, c.want)
		}
	}
}
