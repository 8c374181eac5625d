package background

import (
	"runtime"
	"sync"
	"time"
)

// All queries of a process rest at the same time, so that their number does not matter to acknowledgements. The slice
// between two rests shrinks while the process is busy.
const (
	querySliceMax = 2 * time.Millisecond
	// busyShare of the cores is the load above which latency rises steeply.
	busyShare   = 0.7
	adjustEvery = 100 * time.Millisecond
	// idleAfter without a call, no query is running, and a new one need not rest first.
	idleAfter = 5 * time.Millisecond
)

// queries is global because the cores are.
var queries = pacer{cpu: processCPU, slice: querySliceMax}

// Query is work that a user waits for. Unlike other work, it never stops yielding: it times out instead.
func Query() *Work { return &Work{pacer: &queries} }

type pacer struct {
	cpu func() time.Duration

	mu       sync.Mutex
	slice    time.Duration
	began    time.Time // of the current slice
	resting  bool      // the slice has ended
	adjusted time.Time
	used     time.Duration // cpu at that time
}

func (p *pacer) yield(now time.Time) {
	if d := p.pause(now); d > 0 {
		time.Sleep(d)
		p.pause(time.Now())
	}
}

// pause returns the remaining time of the current rest, and starts a new slice after it.
func (p *pacer) pause(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch elapsed := now.Sub(p.began).Abs(); {
	case elapsed < p.slice:
	case !p.resting && elapsed < p.slice+idleAfter:
		p.began, p.resting = now.Add(-p.slice), true
		return rest
	case elapsed < p.slice+rest:
		return p.slice + rest - elapsed
	default:
		p.began, p.resting = now, false
		p.adjust(now)
	}
	return 0
}

func (p *pacer) adjust(now time.Time) {
	elapsed := now.Sub(p.adjusted).Abs()
	if elapsed < adjustEvery {
		return
	}
	used := p.cpu()
	if float64(used-p.used) > busyShare*float64(runtime.GOMAXPROCS(0))*float64(elapsed) {
		p.slice = max(sliceMin, p.slice*2/3)
	} else {
		p.slice = min(querySliceMax, p.slice*5/4)
	}
	p.adjusted, p.used = now, used
}
