package background

import (
	"runtime"
	"sync"
	"time"
)

// All queries of a process rest at the same time, so that their number does not matter to acknowledgements. The CPU time
// that the process uses during the rests shows how busy it is with other work, and sets the queries' share of the time.
const (
	// The share falls from shareMax at calmLoad to shareMin at busyLoad. Loads are fractions of all cores.
	shareMax, shareMin = 0.8, 0.12
	calmLoad, busyLoad = 0.1, 0.35
	// cycle is the usual length of a slice and the following rest.
	cycle = 5 * time.Millisecond
	// idleAfter without a call, no query is running, and a new one need not rest first.
	idleAfter = 10 * time.Millisecond
	// memory is the time over which the load is averaged.
	memory = 300 * time.Millisecond
)

// queries is global because the cores are.
var queries = pacer{cpu: processCPU}

// Query is work that a user waits for. Unlike other work, it never stops yielding: it times out instead.
func Query() *Work { return &Work{pacer: &queries} }

type pacer struct {
	cpu func() time.Duration

	mu      sync.Mutex
	load    float64
	began   time.Time // of the current slice or rest
	resting bool
	used    time.Duration // cpu when the slice or rest began
	spent   time.Duration // CPU time of all slices that queries have used up
}

// QueryTime returns the CPU time that the process has used while queries were running. It omits queries shorter than a slice.
func QueryTime() time.Duration {
	queries.mu.Lock()
	defer queries.mu.Unlock()
	return queries.spent
}

// waitsMax rests in a row bound the wait of one query among many.
const waitsMax = 16

func (p *pacer) yield(now time.Time) {
	for d, n := p.pause(now, true), 0; d > 0 && n < waitsMax; d, n = p.pause(time.Now(), false), n+1 {
		time.Sleep(d)
	}
}

func (p *pacer) slice() time.Duration {
	busy := min(1, max(0, (p.load-calmLoad)/(busyLoad-calmLoad)))
	return time.Duration(float64(cycle) * (shareMax - busy*(shareMax-shareMin)))
}

// pause returns the remaining time of the current rest, and starts a new slice after it. A rest counts from the last
// query that has worked.
func (p *pacer) pause(now time.Time, worked bool) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	elapsed, slice := now.Sub(p.began).Abs(), p.slice()
	switch {
	case !p.resting && elapsed < slice:
	case !p.resting && elapsed < slice+idleAfter, p.resting && worked && elapsed < rest:
		used := p.cpu()
		p.spent += used - p.used
		p.used = used
		p.began = now
		p.resting = true
		return cycle - slice
	case p.resting && elapsed < cycle-slice:
		return cycle - slice - elapsed
	default:
		used := p.cpu()
		if p.resting {
			load := float64(used-p.used) / float64(elapsed) / float64(runtime.GOMAXPROCS(0))
			p.load += (min(1, load) - p.load) * min(1, float64(elapsed)/float64(memory))
		}
		p.began, p.resting = now, false
		p.used = used
	}
	return 0
}
