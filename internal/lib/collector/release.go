package collector

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/tick"
)

const (
	lookEvery = time.Second
	// A burst is over after calmLooks in a row, and one more for each calmBytes that the process holds. The work of a large
	// fleet comes in bursts seconds apart, and each release costs it seconds of CPU.
	calmLooks = 2
	calmBytes = 128 << 20
	// A second is calm with less than this part of what was allocated in the busiest one.
	calmShare = 8
	// Two runs of the collector are worth it for a burst that has allocated so much, and for that part of the process.
	worthBytes = 8 << 20
	worthShare = 8
)

// burst follows what is allocated, from one release to the next.
type burst struct {
	allocated uint64 // ever, at the last look
	began     uint64 // the same at the last release
	peak      uint64 // the most between two looks since
	calm      int    // looks in a row
}

// over takes one look, with the bytes that were ever allocated and those that the process holds, and reports whether a
// burst has ended. Steady work is none, whatever its rate: it would need the memory again at once.
func (b *burst) over(allocated, held uint64) bool {
	rate := allocated - b.allocated
	b.allocated, b.peak = allocated, max(b.peak, rate)
	if b.calm++; rate*calmShare >= b.peak {
		b.calm = 0
	}
	if b.calm < calmLooks+int(held/calmBytes) || allocated-b.began < max(worthBytes, held/worthShare) {
		return false
	}
	*b = burst{allocated: allocated, began: allocated}
	return true
}

// Release gives the memory of each burst back to the operating system when it is over, until ctx ends. Go's collector
// runs by what is allocated, so by itself it leaves the garbage and the stacks of a storm of connects, or the buffers of an
// import, in an idle process for minutes.
func Release(ctx context.Context) {
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	ticker := tick.New(lookEvery)
	defer ticker.Stop()
	var b burst
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.Next():
		}
		metrics.Read(samples)
		if b.over(samples[0].Value.Uint64(), samples[1].Value.Uint64()-samples[2].Value.Uint64()) {
			runtime.GC() // pools let go in two steps
			debug.FreeOSMemory()
		}
	}
}
