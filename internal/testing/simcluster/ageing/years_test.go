package ageing

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"runtime"
	"runtime/metrics"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

var (
	devices = flag.Int("devices", 100, "devices in service")
	nodes   = flag.Int("nodes", 1, "nodes of the cluster")
	step    = flag.Int("step", 21, "days from one start of the cluster to the next: 1, 3, 7 or 21")
	tended  = flag.Bool("cleanup", true, "apply the cleanup setting; without it, the test must fail")
	full    = flag.Bool("full", false, "also compare the figures that need a long run")
)

const (
	halfYear = 189 // days; both are multiples of all steps, and a whole number of device lives apart
	twoYears = 735
	// window is the number of days before each of them in which the cluster is measured. Logs and snapshots grow and
	// shrink in cycles.
	window    = 63
	growthMax = 1.2
)

// figures are the samples of one window, by name.
type figures map[string][]float64

func (f figures) add(name string, value int64) { f[name] = append(f[name], float64(value)) }

// typical is the median. Of a query it is the minimum, because background work can only add to a sample.
func (f figures) typical(name string) float64 {
	switch {
	case len(f[name]) == 0:
		return 0
	case strings.HasPrefix(name, "query"):
		return slices.Min(f[name])
	}
	return slices.Sorted(slices.Values(f[name]))[len(f[name])/2]
}

// The figures that must not grow. Allocations stand for the work, because they do not depend on the machine's load.
var (
	counted = []string{"heap, bytes", "replicated state, bytes", "files of readings", "files of readings, bytes", "query, bytes allocated"}
	// These depend on when the last snapshot was taken, or on the machine, so they need the samples of weekly steps.
	longRun = []string{"snapshots, bytes", "data directory, bytes", "restart, bytes allocated", "restart, CPU us", "query, CPU us"}
)

func TestTwoYearsLeaveTheClusterAsAfterSixMonths(t *testing.T) {
	testenv.Extended(t)
	young, old := figures{}, figures{}
	run(t, *nodes, func(s *site) {
		if *tended {
			s.apply("cleanup", `{"waiting_executions":"14d","silent_devices":"14d","expired_tokens":"14d"}`)
		}
		f := &fleet{site: s, size: *devices, began: time.Now().Truncate(time.Hour)}
		for today := *step; today <= twoYears; today += *step {
			var sample figures
			switch {
			case today > twoYears-window:
				sample = old
			case today > halfYear-window && today <= halfYear:
				sample = young
			}
			f.visit(today, sample)
			if today == halfYear || today == twoYears {
				f.checkValues()
				f.checkReplicas()
			}
		}
	})
	for _, name := range slices.Sorted(maps.Keys(old)) {
		was, is := young.typical(name), old.typical(name)
		t.Logf("%-50s %12.0f after six months, %12.0f after two years: %5.2f", name, was, is, is/cmp.Or(was, 1))
		if is > growthMax*was && (slices.Contains(counted, name) || *full && slices.Contains(longRun, name)) {
			t.Errorf("%s has grown from %.0f to %.0f, want at most %.1f times", name, was, is, growthMax)
		}
	}
	for _, name := range slices.Concat(counted, longRun) {
		if !t.Failed() && young.typical(name) <= 0 {
			t.Errorf("%s was not measured", name)
		}
	}
}

// visit starts the cluster on a day, and lets the fleet catch up. sample is nil outside of the windows.
func (f *fleet) visit(today int, sample figures) {
	f.stop()
	time.Sleep(time.Until(f.timeOf(today, 0)))
	if sample == nil {
		f.start()
		f.live(today)
		time.Sleep(passTime)
		return
	}
	stopped := liveHeap() // with the simulated disks
	sample.cost("restart", f.start)
	f.live(today)
	time.Sleep(passTime)
	sample.add("heap, bytes", liveHeap()-stopped)
	f.measureUsage(sample)
	for range 5 {
		sample.cost("query", func() { f.queryDay(today - 1) })
	}
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	return readMetric("/gc/heap/live:bytes")
}

// allocatedBytes is exact. The runtime's metric counts small objects only when their span is full, which moves
// tens of kilobytes from one sample to the next.
func allocatedBytes() int64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.TotalAlloc)
}

func readMetric(name string) int64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}

func cpuMicros() int64 {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // the arguments are valid
	return (usage.Utime.Nano() + usage.Stime.Nano()) / 1000
}

// cost records the work of all nodes during do.
func (f figures) cost(name string, do func()) {
	allocated, cpu := allocatedBytes(), cpuMicros()
	do()
	f.add(name+", CPU us", cpuMicros()-cpu)
	f.add(name+", bytes allocated", allocatedBytes()-allocated)
}

// queryDay reads one day of the whole fleet.
func (f *fleet) queryDay(today int) {
	_, err := f.request(http.MethodGet, fmt.Sprintf("/prometheus/api/v1/query?query=avg(avg_over_time(level[1d]))&time=%d", f.timeOf(today+1, 0).Unix()), "")
	f.ok(err)
}

func (f *fleet) measureUsage(sample figures) {
	sums := map[string]int64{}
	for _, n := range f.usage().Nodes {
		sums["data directory, bytes"] += n.DiskBytes
		for _, kind := range n.Memory {
			if kind.Kind != "buffers, caches and requests" {
				sums["replicated state, bytes"] += kind.Bytes
				sums["  in memory: "+kind.Kind] += kind.Bytes
			}
		}
		for _, kind := range n.Disk {
			sums["  on disk: "+kind.Kind] += kind.Bytes
			switch kind.Kind {
			case "snapshots of shards", "snapshots of settings":
				sums["snapshots, bytes"] += kind.Bytes
			case "readings":
				sums["files of readings"] += kind.Entries
				sums["files of readings, bytes"] += kind.Bytes
			}
		}
	}
	for name, sum := range sums {
		sample.add(name, sum)
	}
}
