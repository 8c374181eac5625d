package machine

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sluice-iot/sluice/telemetry"
)

// BenchmarkPauseOfSnapshot is how long a shard's state machine stands still while
// a snapshot is taken and written: the longest call of Apply or Snapshot, which
// raft runs on one goroutine, by the clock and in CPU time of its thread (which
// other programs do not lengthen). Blocks of 256 messages of devices all over
// the state arrive every 5 ms.
func BenchmarkPauseOfSnapshot(b *testing.B) {
	for _, devices := range []int{20_000, 200_000} {
		b.Run(fmt.Sprintf("devices=%d", devices), func(b *testing.B) {
			c := newCrowd(b, devices)
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			var calls, cpu []time.Duration
			call := func(f func()) {
				began, used := time.Now(), cpuTime(b, unix.RUSAGE_THREAD)
				f()
				calls, cpu = append(calls, time.Since(began)), append(cpu, cpuTime(b, unix.RUSAGE_THREAD)-used)
			}
			var heap uint64
			var took time.Duration
			b.ResetTimer()
			for range b.N {
				began := time.Now()
				var snap *Snapshot
				call(func() { snap = c.Snapshot() })
				written := make(chan error, 1)
				go func() { written <- writeFile(filepath.Join(b.TempDir(), "state.bin"), snap) }()
				for open := true; open; {
					select {
					case err := <-written:
						if err != nil {
							b.Fatal(err)
						}
						took += time.Since(began)
						snap.Release()
						open = false
					case <-time.After(5 * time.Millisecond):
						e := c.entry(b, int(c.index*7919), 256, devices/256)
						call(func() { c.add(e) })
					}
				}
				var m runtime.MemStats
				runtime.ReadMemStats(&m)
				heap = max(heap, m.HeapSys)
				_, _ = c.pending.flushed(telemetry.LaneLive, c.index, telemetry.Gap{})
			}
			slices.Sort(calls)
			b.ReportMetric(slices.Max(cpu).Seconds()*1e3, "cpu-ms-longest")
			b.ReportMetric(calls[len(calls)-1].Seconds()*1e3, "ms-longest")
			b.ReportMetric(calls[len(calls)/2].Seconds()*1e3, "ms-median")
			b.ReportMetric(took.Seconds()/float64(b.N), "s/snapshot")
			b.ReportMetric(float64(heap)/(1<<20), "MiB-heap")
		})
	}
}

func cpuTime(b testing.TB, who int) time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(who, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func writeFile(path string, s *Snapshot) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = s.Write(f)
	return err
}

// BenchmarkCollect is what the garbage collector works for one shard's state of
// a million series, per collection.
func BenchmarkCollect(b *testing.B) {
	c := newCrowd(b, 250_000)
	runtime.GC()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	used := cpuTime(b, unix.RUSAGE_SELF)
	b.ResetTimer()
	for range b.N {
		runtime.GC()
	}
	b.StopTimer()
	used = cpuTime(b, unix.RUSAGE_SELF) - used
	runtime.ReadMemStats(&after)
	b.ReportMetric(used.Seconds()*1e3/float64(b.N), "cpu-ms/collection")
	b.ReportMetric(float64(after.HeapObjects), "objects")
	b.ReportMetric(float64(after.HeapAlloc)/(1<<20), "MiB-live")
	runtime.KeepAlive(c)
}
